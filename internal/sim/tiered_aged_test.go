package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
)

func TestTieredTasksVisitNoSegmentWhileNothingChanges(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		inventories := func() (n int64) {
			for _, m := range r.Brokers() {
				n += m.node.Tier().Stats().Inventories
			}
			return n
		}
		r.create(3)
		r.fill(2, 40)
		r.alter("internal.segment.bytes=1000000", "retention.bytes=100000000")
		r.settle()
		r.RunFor(5 * time.Second)
		before := inventories()
		r.fill(4, 10)
		r.RunFor(20 * time.Second)
		r.expect(before > 0 && inventories() == before, "%d passes over the segments, and then %d", before, inventories())
	})
}

// move reassigns a topic's first partition, and waits for the end of that.
func (r *tierRun) move(topic string, replicas ...int32) {
	_, err := r.request(r.broker(2), &protocol.AlterPartitionReassignmentsRequest{
		TimeoutMs: 3000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
			Name: topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: replicas}},
		}},
	}, 0)
	r.must(err)
	r.await("the partition has moved", func() bool { return slices.Equal(r.newestImage().Topics.Partition(topic, 0).Replicas, replicas) })
}

func TestTieredMovesLogNoWarning(t *testing.T) {
	for seed := 1; seed <= number(t, "OTTLA_SIM_SEEDS", 3); seed++ {
		r := playTiered(t, seed, []string{fmt.Sprintf("follower.fetch.last.tiered.offset.enable=%t", seed%3 == 0)}, func(r *tierRun) {
			r.create(2, "min.insync.replicas=1")
			r.fill(2, 40)
			r.settle()
			r.warnings = nil
			r.Bucket().Latency = 100 * time.Millisecond
			r.spawn("writer", func(a *actor) { r.write(a, 4, func(int) bool { return !r.stopping }) })
			for i := range int32(9) {
				r.move(workloadTopic, []int32{i%3 + 1, (i+1)%3 + 1}[:1+r.Workload.IntN(2)]...)
				r.move(metalog.Topic, i%3+1, (i+2)%3+1)
				r.RunFor(time.Duration(r.Workload.IntN(1000)) * time.Millisecond)
			}
			r.stopping = true
			r.awaitActors("the writer")
			r.settle()
			r.check()
		})
		if len(r.warnings) > 0 {
			t.Errorf("seed %d:\n%s", seed, strings.Join(r.warnings, "\n"))
		}
	}
}

// The manual's remedy for a metadata topic that grows: a retention above that of the tiered topics.
func TestTieredMetadataOfDeletedSegmentsCanExpire(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.create(3)
		r.fill(2, 60)
		r.settle()
		r.alterResource(2, metalog.Topic, "segment.ms=1000", "retention.ms=60000")
		uploads := onlineReplica(r.leaderOf(metalog.Topic), metalog.Topic).Log().EndOffset()
		r.RunFor(45 * time.Second)
		r.deleteRecords(r.log(r.leading()).EndOffset())
		r.awaitEmptyStore()
		r.fill(4, 40)
		r.await("the old uploads' records expire, and those of their deletions remain", func() bool {
			return onlineReplica(r.leaderOf(metalog.Topic), metalog.Topic).Log().StartOffset() >= uploads
		})
		r.alterResource(2, metalog.Topic, "retention.ms=-1")
		for _, m := range r.Brokers() {
			r.must(r.Shutdown(m))
			r.Restart(m)
			r.settle()
		}
		r.check()
	})
}
