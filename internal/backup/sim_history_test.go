package backup_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/stall"
	. "github.com/ottla-io/ottla/test/support/simtest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// countedStore counts the reads of each object.
type countedStore struct {
	env.ObjectStore
	reads map[string]int
}

func (s countedStore) ReadAt(key string, p []byte, offset int64, done func(error)) {
	s.reads[key]++
	s.ObjectStore.ReadAt(key, p, offset, done)
}

// newLongBackup has topics that share the data object of each of more than one block of checkpoints.
func newLongBackup(t *testing.T) (_ *backupRun, topics []string) {
	r := newBackupRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 3, Settings: []string{"default.replication.factor=3"}})
	for i := range 6 {
		topics = append(topics, fmt.Sprint("t", i))
		r.Must(r.Src.CreateTopic(topics[i], 1, 1))
	}
	r.RunFor(time.Second)
	r.options.Interval = 100 * time.Millisecond
	writer := r.launchBackup(false /* once */)
	for n := range 300 {
		for _, topic := range topics[:len(topics)-min(n%100, 1)] { // the last one is slow
			r.Produce(r.Src, topic, fmt.Sprint("k=", topic, n))
		}
		r.RunFor(r.options.Interval)
	}
	writer.kill()
	r.backUp()
	return r, topics
}

func TestBackupRestoreReadsSharedObjectsOnce(t *testing.T) {
	r, topics := newLongBackup(t)
	expectRestored := func(suffix string) {
		for _, topic := range topics {
			want, _, _ := r.consume(r.Src, topic, 0)
			got, _, _ := r.consume(r.Dst, topic+suffix, 0)
			r.Expect(slices.Equal(got, want), "%s has %d records, want %d", topic+suffix, len(got), len(want))
		}
	}
	reads := map[string]int{}
	r.wrapStore = func(s env.ObjectStore) env.ObjectStore { return countedStore{s, reads} }
	_, err := r.restore(r.restoring(0, "", topics...))
	r.Must(err)
	expectRestored("")
	for _, key := range r.objects(archive.DataPrefix) {
		r.Expect(reads[key] == 1, "%s was read %d times", key, reads[key])
	}

	// The partitions go back after a change of their leader, and a second run finds them at different offsets.
	o := r.restoring(0, "-slow", topics...)
	o.Throttle = 1000
	interrupted := r.launchRestore(o, new(*restore.Plan))
	r.RunFor(5 * time.Second)
	r.Restart(r.Dst, r.Dst.Broker(2))
	r.RunFor(5 * time.Second)
	r.Expect(!interrupted.isDone, "the throttled restore has ended with %v", interrupted.err)
	interrupted.kill()
	_, err = r.restore(r.restoring(0, "-slow", topics...))
	r.Must(err)
	expectRestored("-slow")
}

func TestBackupRestoreKeepsTheIntactPartOfASharedObject(t *testing.T) {
	r := newBackupRun(t, 1, OneNode(), OneNode())
	for _, topic := range []string{"t", "u"} {
		r.Must(r.Src.CreateTopic(topic, 1, 1))
		r.Produce(r.Src, topic, "a=1")
	}
	r.backUp()
	objects, key := r.Bucket().Objects, r.objects(archive.DataPrefix)[0]
	objects[key] = objects[key][:len(objects[key])-1]
	o := r.restoring(0, "", "t", "u")
	o.AcceptDamage = true
	plan, err := r.restore(o)
	r.Must(err)
	first, _, _ := r.consume(r.Dst, "t", 0)
	second, _, _ := r.consume(r.Dst, "u", 0)
	r.Expect(len(plan.Losses) == 1 && len(first)+len(second) == 1, "the restore has %v and %v, and has lost %q", first, second, plan.Losses)
}

func TestBackupTakesNoBusyDiskForACompactedLog(t *testing.T) {
	r, _ := newBackedUpTopic(t, "cleanup.policy=compact")
	m, p, _ := LeaderReplica(r.Src, "t", 0)
	m.Machine.Do("lose", func() { r.Must(p.Log().TruncateTo(2)) })
	r.Produce(r.Src, "t", "x="+strings.Repeat("2", 60_000)) // too large to be kept in memory
	r.Produce(r.Src, "t", "y=2")
	meter := m.Node.Logs().Stalls.Meter(path.Dir(p.Log().Dir()))
	for range stall.MaxReads {
		meter.BeginRead()
	}
	r.launchBackup(false /* once */)
	r.RunFor(3 * time.Second)
	meter.EndRead()
	r.RunFor(5 * time.Second)
	events := r.status.Last.State.Topics["t"].Truncations
	r.Expect(len(events) == 1, "the backup has joined two histories; the topic has the events %+v", events)
	r.Expect(m.Node.Server().Throttled() == 0, "the busy disk counts as an exceeded quota")
}

func TestBackupNoticesALogThatWasReplacedInTheSameEpoch(t *testing.T) {
	r, before := newBackedUpTopic(t)
	r.launchBackup(false /* once */)
	r.RunFor(500 * time.Millisecond)
	m, p, _ := LeaderReplica(r.Src, "t", 0)
	m.Machine.Do("lose", func() { r.Must(p.Log().TruncateTo(2)) })
	r.Produce(r.Src, "t", "x=2", "y=2")
	r.RunFor(5 * time.Second)
	r.expectRestored(r.restoring(0, "-after", "t"), "0:a=1 1:b=1 2:x=2 3:y=2")
	events := r.status.Last.State.Topics["t"].Truncations
	r.Expect(len(events) == 1 && events[0].BeforeMs > before, "the topic has the events %+v", events)
	r.expectRestored(r.restoring(events[0].BeforeMs, "-before", "t"), "0:a=1 1:b=1 2:c=1")
}

func TestBackupMissesNoRecordThatWasConsumedAndPurged(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	for _, c := range []struct {
		topic, retention  string
		committed, missed int64
	}{
		{"a-repartition", "-1", 2, 0}, {"unread-repartition", "-1", 1, 2}, {"queue", "-1", 2, 0}, {"expiring", "600000", 2, 2},
	} {
		r.Must(r.Src.CreateTopic(c.topic, 1, 1, "retention.ms="+c.retention))
		r.backUp()
		r.Produce(r.Src, c.topic, "a=1", "b=1")
		r.Commit(r.Src, "app", c.topic, c.committed, 0)
		r.Must(r.DeleteRecords(r.Src, c.topic, 2))
		r.backUp()
		r.Expect(r.status.MissedOffsets == c.missed, "%+v: %d offsets count as missed", c, r.status.MissedOffsets)
	}
}

func TestBackupBacksOffFromACopyThatAlwaysTakesTooLong(t *testing.T) {
	r := newBackupRun(t, 1, OneNode(fastCleaner...), OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 1, "cleanup.policy=compact", "segment.ms=1000", "delete.retention.ms=0"))
	for i := range 20 {
		r.Produce(r.Src, "t", fmt.Sprintf("%d=%0100d", i, i), "hot=1")
	}
	r.Idle(10 * time.Second)
	r.options.Throttle = 8000
	r.launchBackup(false /* once */)
	r.RunFor(3 * time.Minute)
	uploads := len(r.objects(archive.DataPrefix))
	r.Expect(r.status.Checkpoints > 80 && uploads <= 5, "%d checkpoints have %d uploads", r.status.Checkpoints, uploads)
	r.Refused(errors.New(r.status.Last.State.Topics["t"].Lacks), "raise that setting")
	r.Must(r.SetTopicConfig(r.Src, "t", "delete.retention.ms", "60000"))
	r.RunFor(10 * time.Second)
	r.Expect(r.status.Last.State.Topics["t"].Lacks == "", "the topic stays incomplete with the higher setting")
}

func TestBackupRestoreAdvisesAGroupThatHasStartedEarly(t *testing.T) {
	r, _ := newBackedUpTopic(t)
	r.Commit(r.Src, "g", "t", 2, 0)
	r.backUp()
	r.Committed("g", "t") // creates __consumer_offsets
	o := r.restoring(0, "", "t")
	o.Patience = 5 * time.Second
	var isPlanned bool
	o.OnPlan = func(*restore.Plan) { isPlanned = true }
	first := r.launchRestore(o, new(*restore.Plan))
	r.RunUntil(time.Minute, func() bool { return isPlanned })
	first.machine.Freeze()
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = "g", 40_000, 40_000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	_, err := r.Dst.Request(r.Dst.Broker(1), join, 3)
	r.Must(err)
	first.machine.Thaw()
	r.Refused(r.finish(first), "--accept offsets")
	o.AcceptOffsets = true
	r.expectRestored(o, "0:a=1 1:b=1 2:c=1")

	setOffsets := func(a *archive.Archive) error {
		o.Store = a.Store
		_, err := restore.GroupOffsets(a.Task, o, func(string, []restore.GroupOffset) {})
		return err
	}
	r.Refused(r.finish(r.launch("offsets", setOffsets)), "have members")
	r.RunFor(time.Minute) // the member's session expires
	r.Must(r.finish(r.launch("offsets", setOffsets)))
	r.ExpectOffset("g", "t", 2)
}

// The records exceed the restore's memory, and every object has some of a partition that nobody fetches.
func TestBackupRestoreGoesOnWithoutAnOfflinePartition(t *testing.T) {
	thorough.Only(t)
	const records = 20
	r := newBackupRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 2, Settings: []string{"default.replication.factor=1"}})
	topics := []string{"a", "b", "c", "d"}
	for _, topic := range topics {
		r.Must(r.Src.CreateTopic(topic, 1, 1))
	}
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 1_000_000)
	_, _ = random.Read(value) // it never fails
	for range records {
		for _, topic := range topics {
			r.Produce(r.Src, topic, "k="+string(value))
		}
		r.backUp()
	}
	r.Bucket().Latency = time.Second
	running := r.launchRestore(r.restoring(0, "", topics...), new(*restore.Plan))
	r.RunUntil(5*time.Minute, func() bool { return len(r.Entries()) > len(topics) })
	r.Must(r.Dst.Shutdown(r.Dst.Broker(2)))
	complete := func() (n int) {
		for _, topic := range topics {
			if _, p, err := LeaderReplica(r.Dst, topic, 0); err == nil && p.Log().EndOffset() == records {
				n++
			}
		}
		return n
	}
	r.RunFor(8 * time.Second)
	r.Expect(complete() == 0, "the restore has read beyond its memory")
	r.RunFor(22 * time.Second)
	r.Expect(0 < complete() && complete() < len(topics), "%d topics are complete", complete())
	r.Dst.Restart(r.Dst.Broker(2))
	r.Must(r.finish(running))
	r.Expect(complete() == len(topics), "%d topics are complete", complete())
}
