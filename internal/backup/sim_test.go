package backup_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/backup"
	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// newBackedUpTopic backs up topic t, with three records, and returns the checkpoint's time.
func newBackedUpTopic(t *testing.T, topicSettings ...string) (*backupRun, int64) {
	r := newBackupRun(t, 1, OneNode(fastCleaner...), OneNode("log.retention.ms=1000", "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"))
	r.Must(r.Src.CreateTopic("t", 1, 1, topicSettings...))
	r.Produce(r.Src, "t", "a=1", "b=1")
	r.Produce(r.Src, "t", "c=1")
	return r, r.backUp()
}

var briefTombstones = []string{"cleanup.policy=compact", "segment.ms=1000", "delete.retention.ms=5000"}

func TestBackupRestoresADeletedTopic(t *testing.T) {
	r, _ := newBackedUpTopic(t, "retention.ms=600000", "max.message.bytes=5000000")
	r.Commit(r.Src, "g", "t", 2, 0)
	before := r.backUp()
	r.DeleteTopic(r.Src, "t")
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.Produce(r.Src, "t", "x=2")
	r.backUp()

	r.expectRestored(r.restoring(before, "", "t"), "0:a=1 1:b=1 2:c=1")
	r.expectRestored(r.restoring(0, "-new", "t"), "0:x=2")
	r.Expect(r.Committed("g", "t").CommittedOffset == 2 && r.Committed("g", "t-new").CommittedOffset == -1, "the group has other offsets")
	r.Expect(r.Setting("t", "retention.ms") == "-1" && r.Setting("t", "max.message.bytes") == "5000000", "the topic has other settings")
	r.Expect(len(r.Entries()) == 0 && len(r.objects(archive.HoldPrefix)) == 0, "the restore has left its mirror or its hold")
	r.RunFor(10 * time.Second) // the destination's default retention is a second
	r.Produce(r.Dst, "t", "d=1")
	entries, _, _ := r.consume(r.Dst, "t", 0)
	r.Expect(len(entries) == 4, "the topic has %v", entries)
}

func TestBackupKeepsRecordsThatWereDeletedByMistake(t *testing.T) {
	r, before := newBackedUpTopic(t)
	r.Must(r.DeleteRecords(r.Src, "t", 1))
	r.expectRestored(r.restoring(r.backUp(), "-after", "t"), "1:b=1 2:c=1")
	r.expectRestored(r.restoring(before, "-before", "t"), "0:a=1 1:b=1 2:c=1")

	r.Produce(r.Src, "t", "d=1", "e=1")
	r.Must(r.DeleteRecords(r.Src, "t", 4))
	r.expectRestored(r.restoring(r.backUp(), "-gap", "t"), "4:e=1")
	r.Expect(r.status.MissedOffsets == 1 && r.HasLogged("The cluster deleted records"), "the backup has not reported the gap")
}

func TestBackupKeepsBothHistoriesOfATruncatedLog(t *testing.T) {
	r, before := newBackedUpTopic(t)
	m := r.Src.Broker(1)
	_, p, _ := LeaderReplica(r.Src, "t", 0)
	m.Machine.Do("lose", func() { r.Must(p.Log().TruncateTo(2)) })
	r.Restart(r.Src, m)
	r.Produce(r.Src, "t", "x=2", "y=2")
	r.expectRestored(r.restoring(r.backUp(), "-after", "t"), "0:a=1 1:b=1 2:x=2 3:y=2")
	r.expectRestored(r.restoring(before, "-before", "t"), "0:a=1 1:b=1 2:c=1")
}

// The cleaner removes the record that has replaced the copy's last one, so only the leader epochs show the loss.
func TestBackupNoticesATruncationThatCompactionHides(t *testing.T) {
	r, before := newBackedUpTopic(t, "cleanup.policy=compact", "segment.ms=1000")
	m, p, _ := LeaderReplica(r.Src, "t", 0)
	m.Machine.Do("lose", func() { r.Must(p.Log().TruncateTo(2)) })
	r.Restart(r.Src, m)
	r.Produce(r.Src, "t", "x=2", "x=3")
	r.Idle(30 * time.Second)
	_, _, end := r.consume(r.Src, "t", 0)
	r.expectRestored(r.restoring(r.backUp(), "-after", "t"), fmt.Sprintf("0:a=1 1:b=1 3:x=3 %d:hot=1", end-1))
	r.expectRestored(r.restoring(before, "-before", "t"), "0:a=1 1:b=1 2:c=1")
}

func TestBackupThatWasAwayBringsNoDeletedKeyBack(t *testing.T) {
	r, before := newBackedUpTopic(t, briefTombstones...)
	r.Produce(r.Src, "t", "a", "b=2")
	r.Idle(30 * time.Second)
	_, _, end := r.consume(r.Src, "t", 0)
	r.expectRestored(r.restoring(r.backUp(), "-after", "t"), fmt.Sprintf("2:c=1 4:b=2 %d:hot=1", end-1))
	r.expectRestored(r.restoring(before, "-before", "t"), "0:a=1 1:b=1 2:c=1")
	r.Expect(r.Setting("t-after", "delete.retention.ms") == "5000", "delete.retention.ms is %s", r.Setting("t-after", "delete.retention.ms"))
}

func TestBackupOnceEndsIfEachFullCopyTakesTooLong(t *testing.T) {
	r := newBackupRun(t, 1, OneNode(fastCleaner...), OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 1, "cleanup.policy=compact", "segment.ms=1000", "delete.retention.ms=12000"))
	for i := range 40 {
		r.Produce(r.Src, "t", fmt.Sprintf("%d=%0100d", i, i), "hot=1")
	}
	r.Idle(10 * time.Second)
	r.options.Throttle = 200
	r.Refused(r.finish(r.launchBackup(true /* once */)), "a full copy of topic t takes longer than delete.retention.ms")
}

func TestBackupOnceWaitsOnceForAFrozenBroker(t *testing.T) {
	r := newBackupRun(t, 1, WithDefaultTimeouts(ThreeBrokers()), OneNode())
	r.Must(r.Src.CreateTopic("t", 3, 3))
	r.Produce(r.Src, "t", "a=1")
	r.backUp()
	r.Src.Brokers()[2].Machine.Freeze()
	began := r.nowMs()
	took := r.backUp() - began
	r.Expect(took < 20_000, "the checkpoint took %d ms, which is two timeouts of a request or more", took)
}

func TestBackupExpiryKeepsOldKeys(t *testing.T) {
	for _, fullCopies := range []time.Duration{time.Hour, 10 * time.Second} {
		r, first := newBackedUpTopic(t, briefTombstones...)
		r.options.FullCopyInterval = fullCopies
		writer := r.launchBackup(false /* once */)
		r.Idle(40 * time.Second)
		writer.kill()
		last, stored := r.backUp(), r.objects(archive.DataPrefix)
		r.Must(r.finish(r.launchExpiry(last)))
		left := r.objects(archive.DataPrefix)
		r.Expect(slices.Contains(left, stored[0]) == (fullCopies == time.Hour), "%d of %d data objects are left", len(left), len(stored))
		_, _, end := r.consume(r.Src, "t", 0)
		r.expectRestored(r.restoring(0, "", "t"), fmt.Sprintf("0:a=1 1:b=1 2:c=1 %d:hot=1", end-1))
		_, err := r.restore(r.restoring(first, "-old", "t"))
		r.Refused(err, "is before the backup")
		r.Expect(r.verify() == "", "the verification fails")
	}
}

func TestBackupExpiryKeepsABaseWithoutRecords(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	writer := r.launchBackup(false /* once */)
	r.RunFor(7 * time.Second)
	writer.kill()
	r.Must(r.finish(r.launchExpiry(r.nowMs())))
	r.expectRestored(r.restoring(0, "", "t"), "0:a=1 1:b=1 2:c=1")
}

func TestBackupExpiryLeavesWhatAnInterruptedRestoreNeeds(t *testing.T) {
	r, first := newBackedUpTopic(t)
	var plan *restore.Plan
	interrupted := r.launchRestore(r.restoring(first, "", "t"), &plan)
	r.RunUntil(time.Minute, func() bool { return len(r.Entries()) > 0 })
	interrupted.kill()
	r.Must(r.DeleteRecords(r.Src, "t", 3))
	r.Must(r.finish(r.launchExpiry(r.backUp())))
	r.expectRestored(r.restoring(first, "", "t"), "0:a=1 1:b=1 2:c=1")
	r.Must(r.finish(r.launchExpiry(r.nowMs())))
	r.Expect(len(r.objects(archive.DataPrefix)) == 0, "expired records are left")
}

func TestBackupFencesASecondWriter(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	first := r.launchBackup(false /* once */)
	r.RunFor(time.Second)
	first.machine.Freeze()
	second := r.launchBackup(false /* once */)
	r.RunFor(10 * time.Second)
	r.Expect(!second.isDone, "the second writer has ended with %v", second.err)
	second.kill()
	r.Must(r.finish(r.launchExpiry(r.backUp()))) // frees the number that the first would write next
	stored := r.objects(archive.CheckpointPrefix)
	first.machine.Thaw()
	r.Expect(errors.Is(r.finish(first), backup.ErrFenced), "the first writer has ended with %v", first.err)
	r.Expect(slices.Equal(r.objects(archive.CheckpointPrefix), stored), "the first writer has stored a checkpoint")
	r.Expect(r.verify() == "", "the verification fails")
}

func TestBackupNamesDamagedObjects(t *testing.T) {
	for name, c := range map[string]struct {
		prefix string
		damage func(objects map[string][]byte, key string)
	}{
		"missing records":    {archive.DataPrefix, func(o map[string][]byte, key string) { delete(o, key) }},
		"short records":      {archive.DataPrefix, func(o map[string][]byte, key string) { o[key] = o[key][:20] }},
		"other base offset":  {archive.DataPrefix, func(o map[string][]byte, key string) { o[key][7]++ }},
		"missing checkpoint": {archive.CheckpointPrefix, func(o map[string][]byte, key string) { delete(o, key) }},
		"damaged checkpoint": {archive.CheckpointPrefix, func(o map[string][]byte, key string) { o[key][30]++ }},
	} {
		t.Run(name, func(t *testing.T) {
			r, first := newBackedUpTopic(t)
			r.Must(r.Src.CreateTopic("u", 1, 1))
			writer := r.launchBackup(false /* once */)
			r.RunFor(time.Second)
			old := r.objects(c.prefix)
			r.Produce(r.Src, "t", "d=1", "e=1")
			r.RunFor(2 * time.Second)
			key := slices.DeleteFunc(r.objects(c.prefix), func(key string) bool { return slices.Contains(old, key) })[0]
			r.Produce(r.Src, "t", "f=1")
			r.Produce(r.Src, "u", "x=1")
			r.RunFor(2 * time.Second)
			writer.kill()
			c.damage(r.Bucket().Objects, key)

			problems := r.verify()
			r.Expect(strings.Contains(problems, key) && strings.Contains(problems, "t-0 has lost offsets 3 to 4"), "the verification says: %s", problems)
			r.expectRestored(r.restoring(0, "", "u"), "0:x=1")
			r.expectRestored(r.restoring(first, "-before", "t"), "0:a=1 1:b=1 2:c=1")
			o := r.restoring(0, "", "t")
			_, err := r.restore(o)
			r.Refused(err, "t-0, offsets 3 to 4")
			r.Refused(err, key)
			o.AcceptDamage = true
			r.expectRestored(o, "0:a=1 1:b=1 2:c=1 5:f=1")
		})
	}
}

func TestBackupPassesOverForeignObjects(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	objects := r.Bucket().Objects
	for _, prefix := range []string{archive.CheckpointPrefix, archive.HorizonPrefix, archive.SparePrefix, archive.DataPrefix, archive.HoldPrefix} {
		objects[prefix], objects[prefix+".DS_Store"] = nil, []byte("foreign")
	}
	r.Produce(r.Src, "t", "d=1")
	r.Must(r.finish(r.launchExpiry(r.backUp())))
	r.expectRestored(r.restoring(0, "", "t"), "0:a=1 1:b=1 2:c=1 3:d=1")
	r.Expect(objects[archive.DataPrefix+".DS_Store"] != nil, "the expiry has deleted a foreign object")

	maps.DeleteFunc(objects, func(key string, _ []byte) bool { return !strings.HasSuffix(key, ".DS_Store") })
	r.Refused(r.finish(r.launchBackup(true /* once */)), "a prefix of its own")
}

func TestBackupRestoreRemembersAcceptedDamage(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	key := r.objects(archive.DataPrefix)[0]
	r.Produce(r.Src, "t", "d=1")
	r.backUp()
	delete(r.Bucket().Objects, key)
	o := r.restoring(0, "", "t")
	o.AcceptDamage = true
	interrupted := r.launchRestore(o, new(*restore.Plan))
	r.RunUntil(time.Minute, func() bool {
		_, p, err := LeaderReplica(r.Dst, "t", 0)
		return err == nil && p != nil && p.Log() != nil && p.Log().EndOffset() > 0
	})
	interrupted.kill()
	_, err := r.restore(r.restoring(0, "", "t"))
	r.Refused(err, "may lack records")
	plan, err := r.restore(o)
	r.Must(err)
	r.Expect(strings.Contains(strings.Join(plan.Losses, " "), "an earlier run"), "the restore reports the losses %q", plan.Losses)
}

func TestBackupRefusesBadInput(t *testing.T) {
	r, at := newBackedUpTopic(t)
	r.Must(r.Dst.CreateTopic("t", 1, 1))
	r.RunFor(5 * time.Minute)
	stored := maps.Clone(r.Bucket().Objects)
	refuses := func(o restore.Options, text string) {
		t.Helper()
		_, err := r.restore(o)
		r.Refused(err, text)
	}
	refuses(r.restoring(0, "", "t"), "topic t exists")
	refuses(r.restoring(at-1, "2", "t"), "is before the backup")
	refuses(r.restoring(r.nowMs(), "2", "t"), "no checkpoint near")
	refuses(r.restoring(0, "2", "other"), "not among the restored ones")
	refuses(r.restoring(0, "/", "t"), "no valid name")
	dryRun := r.restoring(0, "2", "t")
	dryRun.DryRun = true
	_, err := r.restore(dryRun)
	r.Must(err)

	r.options.Bootstrap = brokerAddresses(r.Dst)
	r.Refused(r.finish(r.launchBackup(false /* once */)), "give each cluster its own prefix")
	r.options.Bootstrap = []string{"source-b1:1"}
	r.Refused(r.finish(r.launchBackup(false /* once */)), "check --bootstrap-server")
	r.Expect(len(r.Bucket().Objects) == len(stored) && KnownImage(r.Dst).Topics.ByName("t2") == nil && len(r.Entries()) == 0, "something has changed")

	newer := archive.Checkpoint{Header: archive.Header{Version: archive.Version + 1, Number: 2, Base: 2}}
	r.Bucket().Objects[archive.NumberedKey(archive.CheckpointPrefix, 2)] = newer.Encode()
	refuses(r.restoring(0, "2", "t"), "newer format")
	r.Refused(r.finish(r.launchBackup(false /* once */)), "newer format")
	r.Refused(r.finish(r.launchExpiry(r.nowMs())), "newer format")
	r.Expect(len(r.Bucket().Objects) == len(stored)+1, "the store has changed")
}

func TestBackupOfManyPartitionsNeedsFewObjects(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	for i := range 30 {
		r.Must(r.Src.CreateTopic(fmt.Sprint("t", i), 2, 1, []string{"retention.ms=600000", "retention.ms=-1", "cleanup.policy=compact"}[i%3]))
		r.Produce(r.Src, fmt.Sprint("t", i), "a=1")
	}
	before := r.Counted("object put if absent")
	r.backUp()
	puts := r.Counted("object put if absent") - before
	r.Expect(puts == 6, "the start's probe, a checkpoint, its spare and the records of three retentions take %d PUTs", puts)
}

func TestBackupStartReadsTwoCheckpoints(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	writer := r.launchBackup(false /* once */)
	r.RunFor(time.Minute)
	writer.kill()
	reads := func() int { return r.Counted("object get") + r.Counted("object list") }
	before := reads()
	r.backUp()
	r.Expect(r.status.Last.Number > 30 && reads()-before <= 6, "a start after %d checkpoints takes %d reads", r.status.Last.Number, reads()-before)
}

func TestBackupHasARecordWithinTwoIntervals(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	r.Bucket().Latency = 100 * time.Millisecond
	r.launchBackup(false /* once */)
	for end := int64(4); end < 14; end++ {
		r.RunFor(time.Duration(end-4) * r.options.Interval / 10)
		r.Produce(r.Src, "t", "a=1")
		r.Expect(r.RunUntil(2*r.options.Interval, func() bool {
			state := r.status.Last.State
			return state.Topics["t"].Lacks == "" && state.Partition(state.Topics["t"], 0).Current.End == end
		}), "no checkpoint has offset %d", end-1)
	}
}

func TestBackupRestoreNamesWhatItLeavesOut(t *testing.T) {
	r, _ := newBackedUpTopic(t, "internal.segment.bytes=50000")
	c := r.checkpoints()[0]
	stored := c.State.Topics["t"]
	stored.ReplicationFactor, stored.Settings["confluent.tier.enable"], stored.Settings["flush.ms"] = 3, "true", "never"
	c.State.Groups["g"] = &archive.Group{Settings: map[string]string{"foreign": "1", "share.isolation.level": "some"}}
	r.Bucket().Objects[archive.NumberedKey(archive.CheckpointPrefix, c.Number)] = c.Encode()

	var notes []string
	o := r.restoring(0, "", "t")
	o.IsWholeCluster, o.OnNote = true, func(note string) { notes = append(notes, note) }
	plan, err := r.restore(o)
	r.Must(err)
	warnings := slices.Concat(plan.Warnings, notes)
	texts := []string{"confluent.tier.enable=true", "foreign=1", "had 3 replicas, and gets 1", "flush.ms=never", "internal.segment.bytes=50000", "level=some"}
	all := strings.Join(warnings, "\n")
	r.Expect(len(warnings) == len(texts) && !strings.Contains(all, "source") && !strings.Contains(all, "destination"), "the warnings are:\n%s", all)
	for _, text := range texts {
		r.Expect(strings.Contains(all, text), "no warning has %q:\n%s", text, all)
	}
}

func TestBackupRestoreRefusesAGroupWithMembers(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	r.Commit(r.Src, "g", "t", 2, 0)
	r.backUp()
	r.Committed("g", "t") // creates __consumer_offsets
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = "g", 20_000, 20_000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	_, err := r.Dst.Request(r.Dst.Broker(1), join, 3)
	r.Must(err)
	o := r.restoring(0, "", "t")
	for _, o.DryRun = range []bool{true, false} {
		_, err = r.restore(o)
		r.Refused(err, `have members in the cluster, such as "g"`)
	}
	r.Expect(len(r.Entries()) == 0, "the refused restore has made a mirror")
	r.RunFor(30 * time.Second) // the member's session expires
	r.expectRestored(o, "0:a=1 1:b=1 2:c=1")
}
