package tiered_test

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
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	. "github.com/ottla-io/ottla/test/support/simtest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// eachLayout plays a story on a partition whose first 60 batches are remote.
func eachLayout(t *testing.T, story func(*tierRun), settings ...string) {
	t.Helper()
	for seed := 1; seed <= 2; seed++ {
		playTiered(t, seed, settings, func(r *tierRun) {
			r.Create(3)
			r.Fill(1, 60)
			r.Settle()
			story(r)
		})
	}
}

func (r *tierRun) failures(operation tiered.Operation, cause string) int64 {
	return r.Leading().Node.Tier().Stats().Failures[tiered.Failure{Operation: operation, Cause: cause}]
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
			// Each attempt at an upload ends at its check of the store, and so before it writes any metadata.
			local, checks := r.ListOffset(replica.EarliestLocalTimestamp).Offset, r.Counted("object get")
			records, began := r.Replayed, r.Now()
			r.Fill(2, 100)
			r.ReadReplica(r.Leading(), local)
			checks = r.Counted("object get") - checks
			r.Expect(checks > 3 && checks < 6+int((r.Now()-began)/(1600*time.Millisecond)), "%d attempts in %v", checks, r.Now()-began)
			r.Expect(r.Replayed == records, "the retries wrote %d records", r.Replayed-records)
			got := r.Fetch(r.Leading(), 0).ErrorCode
			r.Expect(got == want.Code, "%s: a remote read gets %v", cause, kerr.FromCode(got))
			r.Expect(r.failures(tiered.Copy, cause) > 3 && r.failures(tiered.Fetch, cause) == 1, "the failures are not counted as %s", cause)
			r.Bucket().Outage = nil
			r.Settle()
			r.Check()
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
		s := r.Remote().Segments[1]
		key, store := r.Objects.Keys(s)[0], r.Bucket().Objects
		intact := store[key]
		for i, damage := range damages {
			want := kerr.CorruptMessage
			if store[key] = damage(bytes.Clone(intact)); store[key] == nil {
				delete(store, key)
				want = kerr.UnknownServerError
			}
			p := r.Fetch(r.Leading(), s.Base)
			r.Expect(p.ErrorCode == want.Code && len(p.Records) == 0, "damage %d: %v and %d bytes", i, kerr.FromCode(p.ErrorCode), len(p.Records))
			r.Expect(len(r.Fetch(r.Leading(), s.Next).Records) > 0, "damage %d affects the next segment", i)
			r.RunFor(6 * time.Second)
		}
		store[key] = intact
		r.Check()
	})
}

func TestTieredListOffsets(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		local := r.Log(r.Leading()).Segments()[0].Base
		for position, want := range []int64{0, r.Log(r.Leading()).EndOffset(), 0, 4: local, local - 1, local} {
			got := r.ListOffset(int64(-position))
			r.Expect(position == 3 || got.Offset == want && got.LeaderEpoch == 0, "timestamp %d: %+v, want offset %d", -position, got, want)
		}
		r.Bucket().Latency = time.Hour
		got := r.ListOffset(r.Remote().Segments[3].MaxTimestamp)
		r.Expect(got.ErrorCode == kerr.RequestTimedOut.Code, "with a silent store: %+v", got)
	})
}

// Neither a restart nor the loss of the leader epochs moves the start or deletes a segment.
func TestTieredLogSurvivesLostCheckpoints(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		for i, lost := range []string{"nothing", "leader-epoch-checkpoint"} {
			for _, m := range r.Brokers() {
				r.Must(r.Shutdown(m))
				r.removeFiles(m, lost)
			}
			for _, m := range r.Brokers() {
				r.Restart(m)
			}
			r.Fill(int64(3+2*i), 30)
			r.Settle()
			r.Check()
		}
	})
}

func TestTieredLogMovesBetweenDirectories(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		m := r.Leading()
		for _, dir := range []string{FirstDir, SecondDir} {
			_, err := r.Request(m, &protocol.AlterReplicaLogDirsRequest{Dirs: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
				Path: dir, Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: WorkloadTopic, Partitions: []int32{0}}},
			}}}, 2)
			r.Must(err)
			r.Await("the log has moved", func() bool { return filepath.Dir(r.Log(m).Dir()) == dir })
			r.Check()
		}
	})
}

func TestTieredRetentionByTime(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		log := r.Log(r.Leading())
		r.Alter("local.retention.ms=1000")
		r.Await("the idle active segment is uploaded", func() bool { return log.Size() == 0 })
		r.Check()
		r.MayStartAt = log.EndOffset()
		r.Alter("retention.ms=5000")
		r.awaitEmptyStore()
		r.Expect(log.StartOffset() == log.EndOffset(), "the log starts at %d", log.StartOffset())
	})
}

func TestTieredCopyCanBePausedDelayedAndDisabled(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		log, puts := r.Log(r.Leading()), r.Counted("object put")
		r.Alter("remote.log.copy.disable=true", "local.retention.bytes=-2")
		r.Fill(2, 60)
		r.Check()
		r.Expect(r.Counted("object put") == puts, "a read-only tier got uploads")

		r.Alter("remote.log.copy.disable=false", "remote.copy.lag.ms=3600000", "remote.copy.lag.bytes=5000")
		_, sealed, active := log.SizeFrom(log.Copied())
		r.Expect(sealed+active >= 5000 && sealed+active < 7000, "%d bytes are not uploaded", sealed+active)

		r.MayStartAt = log.LocalStartOffset()
		r.Alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		r.awaitEmptyStore()
		r.Alter("remote.storage.enable=true", "local.retention.bytes=1", "remote.copy.lag.bytes=0")
		r.Settle()
		r.Check()
	})
}

func TestTieredDeletionSurvivesRestarts(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		r.Bucket().Outage, r.Start, r.MayStartAt = env.ErrStoreDenied, math.MaxInt64, math.MaxInt64
		r.deleteTopic()
		r.RunFor(time.Second)
		for _, m := range r.Brokers() {
			r.Must(r.Shutdown(m))
			r.Restart(m)
			r.Await("the broker is back", r.AllRunning)
		}
		r.Bucket().Outage = nil
		r.awaitEmptyStore()
	})
}

func TestTieredQuotas(t *testing.T) {
	const rate, segment = 300, 2000
	eachLayout(t, func(r *tierRun) {
		stats := func() tiered.TopicStats { return r.Leading().Node.Tier().Stats().Topics[WorkloadTopic] }
		within := func(bytes int64, took time.Duration) bool {
			return float64(bytes-segment) <= rate*took.Seconds() && float64(bytes) > rate*took.Seconds()/2
		}
		r.Expect(within(stats().Copied.Bytes, r.Now()), "%+v copied in %v", stats().Copied, r.Now())
		began := r.Now()
		r.ReadReplica(r.Leading(), 0)
		r.Expect(within(stats().Fetched.Bytes, r.Now()-began), "%+v fetched in %v", stats().Fetched, r.Now()-began)
	}, "remote.log.manager.copy.max.bytes.per.second=300", "remote.log.manager.copy.quota.window.num=1",
		"remote.log.manager.fetch.max.bytes.per.second=300", "remote.log.manager.fetch.quota.window.num=1")
}

func TestTieredCachesAreBounded(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		r.Check()
		s := r.Leading().Node.Tier().Stats()
		r.Expect(s.ChunkCacheBytes > 0 && s.ChunkCacheBytes <= 8000 && s.IndexCacheBytes <= 8000, "after reads: %+v", s)
		r.RunFor(10 * time.Second)
		s = r.Leading().Node.Tier().Stats()
		r.Expect(s.ChunkCacheBytes+s.IndexCacheBytes == 0, "when idle: %+v", s)
	}, "rsm.config.fetch.chunk.cache.size=8000", "remote.log.index.file.cache.total.size.bytes=8000",
		"rsm.config.fetch.chunk.cache.retention.ms=5000", "remote.log.index.file.cache.ttl.ms=5000")
}

func TestTieredDamagedTransactionIndexIsCorrupt(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(3)
		r.Fill(1, 150)
		r.Settle()
		i := slices.IndexFunc(r.Remote().Segments, func(s *catalog.Segment) bool { return !s.TxnIndexEmpty })
		r.Expect(i >= 0, "no transaction was aborted")
		s := r.Remote().Segments[i]
		keys := r.Objects.Keys(s)
		key := keys[len(keys)-1]
		intact := r.Bucket().Objects[key]
		otherProducer := bytes.Clone(intact)
		otherProducer[9] ^= 4
		for _, damaged := range [][]byte{{}, otherProducer} {
			r.Bucket().Objects[key] = damaged
			p := r.Fetch(r.Leading(), s.Base)
			r.Expect(p.ErrorCode == kerr.CorruptMessage.Code, "%v and %d bytes", kerr.FromCode(p.ErrorCode), len(p.Records))
			r.RunFor(6 * time.Second)
		}
		r.Bucket().Objects[key] = intact
		r.Check()
	})
}

// The record leaves the chunk cache between its delivery and its rejection.
func TestTieredDeadLetterCopiesAnUncachedRecord(t *testing.T) {
	const groupResource, reject = 32, 3
	eachLayout(t, func(r *tierRun) {
		r.Must(r.CreateTopic("dlq.t", 1, 3, "errors.deadletterqueue.group.enable=true"))
		r.AlterResource(groupResource, "g", "share.auto.offset.reset=earliest",
			"errors.deadletterqueue.topic.name=dlq.t", "errors.deadletterqueue.copy.record.enable=true")
		r.Await("the member has joined", func() bool {
			_, err := r.Request(r.Leading(), &protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}, 4)
			r.Must(err)
			resp, err := r.Request(r.Broker(-1), &protocol.ShareGroupHeartbeatRequest{GroupId: "g", MemberId: "m", SubscribedTopicNames: []string{WorkloadTopic}}, 1)
			r.Must(err)
			return resp.(*protocol.ShareGroupHeartbeatResponse).ErrorCode == kerr.None
		})
		acquires := func(epoch int32, acks ...protocol.ShareFetchRequestAcknowledgementBatch) bool {
			resp, err := r.Request(r.Leading(), &protocol.ShareFetchRequest{
				GroupId: new("g"), MemberId: new("m"), ShareSessionEpoch: epoch, MaxWaitMs: 1000, MaxBytes: 1000, MaxRecords: 1, BatchSize: 1,
				Topics: []protocol.ShareFetchRequestFetchTopic{{TopicId: r.TopicID, Partitions: []protocol.ShareFetchRequestFetchPartition{{AcknowledgementBatches: acks}}}},
			}, 2)
			r.Must(err)
			topics := resp.(*protocol.ShareFetchResponse).Responses
			return len(topics) > 0 && len(topics[0].Partitions[0].AcquiredRecords) > 0
		}
		r.Await("the first record is acquired", func() bool { return acquires(0) })
		r.Await("the cache is empty", func() bool { return r.Leading().Node.Tier().Stats().ChunkCacheBytes == 0 })
		r.Bucket().Latency = 500 * time.Millisecond
		acquires(-1, protocol.ShareFetchRequestAcknowledgementBatch{AcknowledgeTypes: []int8{reject}})
		r.Await("the dead letter is written", func() bool { return OnlineReplica(r.Leading(), "dlq.t").Log().HighWatermark() > 0 })
		resp, err := r.Request(r.Leading(), FetchRequest("dlq.t", 0, 0), 12)
		r.Must(err)
		got := FirstValue(resp.(*protocol.FetchResponse).Responses[0].Partitions[0].Records)
		r.Expect(string(got) == r.Acked[0], "the dead letter has the value %q", got)
	}, "rsm.config.fetch.chunk.cache.retention.ms=2000", "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1")
}
