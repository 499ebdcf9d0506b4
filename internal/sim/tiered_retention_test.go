package sim

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/uuid"
)

// DeleteRecords passes segments that have no upload, and all brokers crash before the periodic
// checkpoint. Kafka and earlier versions leave a stale checkpoint then.
func TestTieredStartNeverFallsBackToDeletedRecords(t *testing.T) {
	for _, c := range []struct{ uploaded, staleCheckpoint bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		playTiered(t, 1, nil, func(r *tierRun) {
			if r.create(3, "flush.messages=1"); c.uploaded {
				r.fill(2, 30)
				r.settle()
			}
			r.Bucket().Outage = env.ErrStoreThrottled
			r.fill(4, 60)
			checkpointOf := func(m *Member) string { return filepath.Join(filepath.Dir(r.log(m).Dir()), layout.LogStartCheckpoint) }
			stale := "0\n1\n" + workloadTopic + " 0 0\n"
			r.await("the start is checkpointed", func() bool {
				return !slices.ContainsFunc(r.Brokers(), func(m *Member) bool {
					text, _ := m.machine.Disk().ReadFile(checkpointOf(m))
					return string(text) != stale
				})
			})
			segments := r.log(r.leading()).Segments()
			start := segments[len(segments)-2].Base
			r.deleteRecords(start)
			r.await("the local segments are deleted", func() bool { return r.log(r.leading()).Segments()[0].Base == start })
			r.RunFor(time.Second)
			for _, m := range r.Brokers() {
				if c.staleCheckpoint {
					f, err := m.machine.FS().Open(checkpointOf(m), os.O_WRONLY|os.O_TRUNC, 0)
					r.must(err)
					_, err = f.WriteAt([]byte(stale), 0)
					r.must(errors.Join(err, f.Close()))
				}
				r.Kill(m)
			}
			for _, m := range r.Brokers() {
				r.Restart(m)
			}
			r.expect(r.RunUntil(time.Minute, func() bool { return r.leading() != nil }), "no broker leads")
			r.expect(c.staleCheckpoint || r.log(r.leading()).StartOffset() == start, "the log starts at %d after the crash", r.log(r.leading()).StartOffset())
			r.Bucket().Outage = nil // only the store can show that the offsets below the start are gone
			r.await("the log starts with its records", func() bool { return r.listOffset(replica.EarliestTimestamp).Offset == start })
			r.await("all brokers run", r.allRunning)

			wiped := r.replicaThat(false)
			r.must(r.Shutdown(wiped))
			r.removeFiles(wiped, "")
			r.Restart(wiped)
			r.settle()
			r.check()
		})
	}
}

func (r *tierRun) reassign(replicas ...int32) {
	_, err := r.request(r.leading(), &protocol.AlterPartitionReassignmentsRequest{
		TimeoutMs: 3000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
			Name: workloadTopic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: replicas}},
		}},
	}, 0)
	r.must(err)
}

// The replicas roll at different offsets, and the leader changes. retention.bytes is then one byte more
// than what would remain without the first segment, and then exactly that.
func TestTieredRetentionCountsOverlapsOnce(t *testing.T) {
	for seed := 1; seed <= 6; seed++ {
		playTiered(t, seed, nil, func(r *tierRun) {
			r.create(3, "segment.ms=1500", "segment.jitter.ms=1400")
			r.fill(2, 40)
			r.settle()
			old := r.leading()
			r.must(r.Shutdown(old))
			r.Restart(old)
			if seed%2 == 0 { // else the overlap is between the tiers
				r.fill(4, 20)
			}
			r.settle()
			first := r.remote().Segments[0]
			rest := int64(r.check()) - first.Size
			r.alter(fmt.Sprint("retention.bytes=", rest+1))
			r.check()
			r.mayStartAt = first.Next
			r.alter(fmt.Sprint("retention.bytes=", rest))
			r.await("the first segment has expired", func() bool { return r.start == first.Next })
		})
	}
}

func TestTieredOverruledSegmentsExpire(t *testing.T) {
	for _, retention := range []string{"retention.ms=5000", "retention.bytes=1"} {
		playTiered(t, 1, nil, func(r *tierRun) {
			r.create(2, "unclean.leader.election.enable=true", "min.insync.replicas=1")
			old, empty := r.leading(), r.replicaThat(false)
			r.must(r.Shutdown(empty))
			r.fill(2, 100)
			r.RunFor(3 * time.Second)
			r.Kill(old)
			r.Restart(empty)
			r.await("the empty replica leads", func() bool { return r.leading() == empty })
			clear(r.acked)
			r.fill(4, 3)
			overruled := len(r.remote().Segments)
			r.RunFor(10 * time.Second)
			r.expect(overruled > 5 && len(r.remote().Segments) == overruled, "%d of %d segments stay without a limit", len(r.remote().Segments), overruled)
			r.mayStartAt = math.MaxInt64
			r.alter(retention)
			r.awaitEmptyStore()
		})
	}
}

// To the restarted brokers this looks like a quorum that has lost the topic, so they warn and wait.
func TestTieredTopicDeletedDuringAMetadataOutageIsPurged(t *testing.T) {
	settings := []string{
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
		"remote.log.manager.task.interval.ms=40", // a grace period of 115 s
	}
	playTiered(t, 1, settings, func(r *tierRun) {
		r.create(3)
		r.fill(2, 40)
		r.settle()
		holder := r.Brokers()[slices.IndexFunc(r.Brokers(), func(m *Member) bool { return onlineReplica(m, metalog.Topic) != nil })]
		r.must(r.Shutdown(holder))
		r.await("the topic has a leader", func() bool { return r.leading() != nil })
		r.start, r.mayStartAt = math.MaxInt64, math.MaxInt64
		r.deleteTopic()
		r.RunFor(time.Minute)
		for _, m := range r.Brokers() {
			if m != holder {
				r.must(r.Shutdown(m))
			}
		}
		objects := len(r.Bucket().Objects)
		for _, m := range r.Brokers() {
			r.Restart(m)
		}
		r.expect(r.RunUntil(time.Minute, func() bool {
			return slices.ContainsFunc(r.LastEvents(10), func(line string) bool { return strings.Contains(line, "a topic that does not exist") })
		}), "no broker has warned")
		r.RunFor(100 * time.Second)
		r.expect(objects > 0 && len(r.Bucket().Objects) == objects, "%d of %d objects outlast the grace period", len(r.Bucket().Objects), objects)
		r.awaitEmptyStore()
	})
}

func TestTieredSweepsEnd(t *testing.T) {
	playTiered(t, 1, []string{"remote.log.manager.task.interval.ms=100"}, func(r *tierRun) {
		r.create(3)
		r.Bucket().Outage = env.ErrStoreThrottled
		r.fill(2, 20)
		old := r.leading()
		r.must(r.Shutdown(old))
		r.Restart(old)
		r.Bucket().Outage = nil
		r.await("the interrupted upload is deleted", func() bool { return len(r.remote().Abandoned) > 0 })
		r.RunFor(90 * time.Second)
		listings := r.Counted("object list")
		r.RunFor(30 * time.Second)
		r.expect(listings > 1 && r.Counted("object list") == listings && r.Counted("object abort") > 0, "%d listings, then %d", listings, r.Counted("object list"))
	})
}

func TestTieredBrokerKnowsOnlyItsOwnSegments(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.create(1)
		r.must(r.createTopic("other", 1, 3, "remote.storage.enable=true"))
		r.fill(2, 60)
		r.settle()
		old := r.leading()
		expectKnownOnlyTo := func(owner *Member) {
			r.RunFor(12 * time.Second)
			for _, m := range r.Brokers() {
				known := m.node.Tier().Stats().KnownSegments
				r.expect(known == map[*Member]int64{owner: int64(len(r.remote().Segments))}[m], "%s knows %d segments", m.name, known)
			}
		}
		expectKnownOnlyTo(old)
		next := r.Brokers()[(slices.Index(r.Brokers(), old)+1)%3]
		r.reassign(next.ID)
		r.await("the partition has moved", func() bool { return r.leading() == next })
		expectKnownOnlyTo(next)
		r.check()
	})
}

// BenchmarkTieredExpiry reports what the whole simulated cluster spends on deleting one of n segments.
func BenchmarkTieredExpiry(b *testing.B) {
	for _, n := range []int{2000, 20_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			playTiered(b, 2, []string{"remote.log.manager.task.interval.ms=30000"}, func(r *tierRun) {
				r.create(3)
				r.fill(2, 2)
				r.RunFor(time.Second)
				r.unwatched = true
				r.announceSegments(n)
				r.deleteRecords(1)
				began, tier := time.Now(), r.leading().node.Tier()
				for tier.Stats().Topics[workloadTopic].Deleted.Count < int64(n) && r.err == nil {
					r.RunFor(10 * time.Second)
				}
				b.ReportMetric(float64(time.Since(began).Microseconds())/float64(n), "µs/segment")
			})
		})
	}
}

// announceSegments commits uploads of offset 0 that have no objects.
func (r *tierRun) announceSegments(n int) {
	builder := record.NewBuilder(0, record.Zstd)
	for i := range n {
		s := catalog.Segment{
			PartitionID: &catalog.PartitionID{Topic: workloadTopic, TopicID: r.topicID}, ID: uuid.UUID{1, byte(i), byte(i >> 8), byte(i >> 16)},
			Next: 1,
		}.WithEpochs(checkpoint.EpochStart{})
		started, _ := s.StartRecord()
		finished, _ := s.UpdateRecord(catalog.CopyFinished, 0, 0)
		builder.Append(r.client.Now().UnixMilli(), nil, started)
		builder.Append(r.client.Now().UnixMilli(), nil, finished)
	}
	batch, err := builder.Build()
	r.must(err)
	resp, err := r.request(r.leaderOf(metalog.Topic), &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{{
		Name: metalog.Topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}},
	}}}, 9)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode))
}

// While the topic is not tiered, each replica's log starts with its own segments.
func TestTieredFollowerKeepsUploadsBelowItsOwnStart(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.must(r.createTopic(workloadTopic, 1, 2, "remote.storage.enable=true", "internal.segment.bytes=2000", "retention.ms=-1"))
		r.await("the topic has a leader", func() bool { return r.leading() != nil })
		r.topicID, r.unwatched = r.log(r.leading()).TopicID(), true
		r.fill(2, 60)
		old, next := r.leading(), r.replicaThat(false)
		r.RunFor(2 * time.Second)
		handOver := func(from, to *Member, meanwhile func()) {
			r.must(r.Shutdown(from))
			r.await("the other replica leads", func() bool { return r.leading() == to })
			meanwhile()
			r.Restart(from)
			r.await("the replicas are in sync", func() bool { return r.allRunning() && r.allInSync() })
		}
		handOver(old, next, func() {
			r.alter("local.retention.bytes=1")
			r.await("one replica has deleted its segments", func() bool { return len(r.log(next).Segments()) == 1 })
			r.alter("local.retention.bytes=-2")
		})
		handOver(next, old, func() {})
		r.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		r.expect(r.log(next).StartOffset() > 0 && r.log(old).StartOffset() == 0, "the replicas start at the same offset")
		r.await("the store is empty", func() bool { return len(r.Bucket().Objects) == 0 })

		r.alter("remote.storage.enable=true")
		r.await("the leader has uploaded its segments", func() bool { return r.log(old).Copied() >= r.log(next).LocalStartOffset() })
		handOver(old, next, func() {})
		r.RunFor(5 * time.Second)
		r.expect(r.log(next).StartOffset() == 0, "the log starts at %d", r.log(next).StartOffset())
		r.readReplica(next, 0)
	})
}
