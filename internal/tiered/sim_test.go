package tiered_test

import (
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestTieredSeeds writes and reads a tiered partition through a storm, with a store that is slow,
// fails and keeps half-written objects. Every fifth seed is an unclean election instead.
func TestTieredSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 5)
	total := map[string]int{"object half written": 0, "upload abandoned": 0, "state rebuilt": 0, "unclean election": 0}
	for seed := first; seed < first+n; seed++ {
		story := (*tierRun).stormStory
		if seed%5 == 0 {
			story = (*tierRun).uncleanStory
		}
		r := playSeed(t, seed, []string{fmt.Sprintf("follower.fetch.last.tiered.offset.enable=%t", seed%3 == 0)}, story)
		for name := range total {
			total[name] += r.Counted(name)
		}
	}
	t.Log(total)
	for name, count := range total {
		if count == 0 && n >= 10 && first == 1 {
			t.Errorf("no seed came to %q", name)
		}
	}
}

func (r *tierRun) stormStory() {
	const retentionBytes = 20_000
	sized := r.Workload.Chance(0.25)
	if r.Create(3); sized {
		r.MayStartAt = math.MaxInt64
		r.Alter(fmt.Sprint("retention.bytes=", retentionBytes))
	}
	r.Fill(10, 3) // only snapshots will remember this producer
	r.runStorm(!sized && r.Workload.Chance(0.3))
	r.Settle()
	r.Await("the orphans are deleted", func() bool { return !r.hasOrphans() })
	size := r.Check()
	r.Expect(!sized || size < retentionBytes*3/2 && (r.Start == 0 || size > retentionBytes*9/10), "retention has left %d bytes", size)
	for range r.Remote().Abandoned {
		r.Count("upload abandoned")
	}
	for _, m := range r.Brokers() {
		if m.Node.Tier().Stats().Topics[WorkloadTopic].Rebuilt.Count > 0 {
			r.Count("state rebuilt")
		}
	}
	r.dropRemoteTier()
}

func (r *tierRun) runStorm(deleteRecords bool) {
	for id := range int64(3) {
		r.Spawn(fmt.Sprint("writer", id), func(a *Actor) { r.Write(a, id+1, func(int) bool { return !r.Stopping }) })
	}
	r.Spawn("browser", r.browse)
	r.Storm = NewStorm(r.Cluster, WorkloadTopic, 1)
	store, dice := r.Bucket(), r.Crashes
	for range 12 {
		store.Latency = []time.Duration{time.Millisecond, 20 * time.Millisecond, 500 * time.Millisecond}[dice.IntN(3)]
		store.FailureRate = float64(dice.IntN(3)) / 10
		if store.Outage = nil; dice.Chance(0.1) {
			store.Outage = env.ErrStoreThrottled
		}
		if deleteRecords && dice.Chance(0.3) {
			r.deleteRecords(int64(dice.IntN(len(r.Acked))))
		}
		r.Storm.Step()
		r.Must(nil)
	}
	r.Stopping, store.Latency, store.FailureRate, store.Outage = true, time.Millisecond, 0, nil
	r.Storm.HealAll()
	r.AwaitActors("the writers")
}

func (r *tierRun) deleteRecords(before int64) {
	if leader := r.Leading(); leader != nil {
		r.MayStartAt = max(r.MayStartAt, before)
		r.Spawn("deleter", func(a *Actor) {
			Call[*protocol.DeleteRecordsResponse](a, leader, 2, &protocol.DeleteRecordsRequest{TimeoutMs: 1000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{{
				Name: WorkloadTopic, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: before}},
			}}})
		})
	}
}

// dropRemoteTier deletes the topic or disables tiering, and kills the leader during the cleanup.
func (r *tierRun) dropRemoteTier() {
	leader := r.Leading()
	r.MayStartAt, r.Start, r.Bucket().FailureRate = math.MaxInt64, math.MaxInt64, 0.05
	if r.Workload.Chance(0.5) {
		r.Alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		r.Expect(r.Log(leader).StartOffset() == r.Log(leader).LocalStartOffset(), "the log still starts in remote storage")
	} else {
		r.deleteTopic()
	}
	r.Kill(leader)
	r.RunFor(time.Second)
	r.Restart(leader)
	r.awaitEmptyStore()
}

func (r *tierRun) deleteTopic() {
	_, err := r.Request(r.Leading(), &protocol.DeleteTopicsRequest{TopicNames: []string{WorkloadTopic}, TimeoutMs: 3000}, 5)
	r.Must(err)
}

func (r *tierRun) awaitEmptyStore() {
	r.Await("the store is empty", func() bool { return len(r.Bucket().Objects)+len(r.Remote().Segments) == 0 })
}

// uncleanStory lets a leader upload records that its successor never had. The old leader and a wiped
// replica must then follow the new lineage.
func (r *tierRun) uncleanStory() {
	r.Create(2, "unclean.leader.election.enable=true", "min.insync.replicas=1")
	some := func() int { return 1 + r.Workload.IntN(40) }
	r.Fill(1, some())
	old, next := r.Leading(), r.ReplicaThat(false)
	r.Must(r.Shutdown(next))
	r.Fill(3, some())
	r.RunFor(2 * time.Second)
	r.Kill(old)
	r.Restart(next)
	r.Await("the stale replica leads", func() bool { return r.Leading() == next })
	r.Count("unclean election")
	maps.DeleteFunc(r.Acked, func(offset int64, _ string) bool { return offset >= r.Log(next).EndOffset() })
	r.Fill(5, some())
	if r.Workload.Chance(0.3) {
		r.removeFiles(old, "")
	}
	r.Restart(old)
	r.Fill(7, some())
	r.Settle()
	r.Check()
	r.dropRemoteTier()
}
