package sim

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// These tests check that pacing holds no write back for longer than a follower does.

// One client's write times out while the follower pauses. Once the follower has it, others must not wait for it.
func TestPacingEndsWithALateCommit(t *testing.T) {
	r := slownessPlan{seed: 1, topics: 2, replicas: []int32{1, 2}, streaming: true}.start(t)
	r.broker(2).machine.Freeze()
	r.expectLargeWrite(r.topics[0], kerr.RequestTimedOut)
	r.broker(2).machine.Thaw()
	r.RunFor(200 * time.Millisecond)
	r.broker(2).machine.Freeze()
	for _, topic := range r.topics {
		r.write(topic, "k", -1, 1_000_000, func(time.Duration) {})
	}
	if r.RunFor(time.Second); r.logEnd(1, r.topics[0]) != 2 || r.logEnd(1, r.topics[1]) != 1 {
		t.Errorf("seed %d: a write still waits in front of the log", r.plan.seed)
	}
}

// A write waits behind one to another partition, until its own partition no longer needs the follower.
func TestPacingEndsWithAChangeOfTheISR(t *testing.T) {
	r := slownessPlan{seed: 1, topics: 3, replicas: []int32{1, 2}, streaming: true}.start(t)
	r.broker(2).machine.Freeze()
	r.write(r.topics[0], "k", -1, 1_000_000, func(time.Duration) {})
	r.write(r.topics[2], "k", -1, 1_000_000, func(time.Duration) {})
	r.RunFor(200 * time.Millisecond)
	isWritten := false
	r.write(r.topics[1], "k", -1, 1_000_000, func(time.Duration) { isWritten = true })
	r.RunFor(200 * time.Millisecond)
	r.assign(r.topics[1], 1)
	if !r.RunUntil(time.Second, func() bool { return isWritten }) {
		t.Errorf("seed %d: the second write still waits", r.plan.seed)
	}
}

// A partition below its min ISR cannot commit its last write. The next one is rejected, and does not wait for that.
func TestPacingEndsBelowTheMinISR(t *testing.T) {
	r := slownessPlan{seed: 1, replicas: []int32{1, 2, 3}, streaming: true}.start(t)
	r.create("strict", r.plan.replicas, "min.insync.replicas", "3")
	r.broker(3).machine.Freeze()
	r.write("strict", "k", -1, 1_000_000, func(time.Duration) {})
	r.await("the fencing", 15*time.Second, func() bool { return len(r.replica(1, "strict").State().ISR) == 2 })
	r.expectLargeWrite("strict", kerr.NotEnoughReplicas)
}

// expectLargeWrite writes 1 MB with acks=all and a timeout of 3 s. Only a timeout may take more than a second.
func (r *slownessRun) expectLargeWrite(topic string, want error) {
	r.t.Helper()
	b := record.NewBuilder(0, record.None)
	b.Append(r.client.Now().UnixMilli(), nil, make([]byte, 1_000_000))
	batch, err := b.Build()
	r.must(err)
	began := r.Now()
	resp, err := r.request(r.broker(1), &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}, 9)
	r.must(err)
	got, took := kerr.FromCode(resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode), r.Now()-began
	if !errors.Is(got, want) || took > time.Second && !errors.Is(got, kerr.RequestTimedOut) {
		r.t.Fatalf("seed %d: a write to %s got %v after %s, want %v", r.plan.seed, topic, got, took, want)
	}
}

// A retry of a committed batch succeeds at once. If that counted as the followers' speed, the window would grow without a bound.
func TestDuplicatesDoNotWidenTheWindow(t *testing.T) {
	r := slownessPlan{
		seed: 1, topics: 1, producers: 1, replicas: []int32{1, 2}, streaming: true,
		producer: producerPlan{clientLibrary: librdkafka, idempotent: true, batchBytes: 1_000_000, unacked: 1},
	}.start(t)
	others := r.createMany(6, 1, 2)
	r.startProducers()
	p := r.producers[0]
	r.await("a write", time.Second, func() bool { return len(p.offsets) > 0 })
	p.stop = true
	r.RunFor(6 * time.Second)
	for range 6 {
		p.acked--
		r.client.Do("retry", func() { p.retry(0); p.pump() })
		r.await("the retry", time.Second, p.isDone)
	}
	r.broker(2).machine.Freeze()
	for _, topic := range others {
		r.write(topic, "k", -1, 1_000_000, func(time.Duration) {})
	}
	r.RunFor(time.Second)
	if waiting := r.broker(1).node.Replicas().Pacer.Counters().Waiting; waiting != 4 {
		t.Errorf("seed 1: %d of 6 writes wait, want all but one and a guest", waiting)
	}
}
