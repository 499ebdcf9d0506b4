package sim

import (
	"bytes"
	"errors"
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/test/thorough"
)

// eachLayout plays a story on a partition whose first 60 batches are remote.
func eachLayout(t *testing.T, story func(*tierRun), settings ...string) {
	t.Helper()
	for seed := 1; seed <= 2; seed++ {
		playTiered(t, seed, settings, func(r *tierRun) {
			r.create(3)
			r.fill(1, 60)
			r.settle()
			story(r)
		})
	}
}

func (r *tierRun) failures(operation tiered.Operation, cause string) int64 {
	return r.leading().node.Tier().Stats().Failures[tiered.Failure{Operation: operation, Cause: cause}]
}

func TestTieredStoreOutages(t *testing.T) {
	thorough.Only(t)
	for cause, outage := range map[string]error{
		"denied": env.ErrStoreDenied, "throttled": env.ErrStoreThrottled, "credentials": env.ErrNoCredentials, "unavailable": errors.New("down"),
	} {
		want := kerr.ReplicaNotAvailable
		if cause == "denied" { // it does not pass by itself
			want = kerr.UnknownServerError
		}
		eachLayout(t, func(r *tierRun) {
			r.Bucket().Outage = outage
			local, puts, records, began := r.listOffset(replica.EarliestLocalTimestamp).Offset, r.Counted("object put"), r.replayed, r.Now()
			r.fill(2, 100)
			r.readReplica(r.leading(), local)
			puts = r.Counted("object put") - puts
			r.expect(puts > 3 && puts < 6+int((r.Now()-began)/(1600*time.Millisecond)), "%d attempts in %v", puts, r.Now()-began)
			r.expect(r.replayed == records+1, "the retries wrote %d records", r.replayed-records)
			got := r.fetch(r.leading(), 0).ErrorCode
			r.expect(got == want.Code, "%s: a remote read gets %v", cause, kerr.FromCode(got))
			r.expect(r.failures(tiered.Copy, cause) > 3 && r.failures(tiered.Fetch, cause) == 1, "the failures are not counted as %s", cause)
			r.Bucket().Outage = nil
			r.settle()
			r.check()
		})
	}
}

func TestTieredDamageIsNeverSkipped(t *testing.T) {
	flip := func(at int, bits byte) func([]byte) []byte {
		return func(b []byte) []byte { b[at] ^= bits; return b }
	}
	damages := []func([]byte) []byte{
		func([]byte) []byte { return nil },
		func(b []byte) []byte { return b[:30] },
		func(b []byte) []byte { return make([]byte, len(b)) },
		flip(7, 1), flip(7, 2), flip(0, 1), flip(8, 64), flip(11, 1), flip(16, 4), flip(65, 1), // offset, length, magic, record
	}
	eachLayout(t, func(r *tierRun) {
		s := r.remote().Segments[1]
		key, store := r.objects.Keys(s)[0], r.Bucket().Objects
		intact := store[key]
		for i, damage := range damages {
			want := kerr.CorruptMessage
			if store[key] = damage(bytes.Clone(intact)); store[key] == nil {
				delete(store, key)
				want = kerr.UnknownServerError
			}
			p := r.fetch(r.leading(), s.Base)
			r.expect(p.ErrorCode == want.Code && len(p.Records) == 0, "damage %d: %v and %d bytes", i, kerr.FromCode(p.ErrorCode), len(p.Records))
			r.expect(len(r.fetch(r.leading(), s.Next).Records) > 0, "damage %d affects the next segment", i)
			r.RunFor(6 * time.Second)
		}
		store[key] = intact
		r.check()
	})
}

func TestTieredListOffsets(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		local := r.log(r.leading()).Segments()[0].Base
		for position, want := range []int64{0, r.log(r.leading()).EndOffset(), 0, 4: local, local - 1, local} {
			got := r.listOffset(int64(-position))
			r.expect(position == 3 || got.Offset == want && got.LeaderEpoch == 0, "timestamp %d: %+v, want offset %d", -position, got, want)
		}
		r.Bucket().Latency = time.Hour
		got := r.listOffset(r.remote().Segments[3].MaxTimestamp)
		r.expect(got.ErrorCode == kerr.RequestTimedOut.Code, "with a silent store: %+v", got)
	})
}

// Neither a restart nor the loss of the leader epochs moves the start or deletes a segment.
func TestTieredLogSurvivesLostCheckpoints(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		for i, lost := range []string{"nothing", "leader-epoch-checkpoint"} {
			for _, m := range r.Brokers() {
				r.must(r.Shutdown(m))
				r.removeFiles(m, lost)
			}
			for _, m := range r.Brokers() {
				r.Restart(m)
			}
			r.fill(int64(3+2*i), 30)
			r.settle()
			r.check()
		}
	})
}

func TestTieredLogMovesBetweenDirectories(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		m := r.leading()
		for _, dir := range []string{firstDir, secondDir} {
			_, err := r.request(m, &protocol.AlterReplicaLogDirsRequest{Dirs: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
				Path: dir, Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: workloadTopic, Partitions: []int32{0}}},
			}}}, 2)
			r.must(err)
			r.await("the log has moved", func() bool { return filepath.Dir(r.log(m).Dir()) == dir })
			r.check()
		}
	})
}

func TestTieredRetentionByTime(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		log := r.log(r.leading())
		r.alter("local.retention.ms=1000")
		r.await("the idle active segment is uploaded", func() bool { return log.Size() == 0 })
		r.check()
		r.mayStartAt = log.EndOffset()
		r.alter("retention.ms=5000")
		r.awaitEmptyStore()
		r.expect(log.StartOffset() == log.EndOffset(), "the log starts at %d", log.StartOffset())
	})
}

func TestTieredCopyCanBePausedDelayedAndDisabled(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		log, puts := r.log(r.leading()), r.Counted("object put")
		r.alter("remote.log.copy.disable=true", "local.retention.bytes=-2")
		r.fill(2, 60)
		r.check()
		r.expect(r.Counted("object put") == puts, "a read-only tier got uploads")

		r.alter("remote.log.copy.disable=false", "remote.copy.lag.ms=3600000", "remote.copy.lag.bytes=5000")
		_, sealed, active := log.SizeFrom(log.Copied())
		r.expect(sealed+active >= 5000 && sealed+active < 7000, "%d bytes are not uploaded", sealed+active)

		r.mayStartAt = log.LocalStartOffset()
		r.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		r.awaitEmptyStore()
		r.alter("remote.storage.enable=true", "local.retention.bytes=1", "remote.copy.lag.bytes=0")
		r.settle()
		r.check()
	})
}

func TestTieredDeletionSurvivesRestarts(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		r.Bucket().Outage, r.start, r.mayStartAt = env.ErrStoreDenied, math.MaxInt64, math.MaxInt64
		r.deleteTopic()
		r.RunFor(time.Second)
		for _, m := range r.Brokers() {
			r.must(r.Shutdown(m))
			r.Restart(m)
			r.await("the broker is back", r.allRunning)
		}
		r.Bucket().Outage = nil
		r.awaitEmptyStore()
	})
}

func TestTieredQuotas(t *testing.T) {
	const rate, segment = 300, 2000
	eachLayout(t, func(r *tierRun) {
		stats := func() tiered.TopicStats { return r.leading().node.Tier().Stats().Topics[workloadTopic] }
		within := func(bytes int64, took time.Duration) bool {
			return float64(bytes-segment) <= rate*took.Seconds() && float64(bytes) > rate*took.Seconds()/2
		}
		r.expect(within(stats().Copied.Bytes, r.Now()), "%+v copied in %v", stats().Copied, r.Now())
		began := r.Now()
		r.readReplica(r.leading(), 0)
		r.expect(within(stats().Fetched.Bytes, r.Now()-began), "%+v fetched in %v", stats().Fetched, r.Now()-began)
	}, "remote.log.manager.copy.max.bytes.per.second=300", "remote.log.manager.copy.quota.window.num=1",
		"remote.log.manager.fetch.max.bytes.per.second=300", "remote.log.manager.fetch.quota.window.num=1")
}

func TestTieredCachesAreBounded(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		r.check()
		s := r.leading().node.Tier().Stats()
		r.expect(s.ChunkCacheBytes > 0 && s.ChunkCacheBytes <= 8000 && s.IndexCacheBytes <= 8000, "after reads: %+v", s)
		r.RunFor(10 * time.Second)
		s = r.leading().node.Tier().Stats()
		r.expect(s.ChunkCacheBytes+s.IndexCacheBytes == 0, "when idle: %+v", s)
	}, "rsm.config.fetch.chunk.cache.size=8000", "remote.log.index.file.cache.total.size.bytes=8000",
		"rsm.config.fetch.chunk.cache.retention.ms=5000", "remote.log.index.file.cache.ttl.ms=5000")
}

func TestTieredDamagedTransactionIndexIsCorrupt(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.create(3)
		r.fill(1, 150)
		r.settle()
		i := slices.IndexFunc(r.remote().Segments, func(s *catalog.Segment) bool { return !s.TxnIndexEmpty })
		r.expect(i >= 0, "no transaction was aborted")
		s := r.remote().Segments[i]
		keys := r.objects.Keys(s)
		key := keys[len(keys)-1]
		intact := r.Bucket().Objects[key]
		otherProducer := bytes.Clone(intact)
		otherProducer[9] ^= 4
		for _, damaged := range [][]byte{{}, otherProducer} {
			r.Bucket().Objects[key] = damaged
			p := r.fetch(r.leading(), s.Base)
			r.expect(p.ErrorCode == kerr.CorruptMessage.Code, "%v and %d bytes", kerr.FromCode(p.ErrorCode), len(p.Records))
			r.RunFor(6 * time.Second)
		}
		r.Bucket().Objects[key] = intact
		r.check()
	})
}

// The record leaves the chunk cache between its delivery and its rejection.
func TestTieredDeadLetterCopiesAnUncachedRecord(t *testing.T) {
	const groupResource, reject = 32, 3
	eachLayout(t, func(r *tierRun) {
		r.must(r.createTopic("dlq.t", 1, 3, "errors.deadletterqueue.group.enable=true"))
		r.alterResource(groupResource, "g", "share.auto.offset.reset=earliest",
			"errors.deadletterqueue.topic.name=dlq.t", "errors.deadletterqueue.copy.record.enable=true")
		r.await("the member has joined", func() bool {
			_, err := r.request(r.leading(), &protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}, 4)
			r.must(err)
			resp, err := r.request(r.broker(-1), &protocol.ShareGroupHeartbeatRequest{GroupId: "g", MemberId: "m", SubscribedTopicNames: []string{workloadTopic}}, 1)
			r.must(err)
			return resp.(*protocol.ShareGroupHeartbeatResponse).ErrorCode == kerr.None
		})
		acquires := func(epoch int32, acks ...protocol.ShareFetchRequestAcknowledgementBatch) bool {
			resp, err := r.request(r.leading(), &protocol.ShareFetchRequest{
				GroupId: new("g"), MemberId: new("m"), ShareSessionEpoch: epoch, MaxWaitMs: 1000, MaxBytes: 1000, MaxRecords: 1, BatchSize: 1,
				Topics: []protocol.ShareFetchRequestFetchTopic{{TopicId: r.topicID, Partitions: []protocol.ShareFetchRequestFetchPartition{{AcknowledgementBatches: acks}}}},
			}, 2)
			r.must(err)
			topics := resp.(*protocol.ShareFetchResponse).Responses
			return len(topics) > 0 && len(topics[0].Partitions[0].AcquiredRecords) > 0
		}
		r.await("the first record is acquired", func() bool { return acquires(0) })
		r.await("the cache is empty", func() bool { return r.leading().node.Tier().Stats().ChunkCacheBytes == 0 })
		r.Bucket().Latency = 500 * time.Millisecond
		acquires(-1, protocol.ShareFetchRequestAcknowledgementBatch{AcknowledgeTypes: []int8{reject}})
		r.await("the dead letter is written", func() bool { return onlineReplica(r.leading(), "dlq.t").Log().HighWatermark() > 0 })
		resp, err := r.request(r.leading(), fetchRequest("dlq.t", 0, 0), 12)
		r.must(err)
		got := firstValue(resp.(*protocol.FetchResponse).Responses[0].Partitions[0].Records)
		r.expect(string(got) == r.acked[0], "the dead letter has the value %q", got)
	}, "rsm.config.fetch.chunk.cache.retention.ms=2000", "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1")
}
