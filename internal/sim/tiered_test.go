package sim

import (
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// TestTieredSeeds writes and reads a tiered partition through a storm, with a store that is slow,
// fails and keeps half-written objects. Every fifth seed is an unclean election instead.
func TestTieredSeeds(t *testing.T) {
	first, n := number(t, "OTTLA_SIM_FIRST", 1), number(t, "OTTLA_SIM_SEEDS", 5)
	total := map[string]int{"object half written": 0, "upload abandoned": 0, "state rebuilt": 0, "unclean election": 0}
	for seed := first; seed < first+n; seed++ {
		story := (*tierRun).stormStory
		if seed%5 == 0 {
			story = (*tierRun).uncleanStory
		}
		r := playTiered(t, seed, []string{fmt.Sprintf("follower.fetch.last.tiered.offset.enable=%t", seed%3 == 0)}, story)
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
	if r.create(3); sized {
		r.mayStartAt = math.MaxInt64
		r.alter(fmt.Sprint("retention.bytes=", retentionBytes))
	}
	r.fill(10, 3) // only snapshots will remember this producer
	r.runStorm(!sized && r.Workload.Chance(0.3))
	r.settle()
	r.await("the orphans are deleted", func() bool { return !r.hasOrphans() })
	size := r.check()
	r.expect(!sized || size < retentionBytes*3/2 && (r.start == 0 || size > retentionBytes*9/10), "retention has left %d bytes", size)
	for range r.remote().Abandoned {
		r.Count("upload abandoned")
	}
	for _, m := range r.Brokers() {
		if m.node.Tier().Stats().Topics[workloadTopic].Rebuilt.Count > 0 {
			r.Count("state rebuilt")
		}
	}
	r.dropRemoteTier()
}

func (r *tierRun) runStorm(deleteRecords bool) {
	for id := range int64(3) {
		r.spawn(fmt.Sprint("writer", id), func(a *actor) { r.write(a, id+1, func(int) bool { return !r.stopping }) })
	}
	r.spawn("browser", r.browse)
	r.storm = NewStorm(r.Cluster, workloadTopic, 1)
	store, dice := r.Bucket(), r.Crashes
	for range 12 {
		store.Latency = []time.Duration{time.Millisecond, 20 * time.Millisecond, 500 * time.Millisecond}[dice.IntN(3)]
		store.FailureRate = float64(dice.IntN(3)) / 10
		if store.Outage = nil; dice.Chance(0.1) {
			store.Outage = env.ErrStoreThrottled
		}
		if deleteRecords && dice.Chance(0.3) {
			r.deleteRecords(int64(dice.IntN(len(r.acked))))
		}
		r.storm.Step()
		r.must(nil)
	}
	r.stopping, store.Latency, store.FailureRate, store.Outage = true, time.Millisecond, 0, nil
	r.storm.HealAll()
	r.awaitActors("the writers")
}

func (r *tierRun) deleteRecords(before int64) {
	if leader := r.leading(); leader != nil {
		r.mayStartAt = max(r.mayStartAt, before)
		r.spawn("deleter", func(a *actor) {
			call[*protocol.DeleteRecordsResponse](a, leader, 2, &protocol.DeleteRecordsRequest{TimeoutMs: 1000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{{
				Name: workloadTopic, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: before}},
			}}})
		})
	}
}

// dropRemoteTier deletes the topic or disables tiering, and kills the leader during the cleanup.
func (r *tierRun) dropRemoteTier() {
	leader := r.leading()
	r.mayStartAt, r.start, r.Bucket().FailureRate = math.MaxInt64, math.MaxInt64, 0.05
	if r.Workload.Chance(0.5) {
		r.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		r.expect(r.log(leader).StartOffset() == r.log(leader).LocalStartOffset(), "the log still starts in remote storage")
	} else {
		r.deleteTopic()
	}
	r.Kill(leader)
	r.RunFor(time.Second)
	r.Restart(leader)
	r.awaitEmptyStore()
}

func (r *tierRun) deleteTopic() {
	_, err := r.request(r.leading(), &protocol.DeleteTopicsRequest{TopicNames: []string{workloadTopic}, TimeoutMs: 3000}, 5)
	r.must(err)
}

func (r *tierRun) awaitEmptyStore() {
	r.await("the store is empty", func() bool { return len(r.Bucket().Objects)+len(r.remote().Segments) == 0 })
}

// uncleanStory lets a leader upload records that its successor never had. The old leader and a wiped
// replica must then follow the new lineage.
func (r *tierRun) uncleanStory() {
	r.create(2, "unclean.leader.election.enable=true", "min.insync.replicas=1")
	some := func() int { return 1 + r.Workload.IntN(40) }
	r.fill(1, some())
	old, next := r.leading(), r.replicaThat(false)
	r.must(r.Shutdown(next))
	r.fill(3, some())
	r.RunFor(2 * time.Second)
	r.Kill(old)
	r.Restart(next)
	r.await("the stale replica leads", func() bool { return r.leading() == next })
	r.Count("unclean election")
	maps.DeleteFunc(r.acked, func(offset int64, _ string) bool { return offset >= r.log(next).EndOffset() })
	r.fill(5, some())
	if r.Workload.Chance(0.3) {
		r.removeFiles(old, "")
	}
	r.Restart(old)
	r.fill(7, some())
	r.settle()
	r.check()
	r.dropRemoteTier()
}
