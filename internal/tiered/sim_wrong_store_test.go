package tiered_test

import (
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/uuid"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// restartWith gives a broker another store, or its own if bucket is nil.
func (r *tierRun) restartWith(m *Member, bucket *envsim.Bucket) {
	r.Bucket().Instead = map[string]*envsim.Bucket{m.Name: bucket}
	r.Must(r.Shutdown(m))
	r.Restart(m)
	r.Await("the broker is back", func() bool { return r.AllRunning() && r.AllInSync() && r.Leading() != nil })
}

func (r *tierRun) awaitCondition(m *Member, kind condition.Kind, isActive bool) {
	r.Await("the condition has changed", func() bool { return r.HasCondition(m, kind) == isActive })
}

// plantUpload commits an upload of the first partition of a topic, without that partition's leader.
func (r *tierRun) plantUpload(topic string, id uuid.UUID) (key string) {
	s := *r.Remote().Segments[0]
	s.PartitionID, s.ID = &catalog.PartitionID{Topic: topic, TopicID: id}, uuid.UUID{9}
	start, err := s.StartRecord()
	r.Must(err)
	finish, err := s.UpdateRecord(catalog.CopyFinished, 2, 0)
	r.Must(err)
	for _, value := range [][]byte{start, finish} {
		b := record.NewBuilder(0, record.None)
		b.Append(r.Client.Now().UnixMilli(), nil, value)
		batch, err := b.Build()
		r.Must(err)
		resp, err := r.Request(r.MetadataReplica(true), ProduceTo(metalog.Topic, batch), 9)
		r.Must(err)
		r.Must(kerr.FromCode(resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode))
	}
	key = r.Objects.Keys(&s)[0]
	r.Bucket().Objects[key] = []byte("records")
	return key
}

func TestLeaderWithTheWrongStoreUploadsAndDeletesNothing(t *testing.T) {
	for seed := 1; seed <= 2; seed++ {
		playTiered(t, seed, nil, func(r *tierRun) {
			r.Create(1)
			r.Fill(2, 40)
			r.Settle()
			leader, wrong := r.Leading(), r.NewBucket("unmounted")
			r.restartWith(leader, wrong)
			r.awaitCondition(leader, condition.RemoteSegmentMissing, true) // also with nothing to upload
			localStart := r.Log(leader).LocalStartOffset()
			r.Fill(4, 40)
			r.Start = r.Remote().Segments[0].Next
			r.deleteRecords(r.Start)
			r.RunFor(20 * time.Second)
			r.Expect(len(wrong.Objects) == 0, "the wrong store has %d objects", len(wrong.Objects))
			r.Expect(r.Log(leader).LocalStartOffset() == localStart, "the leader has deleted local segments")

			r.restartWith(leader, nil)
			r.Settle()
			r.Await("the deleted segment has left the right store", func() bool { return !r.hasOrphans() })
			r.Expect(!r.HasCondition(leader, condition.RemoteSegmentMissing), "the condition outlasts its cause")
			r.Check()
		})
	}
}

func TestFirstUploadOfAPartitionNeedsTheClustersStore(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(1)
		r.Fill(2, 40)
		r.Settle()
		other := r.Brokers()[slices.IndexFunc(r.Brokers(), func(m *Member) bool { return m != r.Leading() })]
		wrong := r.NewBucket("unmounted")
		r.restartWith(other, wrong)
		r.Must(r.CreateTopic("new", 1, 1, "remote.storage.enable=true", "local.retention.bytes=1"))
		r.MoveReplicas("new", other.ID)
		r.Await("the new topic has its leader", func() bool { return r.LeaderOf("new") == other })
		b := record.NewBuilder(0, record.None)
		b.Append(r.Client.Now().UnixMilli(), nil, []byte("first"))
		batch, err := b.Build()
		r.Must(err)
		r.AlterResource(2, "new", "local.retention.ms=1")
		_, err = r.Request(other, ProduceTo("new", batch), 9)
		r.Must(err)
		r.awaitCondition(other, condition.RemoteSegmentMissing, true)
		r.Expect(len(wrong.Objects) == 0, "the wrong store has %d objects", len(wrong.Objects))

		r.restartWith(other, nil)
		r.Await("the first segment is remote", func() bool {
			p := OnlineReplica(other, "new")
			return p != nil && p.Log().LocalStartOffset() == 1
		})
	})
}

// An earlier release, or Kafka, uploads to the wrong store without looking.
func TestReplicaKeepsASegmentWhoseUploadItCannotFind(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(2)
		r.Alter("local.retention.bytes=100000000")
		r.Fill(2, 60)
		r.Await("three segments are uploaded", func() bool { return len(r.Remote().Segments) > 3 })
		follower, lost := r.ReplicaThat(false), r.Remote().Segments[1]
		delete(r.Bucket().Objects, r.Objects.Keys(lost)[0])
		r.restartWith(follower, nil)
		r.Alter("local.retention.bytes=1")
		r.awaitCondition(follower, condition.RemoteSegmentMissing, true)
		r.RunFor(10 * time.Second)
		start := r.Log(follower).LocalStartOffset()
		r.Expect(start > 0 && start <= lost.Base, "the follower's log starts at %d, and the lost upload at %d", start, lost.Base)

		r.Start = lost.Next
		r.deleteRecords(lost.Next)
		r.awaitCondition(follower, condition.RemoteSegmentMissing, false)
		r.Await("local retention goes on", func() bool { return r.Log(follower).LocalStartOffset() > lost.Next })
	})
}

func TestDeleteRecordsGivesUpALostStore(t *testing.T) {
	playTiered(t, 2, nil, func(r *tierRun) {
		r.Create(1)
		r.Fill(2, 40)
		r.Settle()
		clear(r.Bucket().Objects)
		r.Fill(4, 40)
		r.awaitCondition(r.Leading(), condition.RemoteSegmentMissing, true)
		r.Start = r.Log(r.Leading()).LocalStartOffset()
		r.deleteRecords(r.Start)
		r.Settle()
		r.awaitCondition(r.Leading(), condition.RemoteSegmentMissing, false)
		r.Check()
	})
}

// The directory of the uploads outlives them, so it shows the right store when no object can.
func TestBareMountPointIsWrongAfterAllUploadsHaveExpired(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(1)
		r.Fill(2, 40)
		r.Settle()
		leader, wrong := r.Leading(), r.NewBucket("unmounted")
		r.Start = r.Log(leader).LocalStartOffset()
		r.deleteRecords(r.Start)
		r.awaitEmptyStore()
		r.restartWith(leader, wrong)
		r.Fill(4, 40)
		r.awaitCondition(leader, condition.RemoteSegmentMissing, true)
		r.RunFor(20 * time.Second)
		r.Expect(len(wrong.Objects) == 0, "the wrong store has %d objects", len(wrong.Objects))

		r.restartWith(leader, nil)
		r.Settle()
		r.Check()
	})
}

func TestLostObjectsStopNoUploadWhileTheStoreHasOthers(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(1)
		r.Fill(2, 40)
		r.Settle()
		delete(r.Bucket().Objects, r.Objects.Keys(r.Remote().Segments[len(r.Remote().Segments)-1])[0])
		r.Fill(4, 40)
		r.Settle() // by the partition's oldest segment

		r.Must(r.CreateTopic("other", 1, 1))
		r.Await("the other topic exists", func() bool { return r.LeaderOf("other") != nil })
		clear(r.Bucket().Objects)
		r.plantUpload("other", r.NewestImage().Topics.ByName("other").ID)
		r.Fill(6, 40)
		r.Settle() // by the other topic
	})
}

func TestDeletedTopicWaitsForTheRightStore(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(1)
		r.Fill(2, 40)
		r.Settle()
		r.Must(r.CreateTopic("other", 1, 1))
		r.Await("the other topic exists", func() bool { return r.LeaderOf("other") != nil })
		key := r.plantUpload("other", r.NewestImage().Topics.ByName("other").ID)
		right := maps.Clone(r.Bucket().Objects)
		clear(r.Bucket().Objects)
		r.Start, r.MayStartAt = math.MaxInt64, math.MaxInt64
		r.deleteTopic()
		r.RunFor(20 * time.Second)
		maps.Copy(r.Bucket().Objects, right)
		r.Await("only the other topic has objects", func() bool { return len(r.Bucket().Objects) == 1 && r.Bucket().Objects[key] != nil })
	})
}

// A quorum that was restored from an old copy lacks a topic, and has no record of its deletion.
func TestSegmentsOfATopicThatIsMerelyAbsentStay(t *testing.T) {
	playTiered(t, 1, []string{"remote.log.manager.task.interval.ms=40"}, func(r *tierRun) {
		r.Create(1)
		r.Fill(2, 40)
		r.Settle()
		key := r.plantUpload("forgotten", uuid.UUID{7})
		r.awaitCondition(r.MetadataReplica(true), condition.StrayRemoteSegments, true)
		r.RunFor(2 * time.Minute) // 3,000 task intervals
		r.Expect(r.Bucket().Objects[key] != nil, "the only copy is gone")
		delete(r.Bucket().Objects, key)
		r.awaitCondition(r.MetadataReplica(true), condition.StrayRemoteSegments, false)
	})
}
