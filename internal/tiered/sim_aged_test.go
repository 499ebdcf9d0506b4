package tiered_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/tiered/metalog"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

func TestTieredTasksVisitNoSegmentWhileNothingChanges(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		inventories := func() (n int64) {
			for _, m := range r.Brokers() {
				n += m.Node.Tier().Stats().Inventories
			}
			return n
		}
		r.Create(3)
		r.Fill(2, 40)
		r.Alter("internal.segment.bytes=1000000", "retention.bytes=100000000")
		r.Settle()
		r.RunFor(5 * time.Second)
		before := inventories()
		r.Fill(4, 10)
		r.RunFor(20 * time.Second)
		r.Expect(before > 0 && inventories() == before, "%d passes over the segments, and then %d", before, inventories())
	})
}

func TestTieredMovesLogNoWarning(t *testing.T) {
	for seed := 1; seed <= Number(t, "OTTLA_SIM_SEEDS", 3); seed++ {
		r := playTiered(t, seed, []string{fmt.Sprintf("follower.fetch.last.tiered.offset.enable=%t", seed%3 == 0)}, func(r *tierRun) {
			r.Create(2, "min.insync.replicas=1")
			r.Fill(2, 40)
			r.Settle()
			r.Warnings = nil
			r.Bucket().Latency = 100 * time.Millisecond
			r.Spawn("writer", func(a *Actor) { r.Write(a, 4, func(int) bool { return !r.Stopping }) })
			for i := range int32(9) {
				r.MoveReplicas(WorkloadTopic, []int32{i%3 + 1, (i+1)%3 + 1}[:1+r.Workload.IntN(2)]...)
				r.MoveReplicas(metalog.Topic, i%3+1, (i+2)%3+1)
				r.RunFor(time.Duration(r.Workload.IntN(1000)) * time.Millisecond)
			}
			r.Stopping = true
			r.AwaitActors("the writer")
			r.Settle()
			r.Check()
		})
		if len(r.Warnings) > 0 {
			t.Errorf("seed %d:\n%s", seed, strings.Join(r.Warnings, "\n"))
		}
	}
}

// The manual's remedy for a metadata topic that grows: a retention above that of the tiered topics.
func TestTieredMetadataOfDeletedSegmentsCanExpire(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(3)
		r.Fill(2, 60)
		r.Settle()
		r.AlterResource(2, metalog.Topic, "segment.ms=1000", "retention.ms=60000")
		uploads := OnlineReplica(r.LeaderOf(metalog.Topic), metalog.Topic).Log().EndOffset()
		r.RunFor(45 * time.Second)
		r.deleteRecords(r.Log(r.Leading()).EndOffset())
		r.awaitEmptyStore()
		r.Fill(4, 40)
		r.Await("the old uploads' records expire, and those of their deletions remain", func() bool {
			return OnlineReplica(r.LeaderOf(metalog.Topic), metalog.Topic).Log().StartOffset() >= uploads
		})
		r.AlterResource(2, metalog.Topic, "retention.ms=-1")
		for _, m := range r.Brokers() {
			r.Must(r.Shutdown(m))
			r.Restart(m)
			r.Settle()
		}
		r.Check()
	})
}
