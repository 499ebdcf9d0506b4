package tiered_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// playDeposable plays a story with the first seed whose partition and metadata have two leaders.
func playDeposable(t *testing.T, story func(*tierRun)) {
	t.Helper()
	for seed, played := 1, false; !played; seed++ {
		if seed > 20 {
			t.Fatal("one broker always leads both the partition and its metadata")
		}
		playTiered(t, seed, nil, func(r *tierRun) {
			r.Create(3)
			r.Await("the metadata topic exists", func() bool { return OnlineReplica(r.Leading(), metalog.Topic) != nil })
			if played = !OnlineReplica(r.Leading(), metalog.Topic).IsLeader(); played {
				story(r)
			}
		})
	}
}

// A leader that is cut off from the controller still believes that tiering is disabled.
func TestTieredDeposedLeaderKeepsItsSuccessorsUploads(t *testing.T) {
	playDeposable(t, func(r *tierRun) {
		r.Alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		r.Fill(2, 60)
		r.DeposeLeader(10*time.Second, "remote.storage.enable=true")
		r.Settle()
		r.Check()
	})
}

func TestTieredDeposedLeaderDoesNotApplyOldRetention(t *testing.T) {
	for _, uploads := range []string{"remote.log.copy.disable=false", "remote.log.copy.disable=true"} {
		playDeposable(t, func(r *tierRun) {
			r.Fill(2, 60)
			r.Settle()
			r.Alter("retention.ms=40000", "local.retention.bytes=-2", uploads)
			old := r.Leading()
			r.DeposeLeader(80*time.Second, "retention.ms=-1")
			r.Check()
			failures := old.Node.Tier().Stats().Failures
			r.Expect(failures[tiered.Failure{Operation: tiered.Delete, Cause: "controller"}] > 0, "the old leader counts %v", failures)

			r.MayStartAt = r.Log(old).EndOffset()
			r.Alter("retention.ms=1000")
			r.Await("retention has emptied the log", func() bool { return r.Log(old).Size() == 0 && r.Start == r.MayStartAt })
			r.awaitEmptyStore()
		})
	}
}

// Only the expiry of remote segments, which the controller confirms, may raise the log start offset past them.
func TestTieredLocalRetentionKeepsWhatWasUploaded(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		r.Alter("remote.log.copy.disable=true", "local.retention.bytes=-2", "retention.ms=3600000")
		m := r.Leading()
		m.Machine.Do("retention", func() { r.Must(r.Log(m).DeleteOldSegments(m.Machine.Now().Add(2 * time.Hour).UnixMilli())) })
		r.RunFor(time.Second)
		r.Expect(r.Log(m).StartOffset() == 0, "the log starts at offset %d", r.Log(m).StartOffset())
	})
}

func TestTieredRetentionWorksWithoutDescribeOnTheCluster(t *testing.T) {
	const cluster, literal, all, describe, deny, allow = 4, 3, 2, 8, 2, 3
	settings := []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}
	playTiered(t, 1, settings, func(r *tierRun) {
		r.Create(3)
		r.Fill(2, 30)
		r.Settle()
		req := &protocol.CreateAclsRequest{}
		for _, rule := range [][2]int8{{all, allow}, {describe, deny}} {
			req.Creations = append(req.Creations, protocol.CreateAclsRequestAclCreation{
				ResourceType: cluster, ResourceName: "kafka-cluster", ResourcePatternType: literal,
				Principal: "User:*", Host: "*", Operation: rule[0], PermissionType: rule[1],
			})
		}
		_, err := r.Request(r.Leading(), req, 3)
		r.Must(err)
		r.RunFor(time.Second)
		resp, err := r.Request(r.Leading(), &protocol.DescribeQuorumRequest{}, 0)
		r.Must(err)
		r.Expect(resp.(*protocol.DescribeQuorumResponse).ErrorCode == kerr.ClusterAuthorizationFailed.Code, "DescribeQuorum is allowed")
		r.MayStartAt = r.Log(r.Leading()).EndOffset()
		r.Alter("retention.ms=1000")
		r.awaitEmptyStore()
	})
}

func TestTieredMetadataIsDurableOnceUploaded(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		for _, m := range r.Brokers() {
			name := filepath.Join(OnlineReplica(m, metalog.Topic).Log().Dir(), layout.OffsetName(0, layout.LogSuffix))
			r.Expect(!slices.Contains(m.Machine.Disk().Unsynced(), name), "%s has not fsynced %s", m.Name, name)
		}
	})
}

// The other replicas would delete their intact copies after the upload.
func TestTieredDamagedSegmentIsNotUploaded(t *testing.T) {
	for _, damage := range []func([]byte) []byte{
		func(b []byte) []byte { b[65] ^= 1; return b }, // a record
		func(b []byte) []byte { b[7] ^= 1; return b },  // an offset
		func(b []byte) []byte { b[8] ^= 1; return b },  // a length
	} {
		playTiered(t, 1, nil, func(r *tierRun) {
			r.Create(3)
			r.Bucket().Outage = env.ErrStoreThrottled
			r.Fill(2, 30)
			old := r.Leading()
			disk, name := old.Machine.Disk(), filepath.Join(r.Log(old).Dir(), layout.OffsetName(0, layout.LogSuffix))
			intact, err := disk.ReadFile(name)
			r.Must(err)
			f, err := old.Machine.FS().Open(name, os.O_WRONLY|os.O_TRUNC, 0)
			r.Must(err)
			_, err = f.WriteAt(damage(bytes.Clone(intact)), 0)
			r.Must(errors.Join(err, f.Close()))
			r.RunFor(time.Second)
			r.Bucket().Outage = nil
			r.Await("the leader reports the damage", func() bool { return r.failures(tiered.Copy, "corrupt") > 1 })
			r.Must(r.Shutdown(old))
			r.Restart(old)
			r.Settle()
			r.Check()
		})
	}
}

func TestTieredTruncatedSegmentFailsVerification(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(3)
		r.Bucket().Outage = env.ErrStoreThrottled
		r.Fill(2, 30)
		log, firstBatch := r.Log(r.Leading()), SplitBatches(r.Fetch(r.Leading(), 0).Records)[0]
		sealed, err := log.SealedAt(0)
		r.Must(err)
		files, err := log.OpenSealed(sealed)
		r.Must(err)
		defer files.Close()
		r.Must(files.Verify(sealed))
		for _, size := range []int64{sealed.Size - 1, int64(len(firstBatch)), 0} {
			sealed.Size = size
			var damage *layout.DamageError
			r.Expect(errors.As(files.Verify(sealed), &damage), "the first %d bytes pass as the segment", size)
		}
	})
}

// legacyMessage returns a message of format 1 with a null key.
func legacyMessage(offset, timestamp int64) []byte {
	const valueBytes = 200
	body := binary.BigEndian.AppendUint64([]byte{1, 0}, uint64(timestamp))
	body = slices.Concat(body, []byte{255, 255, 255, 255, 0, 0, 0, valueBytes}, make([]byte, valueBytes))
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(offset)), uint32(4+len(body)))
	return append(binary.BigEndian.AppendUint32(head, crc32.ChecksumIEEE(body)), body...)
}

// The log starts with messages of format 1, and no checkpoint names the epochs of the later batches.
func TestTieredSegmentsWithoutEpochsAreUploaded(t *testing.T) {
	const messages = 30
	playTiered(t, 1, nil, func(r *tierRun) {
		r.Create(3)
		r.Alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		for offset := range int64(messages) {
			r.Must(r.Log(r.Leading()).AppendAsFollower(legacyMessage(offset, 1+offset)))
		}
		restart := func(lost string, members ...*Member) {
			for _, m := range members {
				r.Must(r.Shutdown(m))
				r.removeFiles(m, lost)
			}
			for _, m := range members {
				r.Restart(m)
			}
			r.Await("the replicas are in sync", func() bool { return r.AllRunning() && r.AllInSync() && r.Leading() != nil })
		}
		for id := range int64(3) {
			r.Fill(2*id+2, 15)
			restart("nothing", r.Leading())
		}
		restart(layout.LeaderEpochFile, r.Brokers()...)
		r.Fill(8, 15)
		r.Expect(r.Log(r.Leading()).EpochAt(0) < 0, "the first message has an epoch")
		unknown := r.ReplicaThat(false) // while it is down, it may be Kafka
		r.Must(r.Shutdown(unknown))
		r.Alter("remote.storage.enable=true")
		r.RunFor(10 * time.Second)
		r.Expect(r.Log(r.Leading()).Copied() == 0, "offsets below %d are uploaded", r.Log(r.Leading()).Copied())
		r.Restart(unknown)
		r.Await("the replicas are in sync", func() bool { return r.AllRunning() && r.AllInSync() })
		r.Settle()
		restart("", r.ReplicaThat(false))
		r.Settle()
		for _, m := range r.Brokers() {
			for offset := range int64(messages) {
				got, _, err := record.NextStored(r.Fetch(m, offset).Records)
				r.Expect(bytes.Equal(got, legacyMessage(offset, 1+offset)), "%s does not return message %d: %v", m.Name, offset, err)
			}
			for _, b := range r.ReadReplica(m, messages) {
				r.Expect(r.Log(m).EpochAt(b.BaseOffset()) == b.LeaderEpoch(), "%s has the wrong epoch for offset %d", m.Name, b.BaseOffset())
			}
		}
		r.Expect(r.ListOffset(13).Offset == 12, "the timestamp of a message is not found")
	})
}
