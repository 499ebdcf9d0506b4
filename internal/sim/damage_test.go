package sim_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/check"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// smallSegments gives a log of a hundred records several segments with several index entries each.
var smallSegments = []string{"internal.segment.bytes=2000", "index.interval.bytes=300"}

// damageRun is a tableRun whose partition has distinct keys and some aborted transactions.
type damageRun struct {
	*tableRun
	want table
}

func newDamageRun(t *testing.T, seed uint64, settings ...string) *damageRun {
	t.Helper()
	r := &damageRun{tableRun: newTableRun(t, seed, smallSegments, settings...)}
	r.do(func(a *Actor) {
		for i := range 90 {
			if r.put(a, fmt.Sprint("key", i), "value", i%10 == 5); i%10 == 7 {
				r.endTransaction(a, i%20 == 7)
			}
		}
	})
	r.RunFor(time.Second)
	var err error
	r.want, err = r.readTable(r.Broker(1))
	r.must(err)
	return r
}

// segmentFile returns the path of a replica's i-th segment, without its suffix.
func (r *tableRun) segmentFile(m *Member, i int) string { return r.logOf(m).Segments()[i].Path("") }

// editFile rewrites a file in place, as a failing disk would.
func (r *tableRun) editFile(m *Member, path string, edit func([]byte) []byte) {
	r.t.Helper()
	data, err := env.ReadFile(m.Machine.FS(), path)
	r.must(err)
	f, err := m.Machine.FS().Open(path, os.O_RDWR, 0)
	r.must(err)
	data = edit(data)
	_, err = f.WriteAt(data, 0)
	r.must(errors.Join(err, f.Truncate(int64(len(data))), f.Sync(), f.Close()))
}

// whileDown shuts a broker down, changes its files and starts it again.
func (r *tableRun) whileDown(m *Member, change func()) {
	r.t.Helper()
	r.must(r.Shutdown(m))
	m.Machine = m.Machine.Restart()
	change()
	r.Start(m)
}

// batchStart returns the position of the n-th batch of a segment.
func batchStart(segment []byte, n int) (position int) {
	for range n {
		position += record.Batch(segment[position:]).Length()
	}
	return position
}

// flipBit returns an edit that flips a bit of the n-th batch.
func flipBit(n, at int, bit byte) func([]byte) []byte {
	return func(b []byte) []byte {
		b[batchStart(b, n)+at] ^= bit
		return b
	}
}

func cutAtBatch(n int) func([]byte) []byte {
	return func(b []byte) []byte { return b[:batchStart(b, n)] }
}

// expectIntact checks that every replica serves the original records, and has the leader's bytes.
func (r *damageRun) expectIntact() {
	r.t.Helper()
	var first []byte
	for _, m := range r.Brokers() {
		got, err := r.readTable(m)
		r.must(err)
		if fmt.Sprint(got) != fmt.Sprint(r.want) {
			r.must(fmt.Errorf("%s serves %v, want %v", m.Name, got, r.want))
		}
		var all []byte
		for _, s := range r.logOf(m).Segments() {
			data, err := env.ReadFile(m.Machine.FS(), s.Path(".log"))
			r.must(err)
			all = append(all, data...)
		}
		if first == nil {
			first = all
		} else if !bytes.Equal(all, first) {
			r.must(fmt.Errorf("the segments of %s differ from those of the first broker", m.Name))
		}
	}
}

// expectCleanFiles shuts a broker down and runs the offline check on its directories.
func (r *tableRun) expectCleanFiles(m *Member) {
	r.t.Helper()
	r.must(r.Shutdown(m))
	m.Machine = m.Machine.Restart()
	for _, dir := range m.Config.LogDirs {
		_, err := check.Directory(m.Machine.FS(), dir, check.Options{Found: func(f check.Finding) {
			if !f.Harmless && strings.Contains(f.Path, WorkloadTopic+"-0") {
				r.t.Errorf("%s %s", f.Path, f.Problem)
			}
		}})
		r.must(err)
	}
}

func (r *tableRun) isDamaged(m *Member) bool {
	active, _ := m.Node.Conditions().Count(condition.DamagedReplica)
	return active > 0
}

// awaitScrub waits for the first pass of the scrub, and for the repairs that it starts.
func (r *tableRun) awaitScrub() (damagedReplicas int64) {
	r.t.Helper()
	r.awaitInSync()
	r.RunFor(3 * time.Second)
	return r.raised(condition.DamagedReplica)
}

func TestScrubRepairsDamage(t *testing.T) {
	for name, c := range map[string]struct {
		suffix string
		edit   func([]byte) []byte // nil removes the segment
	}{
		"record":               {".log", flipBit(3, 70, 1)},
		"higher base offset":   {".log", flipBit(3, 7, 4)},
		"huge base offset":     {".log", flipBit(0, 2, 1)},
		"length":               {".log", flipBit(3, 10, 1)},
		"leader epoch":         {".log", flipBit(3, 15, 2)},
		"zeroed range":         {".log", func(b []byte) []byte { clear(b[300:1100]); return b }},
		"cut at a batch":       {".log", cutAtBatch(4)},
		"cut inside a batch":   {".log", func(b []byte) []byte { return b[:len(b)-10] }},
		"missing segment":      {".log", nil},
		"offset index":         {".index", func(b []byte) []byte { b[7] ^= 1; return b }},
		"time index":           {".timeindex", func(b []byte) []byte { b[6] ^= 1; return b }},
		"transaction's offset": {".txnindex", func(b []byte) []byte { b[17] += 2; return b }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDamageRun(t, 1)
			leader, _, _ := r.roles()
			path := r.segmentFile(leader, 1) + c.suffix
			r.whileDown(leader, func() {
				if c.edit == nil {
					r.must(leader.Machine.FS().Remove(path))
				} else {
					r.editFile(leader, path, c.edit)
				}
			})
			if n := r.awaitScrub(); n != 1 {
				t.Errorf("%d replicas were reported as damaged, want 1", n)
			}
			r.expectIntact()
			r.expectCleanFiles(leader)
		})
	}
}

// Without the repair, damage is reported and stays.
func TestScrubWithoutRepair(t *testing.T) {
	r := newDamageRun(t, 1, "ottla.log.repair.enable=false")
	m := r.Broker(1)
	path := r.segmentFile(m, 1) + ".log"
	r.whileDown(m, func() { r.editFile(m, path, flipBit(3, 70, 1)) })
	r.awaitInSync()
	r.RunFor(10 * time.Second)
	if _, err := r.readTable(m); err == nil || !r.isDamaged(m) {
		t.Errorf("reading returned %v, and the damage is reported: %t", err, r.isDamaged(m))
	}
}

// The missing records of a cut segment are not skipped, even before the scrub has reached them.
func TestReadersWaitAtAHole(t *testing.T) {
	for _, repair := range []bool{true, false} {
		r := newDamageRun(t, 1, "ottla.log.scrub.enable=false", fmt.Sprint("ottla.log.repair.enable=", repair))
		m := r.Broker(1)
		path := r.segmentFile(m, 1)
		r.whileDown(m, func() {
			r.editFile(m, path+".log", cutAtBatch(4))
			r.must(errors.Join(m.Machine.FS().Remove(path+".index"), m.Machine.FS().Remove(path+".timeindex")))
		})
		r.awaitInSync()
		got, err := r.readTable(m)
		if !repair {
			if err != nil || len(got.values) >= len(r.want.values) {
				t.Errorf("without the repair, the read returned %d of %d keys and %v", len(got.values), len(r.want.values), err)
			}
			continue
		}
		if !errors.Is(err, kerr.OffsetNotAvailable) {
			t.Errorf("the first read returned %v", err)
		}
		r.RunFor(time.Second)
		r.expectIntact()
	}
}

// A lost transaction index is rebuilt at the start, before any aborted record can be served.
func TestLostTransactionIndexIsRebuiltAtOnce(t *testing.T) {
	r := newDamageRun(t, 1, "ottla.log.scrub.enable=false")
	m := r.Broker(1)
	first, second := r.segmentFile(m, 0)+".txnindex", r.segmentFile(m, 1)+".txnindex"
	r.whileDown(m, func() {
		r.must(m.Machine.FS().Remove(first))
		r.editFile(m, second, func([]byte) []byte { return nil })
	})
	r.awaitInSync()
	r.expectIntact()
}

// A follower that rejects the leader's records makes the leader check them.
func TestRejectedRecordsAreChecked(t *testing.T) {
	r := newDamageRun(t, 1, "ottla.log.scrub.enable=false")
	leader, empty, _ := r.roles()
	r.editFile(leader, r.segmentFile(leader, len(r.logOf(leader).Segments())-1)+".log", flipBit(1, 70, 1))
	dir := r.logOf(empty).Dir()
	r.whileDown(empty, func() { r.must(empty.Machine.FS().RemoveAll(dir)) })
	if n := r.awaitScrub(); n != 1 {
		t.Errorf("%d replicas were reported as damaged, want 1", n)
	}
	r.expectIntact()
}

// With the same batch damaged everywhere, each replica reports the offsets and keeps its files.
func TestDamageWithoutAGoodCopy(t *testing.T) {
	r := newDamageRun(t, 1)
	for _, m := range r.Brokers() {
		path := r.segmentFile(m, 0) + ".log"
		r.whileDown(m, func() { r.editFile(m, path, flipBit(3, 70, 1)) })
		r.awaitInSync()
	}
	r.RunFor(10 * time.Second)
	for _, m := range r.Brokers() {
		if got := fmt.Sprint(m.Node.Conditions().All()); !strings.Contains(got, "offsets 3 to 3: a batch has a wrong CRC; no replica has") {
			t.Errorf("%s has the conditions %s", m.Name, got)
		}
	}
	m := r.Broker(1)
	r.editFile(m, r.segmentFile(m, 0)+".log", flipBit(3, 70, 1))
	r.RunFor(2 * time.Minute)
	r.raised(condition.DamagedReplica)
	r.expectIntact()
}

// A coordinator does not load a damaged offset, and serves the right one after the repair.
func TestCoordinatorVerifiesWhatItLoads(t *testing.T) {
	r := newTableRun(t, 1, nil, "ottla.log.scrub.enable=false", "offsets.topic.num.partitions=1")
	r.must(r.CreateTopic(group.OffsetsTopic, 1, 3, "cleanup.policy=compact"))
	r.awaitInSync()
	r.do(func(a *Actor) {
		req := protocol.NewOffsetCommitRequest()
		req.GroupId = "group"
		req.Topics = []protocol.OffsetCommitRequestTopic{
			{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: 0x7777}}},
		}
		_, err := Retry(a, a.Leader(group.OffsetsTopic, 0), 8, req, func(r *protocol.OffsetCommitResponse) int16 {
			return r.Topics[0].Partitions[0].ErrorCode
		})
		a.Fail(err)
	})
	r.RunFor(time.Second)
	leader := r.Broker(r.NewestImage().Topics.Partition(group.OffsetsTopic, 0).Leader)
	for _, m := range r.Brokers() {
		if m != leader {
			path := m.Node.Logs().Log(replica.TopicPartition{Topic: group.OffsetsTopic}).Segments()[0].Path(".log")
			r.editFile(m, path, func(b []byte) []byte { b[bytes.Index(b, []byte{0x77, 0x77})] ^= 1; return b })
		}
	}
	r.whileDown(leader, func() {})
	r.do(func(a *Actor) {
		req := protocol.NewOffsetFetchRequest()
		req.GroupId, req.Topics = "group", []protocol.OffsetFetchRequestTopic{{Name: WorkloadTopic, PartitionIndexes: []int32{0}}}
		resp, err := Retry(a, a.Leader(group.OffsetsTopic, 0), 7, req, func(r *protocol.OffsetFetchResponse) int16 { return r.ErrorCode })
		if a.Fail(err); err == nil && resp.Topics[0].Partitions[0].CommittedOffset != 0x7777 {
			a.Fail(fmt.Errorf("the committed offset is %#x", resp.Topics[0].Partitions[0].CommittedOffset))
		}
	})
}

// In a compacted range, a flipped bit is repaired in place. Other damage makes the replica copy the
// whole log: here the other replicas still have a value whose tombstone is gone from the damaged one.
func TestDamageInACompactedLog(t *testing.T) {
	for _, othersCompact := range []bool{true, false} {
		r := newTableRun(t, 1, EagerCompaction, fmt.Sprint("log.cleaner.enable=", othersCompact))
		_, m, _ := r.roles()
		r.must(r.Configure(m, "log.cleaner.enable=true"))
		r.whileDown(m, func() {})
		r.awaitInSync()
		r.do(func(a *Actor) {
			for _, key := range []string{"a", "b", "deleted", "c", "d"} {
				r.put(a, key, "value", false)
			}
			r.put(a, "deleted", "", false)
		})
		r.traffic(3 * time.Second)
		path := r.segmentFile(m, 0) + ".log"
		r.whileDown(m, func() { r.editFile(m, path, flipBit(2, 65, 1)) })
		r.awaitScrub()
		r.awaitInSync()
		r.must(r.compareTables())
		if copied := r.raised(condition.RecopyingReplica) > 0; copied == othersCompact {
			t.Errorf("the others compact: %t, copied again: %t", othersCompact, copied)
		}
	}
}

// Every replica is damaged, but each batch keeps a good copy, and a broker is killed during the repairs.
// All records survive byte for byte.
func TestDamageSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 4)
	for seed := first; seed < first+n; seed++ {
		r := newDamageRun(t, uint64(seed))
		segments := len(r.logOf(r.Broker(1)).Segments()) - 1
		for i, m := range r.Brokers() {
			paths := []string{r.segmentFile(m, r.Crashes.IntN(segments)), r.segmentFile(m, r.Crashes.IntN(segments))}
			firstSegment, isLast := r.segmentFile(m, 0), i == 2
			r.whileDown(m, func() {
				if !isLast { // only the last broker has a good copy of this batch
					r.editFile(m, firstSegment+".log", flipBit(20, 70, 1))
				}
				for j, path := range slices.Compact(paths) {
					r.editFile(m, path+".log", r.randomDamage(i*6+j*2+r.Crashes.IntN(2), isLast && path != firstSegment))
				}
			})
			r.awaitInSync()
		}
		victim := r.Broker(-1)
		r.RunFor(r.Crashes.Between(0, 2*time.Second))
		if victim.Machine.KillAfter(1 + r.Crashes.IntN(60)); r.Crashes.Chance(0.5) {
			victim.Machine.CrashAfter(1 + r.Crashes.IntN(60))
		}
		r.RunFor(3 * time.Second)
		r.Kill(victim)
		r.Restart(victim)
		r.RunFor(5 * time.Second) // a fetch from the victim times out, and the repairs behind it begin
		r.awaitScrub()
		r.expectIntact()
	}
}

// randomDamage returns an edit of the n-th batch. With mayCut, it may also lose all later batches.
func (r *damageRun) randomDamage(n int, mayCut bool) func([]byte) []byte {
	if mayCut && r.Crashes.Chance(0.3) {
		return cutAtBatch(n)
	}
	return flipBit(n, r.Crashes.IntN(70), 1<<r.Crashes.IntN(8))
}

// removeBatch leaves a gap in every replica's first segment, like a compaction that left no trace.
func (r *tableRun) removeBatch(n int) {
	for _, m := range r.Brokers() {
		path := r.segmentFile(m, 0)
		r.whileDown(m, func() {
			r.editFile(m, path+".log", func(b []byte) []byte { return slices.Delete(b, batchStart(b, n), batchStart(b, n+1)) })
			r.must(errors.Join(m.Machine.FS().Remove(path+".index"), m.Machine.FS().Remove(path+".timeindex")))
		})
		r.awaitInSync()
	}
}

// A segment whose gap has proved innocent is checked again when a reader meets new damage in it.
func TestDamageAfterAFalseAlarm(t *testing.T) {
	for _, pause := range []time.Duration{0, 2 * time.Minute} { // while the false alarm is remembered, and later
		r := newDamageRun(t, 1, "ottla.log.scrub.enable=false")
		r.removeBatch(2)
		leader, _, _ := r.roles()
		r.logOf(leader).ReportDamage(0)
		r.RunFor(time.Second + pause)
		var err error
		r.want, err = r.readTable(leader)
		r.must(err)
		r.editFile(leader, r.segmentFile(leader, 0)+".log", flipBit(0, 8, 0x80))
		if _, err := r.readTable(leader); err == nil {
			t.Fatal("the damage has no effect")
		}
		r.await("the check", func() bool { _, n := leader.Node.Conditions().Count(condition.DamagedReplica); return n > 0 })
		r.raised(condition.DamagedReplica)
		r.expectIntact()
	}
}

// A gap that is still being checked when the log start offset passes it is not damage.
func TestDeletedGapIsNotDamage(t *testing.T) {
	r := newDamageRun(t, 1, "ottla.log.scrub.enable=false")
	r.removeBatch(2)
	leader, away, _ := r.roles()
	r.must(r.Shutdown(away)) // its silence keeps the check open
	r.logOf(leader).ReportDamage(0)
	r.RunFor(time.Second)
	r.must(r.logOf(leader).AdvanceStartFor(4, "the test deletes records"))
	r.RunFor(10 * time.Second)
	if _, n := leader.Node.Conditions().Count(condition.DamagedReplica); n != 0 {
		t.Error("the leader was reported as damaged")
	}
}
