package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// This file has the walks of TestUpkeepSeeds that concern clients.

// walkQuietGroup has a consumer commit once, and then come and go while coordinators restart. It is never
// away for as long as offsets are retained, so its offset must stay.
func walkQuietGroup(t *testing.T, seed uint64, rand *envsim.Rand) {
	r := newTableRun(t, seed, nil, "offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000")
	r.must(r.CreateTopic(group.OffsetsTopic, 1, 3, "cleanup.policy=compact"))
	heartbeat := func(a *Actor, member string, epoch int32) int32 {
		req := &protocol.ConsumerGroupHeartbeatRequest{GroupId: "g", MemberId: member, MemberEpoch: epoch, RebalanceTimeoutMs: -1}
		if epoch == 0 {
			req.RebalanceTimeoutMs, req.SubscribedTopicNames = 60_000, []string{WorkloadTopic}
			req.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
		}
		resp, err := Retry(a, a.Leader(group.OffsetsTopic, 0), 1, req, func(r *protocol.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
		a.Fail(err)
		return resp.MemberEpoch
	}
	r.do(func(a *Actor) {
		req := protocol.NewOffsetCommitRequest()
		req.GroupId = "g"
		req.Topics = []protocol.OffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: 1}}}}
		_, err := Retry(a, a.Leader(group.OffsetsTopic, 0), 8, req, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		a.Fail(err)
	})
	for i := range 3 {
		r.do(func(a *Actor) {
			member, epoch := fmt.Sprint("member", i), int32(0)
			for end := a.Now() + rand.Between(time.Second, 50*time.Second); a.Now() < end; a.Sleep(5 * time.Second) {
				epoch = heartbeat(a, member, epoch)
			}
			heartbeat(a, member, -1)
		})
		back := r.Now() + rand.Between(0, 30*time.Second)
		for _, m := range someOf(rand, r.Brokers(), 0.3) {
			r.must(r.Shutdown(m))
			r.Restart(m)
			r.awaitInSync()
		}
		r.RunFor(max(back-r.Now(), time.Second))
		r.expect((&diskRun{tableRun: r}).hasCommittedOffset(), "the offset has expired")
	}
}

// walkNewPartitions adds partitions to a topic whose first partition may be moving, while some brokers get
// their metadata late. Each new partition must have the topic's factor, and take a producer's first batches.
func walkNewPartitions(t *testing.T, seed uint64, rand *envsim.Rand) {
	const topic = "growing"
	r, factor := newTableRun(t, seed, nil), 1+rand.IntN(2)
	r.must(r.CreateTopic(topic, 1, int16(factor), "min.insync.replicas=1"))
	r.awaitInSync()
	for count := int32(2); count < 8; count++ {
		via := r.Broker(-1)
		if rand.Chance(0.4) {
			r.moveSlowly(via, topic)
		}
		for _, m := range someOf(rand, r.Brokers(), 0.7) {
			if m != via {
				r.Cut(r.Controllers()[0].Name, m.Name)
				r.After(rand.Between(0, 100*time.Millisecond), "heal", func() { r.Heal(r.Controllers()[0].Name, m.Name) })
			}
		}
		resp, err := r.Request(via, &protocol.CreatePartitionsRequest{TimeoutMs: 3000, Topics: []protocol.CreatePartitionsRequestCreatePartitionsTopic{
			{Name: topic, Count: count},
		}}, 3)
		r.must(err)
		r.must(kerr.FromCode(resp.(*protocol.CreatePartitionsResponse).Results[0].ErrorCode))
		r.await("the new partition", func() bool { return r.NewestImage().Topics.Partition(topic, count-1) != nil })
		p := r.NewestImage().Topics.Partition(topic, count-1)
		r.expect(len(p.Replicas) == factor, "a topic with the factor %d has got the partition %v", factor, p)
		r.do(func(a *Actor) { a.Fail(writePipelined(a, r.Broker(p.Leader), topic, count-1)) })
		r.HealAll()
		r.awaitInSync()
	}
}

// moveSlowly starts to replace a replica of a topic's first partition by a broker that cannot reach the leader.
func (r *tableRun) moveSlowly(via *Member, topic string) {
	p := r.NewestImage().Topics.Partition(topic, 0)
	target := pick(r.Workload, slices.DeleteFunc(r.Brokers(), func(m *Member) bool { return p.HasReplica(m.ID) })...)
	r.Cut(target.Name, r.Broker(p.Leader).Name)
	r.After(time.Second, "heal", func() { r.Heal(target.Name, r.Broker(p.Leader).Name) })
	r.reassignVia(via, topic, append(slices.Clone(p.Replicas[1:]), target.ID))
}

// writePipelined writes five batches as an idempotent producer that has them all in flight: it sends each one
// whatever became of those before, and then retries the refused ones in order.
func writePipelined(a *Actor, leader *Member, topic string, partition int32) error {
	for pending := []int32{0, 1, 2, 3, 4}; len(pending) > 0; {
		var refused []int32
		for _, sequence := range pending {
			b := record.NewBuilder(0, record.None)
			b.SetProducer(tableProducer, 0, sequence)
			b.Append(a.Client.Now().UnixMilli(), nil, []byte("value"))
			batch, err := b.Build()
			a.Fail(err)
			resp, ok := Call[*protocol.ProduceResponse](a, leader, 9, &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
				{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}}},
			}})
			if !ok {
				return errors.New("the leader does not respond")
			}
			if err := kerr.FromCode(resp.Responses[0].PartitionResponses[0].ErrorCode); err != nil && len(refused) == 0 && !kerr.Retriable(err) {
				return fmt.Errorf("the oldest batch in flight, with the sequence %d: %w", sequence, err)
			} else if err != nil {
				refused = append(refused, sequence)
			}
			a.Sleep(20 * time.Millisecond)
		}
		pending = refused
	}
	return nil
}
