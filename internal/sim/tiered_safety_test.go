package sim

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
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
)

// deposeLeader cuts the leader off from the controller, but not from the remote log metadata. It
// changes settings meanwhile, and reconnects the old leader after a while.
func (r *tierRun) deposeLeader(duration time.Duration, settings ...string) {
	old, controller := r.leading(), r.Controllers()[0]
	r.Cut(old.name, controller.name)
	r.Cut(controller.name, old.name)
	old.running = false // hides it from leading
	r.await("another broker leads", func() bool { return r.leading() != nil })
	r.alter(settings...)
	r.RunFor(duration)
	old.running = true
	r.HealAll()
	r.await("the old leader follows", func() bool { return !onlineReplica(old, workloadTopic).IsLeader() })
}

// playDeposable plays a story with the first seed whose partition and metadata have two leaders.
func playDeposable(t *testing.T, story func(*tierRun)) {
	t.Helper()
	for seed, played := 1, false; !played; seed++ {
		if seed > 20 {
			t.Fatal("one broker always leads both the partition and its metadata")
		}
		playTiered(t, seed, nil, func(r *tierRun) {
			r.create(3)
			r.await("the metadata topic exists", func() bool { return onlineReplica(r.leading(), metalog.Topic) != nil })
			if played = !onlineReplica(r.leading(), metalog.Topic).IsLeader(); played {
				story(r)
			}
		})
	}
}

// A leader that is cut off from the controller still believes that tiering is disabled.
func TestTieredDeposedLeaderKeepsItsSuccessorsUploads(t *testing.T) {
	playDeposable(t, func(r *tierRun) {
		r.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		r.fill(2, 60)
		r.deposeLeader(10*time.Second, "remote.storage.enable=true")
		r.settle()
		r.check()
	})
}

func TestTieredDeposedLeaderDoesNotApplyOldRetention(t *testing.T) {
	for _, uploads := range []string{"remote.log.copy.disable=false", "remote.log.copy.disable=true"} {
		playDeposable(t, func(r *tierRun) {
			r.fill(2, 60)
			r.settle()
			r.alter("retention.ms=40000", "local.retention.bytes=-2", uploads)
			old := r.leading()
			r.deposeLeader(80*time.Second, "retention.ms=-1")
			r.check()
			failures := old.node.Tier().Stats().Failures
			r.expect(failures[tiered.Failure{Operation: tiered.Delete, Cause: "controller"}] > 0, "the old leader counts %v", failures)

			r.mayStartAt = r.log(old).EndOffset()
			r.alter("retention.ms=1000")
			r.await("retention has emptied the log", func() bool { return r.log(old).Size() == 0 && r.start == r.mayStartAt })
			r.awaitEmptyStore()
		})
	}
}

// Only the expiry of remote segments, which the controller confirms, may raise the log start offset past them.
func TestTieredLocalRetentionKeepsWhatWasUploaded(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		r.alter("remote.log.copy.disable=true", "local.retention.bytes=-2", "retention.ms=3600000")
		m := r.leading()
		m.machine.Do("retention", func() { r.must(r.log(m).DeleteOldSegments(m.machine.Now().Add(2 * time.Hour).UnixMilli())) })
		r.RunFor(time.Second)
		r.expect(r.log(m).StartOffset() == 0, "the log starts at offset %d", r.log(m).StartOffset())
	})
}

func TestTieredRetentionWorksWithoutDescribeOnTheCluster(t *testing.T) {
	const cluster, literal, all, describe, deny, allow = 4, 3, 2, 8, 2, 3
	settings := []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}
	playTiered(t, 1, settings, func(r *tierRun) {
		r.create(3)
		r.fill(2, 30)
		r.settle()
		req := &protocol.CreateAclsRequest{}
		for _, rule := range [][2]int8{{all, allow}, {describe, deny}} {
			req.Creations = append(req.Creations, protocol.CreateAclsRequestAclCreation{
				ResourceType: cluster, ResourceName: "kafka-cluster", ResourcePatternType: literal,
				Principal: "User:*", Host: "*", Operation: rule[0], PermissionType: rule[1],
			})
		}
		_, err := r.request(r.leading(), req, 3)
		r.must(err)
		r.RunFor(time.Second)
		resp, err := r.request(r.leading(), &protocol.DescribeQuorumRequest{}, 0)
		r.must(err)
		r.expect(resp.(*protocol.DescribeQuorumResponse).ErrorCode == kerr.ClusterAuthorizationFailed.Code, "DescribeQuorum is allowed")
		r.mayStartAt = r.log(r.leading()).EndOffset()
		r.alter("retention.ms=1000")
		r.awaitEmptyStore()
	})
}

func TestTieredMetadataIsDurableOnceUploaded(t *testing.T) {
	eachLayout(t, func(r *tierRun) {
		for _, m := range r.Brokers() {
			name := filepath.Join(onlineReplica(m, metalog.Topic).Log().Dir(), layout.OffsetName(0, layout.LogSuffix))
			r.expect(!slices.Contains(m.machine.Disk().Unsynced(), name), "%s has not fsynced %s", m.name, name)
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
			r.create(3)
			r.Bucket().Outage = env.ErrStoreThrottled
			r.fill(2, 30)
			old := r.leading()
			disk, name := old.machine.Disk(), filepath.Join(r.log(old).Dir(), layout.OffsetName(0, layout.LogSuffix))
			intact, err := disk.ReadFile(name)
			r.must(err)
			f, err := old.machine.FS().Open(name, os.O_WRONLY|os.O_TRUNC, 0)
			r.must(err)
			_, err = f.WriteAt(damage(bytes.Clone(intact)), 0)
			r.must(errors.Join(err, f.Close()))
			r.RunFor(time.Second)
			r.Bucket().Outage = nil
			r.await("the leader reports the damage", func() bool { return r.failures(tiered.Copy, "corrupt") > 1 })
			r.must(r.Shutdown(old))
			r.Restart(old)
			r.settle()
			r.check()
		})
	}
}

func TestTieredTruncatedSegmentFailsVerification(t *testing.T) {
	playTiered(t, 1, nil, func(r *tierRun) {
		r.create(3)
		r.Bucket().Outage = env.ErrStoreThrottled
		r.fill(2, 30)
		log, firstBatch := r.log(r.leading()), splitBatches(r.fetch(r.leading(), 0).Records)[0]
		sealed, err := log.SealedAt(0)
		r.must(err)
		files, err := log.OpenSealed(sealed)
		r.must(err)
		defer files.Close()
		r.must(files.Verify(sealed))
		for _, size := range []int64{sealed.Size - 1, int64(len(firstBatch)), 0} {
			sealed.Size = size
			var damage *layout.DamageError
			r.expect(errors.As(files.Verify(sealed), &damage), "the first %d bytes pass as the segment", size)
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
		r.create(3)
		r.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		for offset := range int64(messages) {
			r.must(r.log(r.leading()).AppendAsFollower(legacyMessage(offset, 1+offset)))
		}
		restart := func(lost string, members ...*Member) {
			for _, m := range members {
				r.must(r.Shutdown(m))
				r.removeFiles(m, lost)
			}
			for _, m := range members {
				r.Restart(m)
			}
			r.await("the replicas are in sync", func() bool { return r.allRunning() && r.allInSync() && r.leading() != nil })
		}
		for id := range int64(3) {
			r.fill(2*id+2, 15)
			restart("nothing", r.leading())
		}
		restart(layout.LeaderEpochFile, r.Brokers()...)
		r.fill(8, 15)
		r.expect(r.log(r.leading()).EpochAt(0) < 0, "the first message has an epoch")
		unknown := r.replicaThat(false) // while it is down, it may be Kafka
		r.must(r.Shutdown(unknown))
		r.alter("remote.storage.enable=true")
		r.RunFor(10 * time.Second)
		r.expect(r.log(r.leading()).Copied() == 0, "offsets below %d are uploaded", r.log(r.leading()).Copied())
		r.Restart(unknown)
		r.await("the replicas are in sync", func() bool { return r.allRunning() && r.allInSync() })
		r.settle()
		restart("", r.replicaThat(false))
		r.settle()
		for _, m := range r.Brokers() {
			for offset := range int64(messages) {
				got, _, err := record.NextStored(r.fetch(m, offset).Records)
				r.expect(bytes.Equal(got, legacyMessage(offset, 1+offset)), "%s does not return message %d: %v", m.name, offset, err)
			}
			for _, b := range r.readReplica(m, messages) {
				r.expect(r.log(m).EpochAt(b.BaseOffset()) == b.LeaderEpoch(), "%s has the wrong epoch for offset %d", m.name, b.BaseOffset())
			}
		}
		r.expect(r.listOffset(13).Offset == 12, "the timestamp of a message is not found")
	})
}
