package sim_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/support/thorough"
)

// These tests check that a slow follower leaves the ISR under the same loads as with a Kafka leader.

// overloadOneFollower lets four librdkafka producers offer twice what broker 2 can receive. That broker must leave
// the ISR within the limit, and then all records must be acknowledged.
func overloadOneFollower(t *testing.T, seed uint64, recordBytes int, limit time.Duration) *slownessRun {
	plan := threeReplicas(4, producerPlan{
		clientLibrary: librdkafka, batchBytes: recordBytes, bytesPerSecond: 500_000, collects: true, unacked: 100_000,
	})
	plan.seed = seed
	r := plan.start(t)
	r.shapeLinks(1_000_000, 0)
	r.startProducers()
	took := r.await("the shrink", limit, r.hasShrunk)
	r.await("the end of the producers' backlog", 5*time.Second, func() bool {
		return !slices.ContainsFunc(r.producers, func(p *bulkProducer) bool { return !p.isDone() || p.waitingBytes() >= recordBytes })
	})
	if isr := r.replica(1, r.topics[0]).State().ISR; !slices.Equal(isr, []int32{1, 3}) {
		t.Errorf("with seed %d and records of %d bytes, the ISR is %v after %s", seed, recordBytes, isr, took)
	}
	return r
}

// This is the usual history. With some seeds, such as 1, the producers fall out of step and a request times out:
// see the limits in docs/rare-operations.md.
func TestOneSlowFollowerOfThreeLeavesTheISR(t *testing.T) {
	thorough.Only(t)
	for _, recordBytes := range []int{50_000, 10_000} {
		r := overloadOneFollower(t, 2, recordBytes, 110*time.Second)
		r.must(r.checkNoRetries())
	}
}

func TestASlowFollowerLeavesBeforeAnyRecordExpires(t *testing.T) {
	thorough.Only(t)
	const deliveryTimeout = 5 * time.Minute // librdkafka's
	for seed := range uint64(10) {
		overloadOneFollower(t, seed+1, 10_000, deliveryTimeout-5*time.Second)
	}
}

// Consumers wait for the follower until it leaves. With Kafka, they fall 5 s behind.
func TestAFollowerThatAcksOneOutrunsLeavesTheISR(t *testing.T) {
	const pause = 100 * time.Millisecond
	r := threeReplicas(0, producerPlan{}).start(t)
	r.shapeLinks(1_000_000, 0)
	topic := r.topics[0]
	for began := r.Now(); !r.hasShrunk(); {
		lag := time.Duration(r.logEnd(1, topic)-r.replica(1, topic).HighWatermark()) * pause
		if lag > 6*time.Second || r.Now()-began > time.Minute {
			t.Fatalf("consumers are %s behind, and the follower is still in the ISR", lag)
		}
		r.write(topic, "k", 1, 110_000, func(time.Duration) {})
		r.RunFor(pause)
	}
}

// Responses are fast here, so the connections' windows hold more than the follower gets at a time. With one
// request of each producer, as in Kafka, it catches up.
func TestPipelinedRequestsEvictNoFollower(t *testing.T) {
	thorough.Only(t)
	for producers, batchBytes := range map[int]int{1: 1_000_000, 10: 80_000} {
		for _, streaming := range []bool{true, false} {
			r := slownessPlan{
				seed: 1, topics: 1, replicas: []int32{1, 2}, streaming: streaming, settings: []string{"replica.lag.time.max.ms=2000"},
				producers: producers, producer: producerPlan{clientLibrary: librdkafka, batchBytes: batchBytes, unacked: 16},
			}.start(t)
			r.shapeLinks(20_000_000, time.Millisecond)
			r.startProducers()
			if r.RunUntil(4100*time.Millisecond, r.hasShrunk) {
				t.Errorf("%d producers have evicted the follower; streaming: %t", producers, streaming)
			}
		}
	}
}

// A Fetch response would have one batch of each partition, which is all that the follower lacked at its request.
func TestPartitionsThatWaitForTheirTurnKeepTheirISR(t *testing.T) {
	r := slownessPlan{
		seed: 1, topics: 8, replicas: []int32{1, 2}, streaming: true, settings: []string{"replica.lag.time.max.ms=15000"},
		producers: 16, producer: producerPlan{clientLibrary: librdkafka, batchBytes: 1_000_000, unacked: 1},
	}.start(t)
	r.shapeLinks(3_000_000, time.Millisecond)
	r.startProducers()
	if r.RunUntil(31*time.Second, r.hasShrunk) {
		t.Error("two producers on each partition have evicted the follower")
	}
}
