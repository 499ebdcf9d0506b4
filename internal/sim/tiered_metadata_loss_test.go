package sim

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
)

func (r *tierRun) hasCondition(m *Member, kind condition.Kind) bool {
	active, _ := m.node.Conditions().Count(kind)
	return active > 0
}

func (r *tierRun) metadataReplica(leads bool) *Member {
	for _, m := range r.Brokers() {
		if p := onlineReplica(m, metalog.Topic); p != nil && p.IsLeader() == leads {
			return m
		}
	}
	return nil
}

// playMetadataLoss tiers a partition with one replica. The only replica of its metadata is on another
// broker, and restarts without that log. The story can give that broker its old disk back.
func playMetadataLoss(t *testing.T, story func(r *tierRun, restore func())) {
	t.Helper()
	settings := []string{"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1"}
	for seed, played := 1, false; !played; seed++ {
		if seed > 20 {
			t.Fatal("one broker always has both the partition and its metadata")
		}
		playTiered(t, seed, settings, func(r *tierRun) {
			r.create(1, "min.insync.replicas=1")
			r.await("the metadata has a leader", func() bool { return r.metadataReplica(true) != nil })
			holder := r.metadataReplica(true)
			if played = holder != r.leading(); !played {
				return
			}
			r.fill(2, 60)
			r.settle()
			r.unwatched = true // the watch relies on the metadata
			r.must(r.Shutdown(holder))
			old, err := r.Clone(holder)
			r.must(err)
			for _, name := range holder.machine.Disk().Files() {
				if strings.Contains(name, "/"+metalog.Topic+"-0/") {
					r.must(holder.machine.Disk().RemoveFile(name))
				}
			}
			r.Restart(holder)
			r.await("the leader reports the loss", func() bool {
				r.expect(r.log(r.leading()).StartOffset() == 0, "the log start offset has moved")
				return r.hasCondition(r.leading(), condition.RemoteMetadataMissing)
			})
			story(r, func() {
				r.must(r.Shutdown(holder))
				old.machine.Disk().Copy(holder.machine)
				r.Restart(holder)
				r.await("all brokers run", r.allRunning)
			})
		})
	}
}

// restartLeader makes the only replica forget the segments that it knew.
func (r *tierRun) restartLeader() {
	m := r.leading()
	r.must(r.Shutdown(m))
	r.Restart(m)
	r.await("the leader reports the loss", func() bool {
		return r.leading() != nil && r.hasCondition(m, condition.RemoteMetadataMissing)
	})
	r.RunFor(10 * time.Second)
	r.expect(r.log(m).StartOffset() == 0, "the log starts at %d", r.log(m).StartOffset())
}

func TestTieredLostMetadataDeletesNothing(t *testing.T) {
	for _, uploads := range []string{"remote.log.copy.disable=false", "remote.log.copy.disable=true"} {
		playMetadataLoss(t, func(r *tierRun, restore func()) {
			objects := slices.Sorted(maps.Keys(r.Bucket().Objects))
			r.alter("local.retention.bytes=-2", uploads)
			r.check() // the leader still knows the segments
			r.restartLeader()
			got := kerr.FromCode(r.fetch(r.leading(), 0).ErrorCode)
			r.expect(errors.Is(got, kerr.ReplicaNotAvailable), "a read in the gap gets %v", got)

			restore()
			r.await("the condition has ended", func() bool { return !r.hasCondition(r.leading(), condition.RemoteMetadataMissing) })
			r.check()
			r.expect(slices.Equal(slices.Sorted(maps.Keys(r.Bucket().Objects)), objects), "objects were deleted")
		})
	}
}

// The restored log is longer than the one that the leader has replayed meanwhile, and has other records.
func TestTieredRestoredMetadataIsReplayedFromItsStart(t *testing.T) {
	playMetadataLoss(t, func(r *tierRun, restore func()) {
		r.restartLeader()
		r.fill(4, 15)
		r.settle()
		restore()
		r.check()
		r.expect(r.hasCondition(r.leading(), condition.RemoteMetadataMissing), "the loss of the later uploads' metadata is not reported")
	})
}

func TestTieredDeleteRecordsGivesUpOffsetsWithoutMetadata(t *testing.T) {
	playMetadataLoss(t, func(r *tierRun, _ func()) {
		r.restartLeader()
		r.start = r.log(r.leading()).LocalStartOffset()
		r.deleteRecords(r.start)
		r.await("the condition has ended", func() bool { return !r.hasCondition(r.leading(), condition.RemoteMetadataMissing) })
		r.check()
	})
}

// The cluster allows unclean elections, and a replica of the metadata misses some uploads.
func TestTieredMetadataHasNoUncleanElection(t *testing.T) {
	settings := []string{
		"unclean.leader.election.enable=true",
		"rlmm.config.remote.log.metadata.topic.replication.factor=2", "rlmm.config.remote.log.metadata.topic.min.isr=1",
	}
	playTiered(t, 1, settings, func(r *tierRun) {
		r.create(3, "unclean.leader.election.enable=false", "min.insync.replicas=1")
		r.fill(2, 30)
		r.settle()
		complete, behind := r.metadataReplica(true), r.metadataReplica(false)
		r.must(r.Shutdown(behind))
		r.fill(4, 30)
		r.RunFor(3 * time.Second)
		r.must(r.Shutdown(complete))
		r.Restart(behind)
		r.RunFor(6 * time.Minute)
		r.expect(r.metadataReplica(true) == nil, "the replica that is behind leads the metadata")
		r.Restart(complete)
		r.settle()
		r.check()
	})
}

func TestTieredStoreOutageRaisesACondition(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.create(3)
		r.Bucket().Outage = errors.New("no route to host")
		r.fill(2, 30)
		old := r.leading()
		r.expect(r.RunUntil(25*time.Second, func() bool { return r.hasCondition(old, condition.RemoteStoreFailing) }), "the leader has no condition")
		r.expect(!r.hasCondition(r.replicaThat(false), condition.RemoteStoreFailing), "a follower has a condition")

		next := r.replicaThat(false)
		r.reassign(next.ID)
		r.await("the broker that no longer tries has no condition", func() bool { return !r.hasCondition(old, condition.RemoteStoreFailing) })
		r.expect(r.hasCondition(next, condition.RemoteStoreFailing), "the next leader has no condition")
		r.Bucket().Outage = nil
		r.expect(r.RunUntil(5*time.Second, func() bool { return !r.hasCondition(next, condition.RemoteStoreFailing) }), "the condition outlasts the outage")
	})
}
