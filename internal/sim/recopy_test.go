package sim_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/segment"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// pairRun has a compacted partition with two replicas, and a follower that copies it slowly.
type pairRun struct {
	*tableRun
	leader, follower *Member
}

const pairKeys = 60

func newPairRun(t *testing.T, settings ...string) *pairRun {
	t.Helper()
	r := &pairRun{tableRun: newTableRun(t, 1, nil, append(settings, "ottla.compaction.hold.ms=0", "replica.fetch.max.bytes=1")...)}
	r.topic = "pair"
	r.must(r.CreateTopic(r.topic, 1, 2, slices.Concat(EagerCompaction,
		[]string{"internal.segment.bytes=1000", "min.insync.replicas=1", "follower.replication.throttled.replicas=*"})...))
	r.RunFor(time.Second)
	replicas := r.NewestImage().Topics.Partition(r.topic, 0).Replicas
	r.leader, r.follower = r.Broker(replicas[0]), r.Broker(replicas[1])
	r.do(func(a *Actor) {
		for i := range pairKeys {
			r.put(a, fmt.Sprint("key", i), "value", false)
			r.put(a, "traffic", fmt.Sprint(i), false)
		}
	})
	r.traffic(2 * time.Second)
	return r
}

// damageFollower zeroes two batches in the follower's compacted range, which no other replica can fill.
func (r *pairRun) damageFollower() {
	path := r.segmentFile(r.follower, 1) + ".log"
	r.whileDown(r.follower, func() {
		r.editFile(r.follower, path, func(b []byte) []byte { clear(b[batchStart(b, 1):batchStart(b, 3)]); return b })
	})
}

// awaitPartialCopy slows the follower down, and waits until it has begun to copy its log again.
func (r *pairRun) awaitPartialCopy() {
	r.must(r.SetClusterDefault("follower.replication.throttled.rate", "100"))
	r.await("a partial copy", func() bool {
		return r.follower.Running && len(r.strays(r.follower)) > 0 && r.logOf(r.follower) != nil && r.logOf(r.follower).EndOffset() > 0
	})
}

func (r *pairRun) awaitLeader(m *Member) {
	r.t.Helper()
	r.await(m.Name+" leads", func() bool { return m.Running && r.NewestImage().Topics.Partition(r.topic, 0).Leader == m.ID })
	r.RunFor(time.Second)
}

// keysIn counts the keys whose records are in a replica's segment files.
func (r *pairRun) keysIn(m *Member) (n int) {
	var all []byte
	for _, s := range r.logOf(m).Segments() {
		r.editFile(m, s.Path(".log"), func(b []byte) []byte { all = append(all, b...); return b })
	}
	for i := range pairKeys {
		if strings.Contains(string(all), fmt.Sprint("key", i, "\x0avalue")) {
			n++
		}
	}
	return n
}

// The leader loses its log while the follower copies it. The follower's old log is elected, also after
// a restart of the follower at any point of the restoration.
func TestOldLogOutlivesTheSourceOfItsCopy(t *testing.T) {
	for name, c := range map[string]struct {
		damaged    bool
		crashAfter int // file operations of the follower after the leader's death; 0 for no crash
	}{
		"damaged": {true, 0}, "missed deletion": {false, 0},
		"crash at once": {true, 1}, "early crash": {true, 6}, "crash in the checkpoints": {true, 18}, "late crash": {true, 36},
	} {
		t.Run(name, func(t *testing.T) {
			r, want := newPairRun(t), pairKeys
			if c.damaged {
				r.damageFollower()
				want -= 2
			} else {
				r.missDeletion(r.follower)
				r.must(r.SetClusterDefault("follower.replication.throttled.rate", "100"))
				r.Restart(r.follower)
			}
			r.awaitPartialCopy()
			dir := r.logOf(r.leader).Dir()
			r.Kill(r.leader)
			if c.crashAfter > 0 {
				r.follower.Machine.CrashAfter(c.crashAfter)
				r.RunFor(15 * time.Second)
				r.Kill(r.follower)
				r.Restart(r.follower)
			}
			r.leader.Machine = r.leader.Machine.Restart()
			r.must(r.leader.Machine.FS().RemoveAll(dir))
			r.Start(r.leader)
			r.awaitLeader(r.follower)
			if got := r.keysIn(r.follower); got != want {
				t.Errorf("the new leader has %d keys, want %d", got, want)
			}
		})
	}
}

// A broker that restarts cannot tell whether the source of its copy has died meanwhile. It keeps a copy that
// covers damage, and one that is too large to rule that out.
func TestARestartKeepsACopyThatMayCoverDamage(t *testing.T) {
	expectStray := func(r *tableRun, follower *Member, copiedBytes int64) {
		r.await("a partial copy", func() bool {
			return follower.Running && len(r.strays(follower)) > 0 && r.logOf(follower) != nil && r.logOf(follower).Size() > copiedBytes
		})
		r.whileDown(follower, func() {})
		r.must(r.SetClusterDefault("follower.replication.throttled.rate", "1000000000"))
		r.awaitInSync()
		r.raised(condition.RecopyingReplica)
		r.expect(len(r.strays(follower)) == 1, "the stray logs are %v", r.strays(follower))
	}
	small := newPairRun(t)
	small.damageFollower()
	small.awaitPartialCopy()
	expectStray(small.tableRun, small.follower, 2500)

	large := newTableRun(t, 1, nil, "ottla.compaction.hold.ms=0")
	follower := large.createPair(slices.Concat(EagerCompaction[:3], []string{"min.cleanable.dirty.ratio=0"})...)[1]
	large.do(func(a *Actor) {
		for i := range 48 {
			large.put(a, fmt.Sprint("key", i), strings.Repeat("x", 1_000_000), false)
		}
	})
	large.must(large.Shutdown(follower))
	large.do(func(a *Actor) { large.put(a, "key0", "", false) })
	large.traffic(3 * time.Second)
	large.SetShape(large.Broker(large.partitionState().Leader).Name, follower.Name, envsim.Shape{BytesPerSecond: 20 << 20})
	large.Restart(follower)
	expectStray(large, follower, 35<<20)
}

// The leader restarts while the copy is ahead of the old log. It may return without the records of the old
// log's damaged range, so the copy stays only if there is one.
func TestACopyThatLosesAnElectionStaysBesideDamage(t *testing.T) {
	for name, c := range map[string]struct {
		isDamaged bool
		strays    int // the copy, and the old log, which cannot be compared with the next copy
	}{"intact": {false, 0}, "damaged": {true, 2}} {
		t.Run(name, func(t *testing.T) {
			r := newPairRun(t)
			oldEnd, path := r.logOf(r.follower).EndOffset(), r.segmentFile(r.follower, 1)+".log"
			r.missDeletion(r.follower)
			r.do(func(a *Actor) {
				for i := range pairKeys {
					r.put(a, fmt.Sprint("late", i), "value", false)
					r.put(a, "traffic", fmt.Sprint(i), false)
				}
			})
			r.traffic(2 * time.Second)
			r.SetShape(r.leader.Name, r.follower.Name, envsim.Shape{BytesPerSecond: 2000})
			r.follower.Machine = r.follower.Machine.Restart()
			if c.isDamaged {
				r.editFile(r.follower, path, flipBit(1, 68, 1))
			}
			r.Start(r.follower)
			r.await("a copy that is ahead", func() bool {
				return r.follower.Running && len(r.strays(r.follower)) > 0 && r.logOf(r.follower).EndOffset() > oldEnd+pairKeys
			})
			r.whileDown(r.leader, func() {})
			r.SetShape(r.leader.Name, r.follower.Name, envsim.Shape{})
			r.awaitLeader(r.leader)
			shown, _ := r.follower.Node.Conditions().Count(condition.StrayLog)
			r.expect((shown > 0) == c.isDamaged, "the conditions are %v", r.follower.Node.Conditions().All())
			r.awaitInSync()
			r.must(r.compareTables())
			r.raised(condition.RecopyingReplica)
			r.expect(len(r.strays(r.follower)) == c.strays, "the stray logs are %v", r.strays(r.follower))
		})
	}
}

// The old log returns when the follower restarts. Its leader, which saw the copy begin, must not take
// that log for the copy.
func TestRestoredLogIsCopiedAgain(t *testing.T) {
	r := newPairRun(t)
	r.missDeletion(r.follower)
	r.must(r.SetClusterDefault("follower.replication.throttled.rate", "100"))
	r.Restart(r.follower)
	r.awaitPartialCopy()
	r.whileDown(r.follower, func() {})
	r.must(r.SetClusterDefault("follower.replication.throttled.rate", "1000000"))
	r.awaitInSync()
	r.must(r.compareTables())
	if r.raised(condition.RecopyingReplica); len(r.strays(r.follower)) > 0 {
		t.Errorf("%v was not deleted", r.strays(r.follower))
	}
}

// The leader finds damage in records that the follower has only in the log that it has set aside.
func TestOldLogServesRepairs(t *testing.T) {
	r := newPairRun(t)
	r.missDeletion(r.follower)
	r.must(r.SetClusterDefault("follower.replication.throttled.rate", "100"))
	r.Restart(r.follower)
	r.awaitPartialCopy()
	r.editFile(r.leader, r.segmentFile(r.leader, 3)+".log", flipBit(1, 68, 1))
	r.logOf(r.leader).ReportDamage(r.logOf(r.leader).Segments()[3].Base)
	r.RunFor(2 * time.Second)
	if got := r.keysIn(r.leader); got != pairKeys || r.isDamaged(r.leader) {
		t.Errorf("the leader has %d of %d keys, and the conditions %v", got, pairKeys, r.leader.Node.Conditions().All())
	}
}

// The leader has lost a segment, which in a compacted log looks like compaction. A damaged follower does
// not replace its own records by that log. Tombstones in its damaged range cannot explain the loss.
func TestDamagedFollowerKeepsWhatItsLeaderLacks(t *testing.T) {
	for name, c := range map[string]struct {
		lost, damaged, damagedBatches int
		deletes                       bool
	}{
		"the loss follows the damage":          {3, 1, 2, true},
		"the damage has too few offsets":       {1, 3, 2, true},
		"the leader has removed no tombstones": {1, 3, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPairRun(t)
			if c.deletes {
				r.do(func(a *Actor) { r.put(a, "other", "", false) })
				r.traffic(3 * time.Second)
			}
			lost, damaged := r.segmentFile(r.leader, c.lost), r.segmentFile(r.follower, c.damaged)+".log"
			r.must(r.Shutdown(r.follower))
			r.whileDown(r.leader, func() {
				fs := r.leader.Machine.FS()
				r.must(errors.Join(fs.Remove(lost+".log"), fs.Remove(lost+".index"), fs.Remove(lost+".timeindex")))
			})
			r.awaitLeader(r.leader)
			r.Restart(r.follower)
			r.awaitInSync()
			var want int
			r.whileDown(r.follower, func() {
				r.editFile(r.follower, damaged, func(b []byte) []byte {
					zeroed := b
					if c.damagedBatches > 0 {
						zeroed = b[batchStart(b, 1):batchStart(b, 1+c.damagedBatches)]
					}
					want = pairKeys - bytes.Count(zeroed, []byte("\x0avalue"))
					clear(zeroed)
					return b
				})
			})
			r.RunFor(20 * time.Second)
			if got := r.keysIn(r.follower); got != want {
				t.Errorf("the follower has %d keys, want %d", got, want)
			}
			if got := fmt.Sprint(r.follower.Node.Conditions().All()); !strings.Contains(got, "the leader, lacks") {
				t.Errorf("the follower has the conditions %s", got)
			}
		})
	}
}

// The follower's damaged range held a tombstone, which the leader has removed with its value. The follower
// copies the log instead of keeping that value. It cannot prove the deletion, so it keeps its old log too.
func TestDamageHidesATombstone(t *testing.T) {
	r := newPairRun(t)
	r.logOf(r.follower).PauseCleaning()
	r.do(func(a *Actor) { r.put(a, "key0", "", false) })
	tombstone := r.logOf(r.leader).EndOffset() - 1
	r.traffic(3 * time.Second)
	segments := r.logOf(r.follower).Segments()
	i := slices.IndexFunc(segments, func(s *segment.Segment) bool { return s.Base > tombstone }) - 1
	path, n := segments[i].Path(".log"), int(tombstone-segments[i].Base)
	r.whileDown(r.follower, func() { r.editFile(r.follower, path, flipBit(n, 62, 1)) })
	r.awaitScrub()
	r.awaitInSync()
	r.must(r.compareTables())
	if got := r.keysIn(r.follower); got != pairKeys-1 || len(r.strays(r.follower)) != 1 {
		t.Errorf("the follower has %d of %d keys, and the stray logs %v", got, pairKeys-1, r.strays(r.follower))
	}
	shown, _ := r.follower.Node.Conditions().Count(condition.StrayLog)
	r.expect(shown == 1, "the conditions are %v", r.follower.Node.Conditions().All())
}

// The space that a copy needs is the size of the leader's log, not that of the old one.
func TestSmallCopyOfALargeLogNeedsLittleSpace(t *testing.T) {
	r := newDiskRun(t, 1, slices.Concat(EagerCompaction[:3], []string{"min.cleanable.dirty.ratio=0"}),
		"ottla.compaction.hold.ms=0", "log.segment.delete.delay.ms=10")
	_, away, _ := r.roles()
	r.do(func(a *Actor) { r.put(a, "large", strings.Repeat("x", TestReserve/2), false) })
	r.RunFor(6 * time.Second) // the ballast is written
	r.must(r.Shutdown(away))
	r.do(func(a *Actor) { r.put(a, "large", "", false) })
	r.traffic(3 * time.Second)
	r.Restart(away)
	LeaveFree(r.t, TestReserve*5/4, away)
	r.awaitInSync()
	r.must(r.compareTables())
}

// An unclean election cuts a compacted log far below the offsets of its compaction history. A follower
// that restarts later has missed nothing.
func TestCompactionHistoryFollowsATruncation(t *testing.T) {
	r := newPairRun(t)
	short, long := r.follower, r.leader
	r.missDeletion(short)
	r.traffic(5 * time.Second)
	r.must(r.Shutdown(long))
	r.Restart(short)
	r.await("restart", func() bool { return short.Running })
	_, err := r.Request(short, &protocol.ElectLeadersRequest{ElectionType: 1, TimeoutMs: 4000, TopicPartitions: []protocol.ElectLeadersRequestTopicPartitions{
		{Topic: r.topic, Partitions: []int32{0}},
	}}, 2)
	r.must(err)
	r.awaitLeader(short)
	r.Restart(long)
	r.awaitInSync()
	if log := r.logOf(long); log.CompactionHistory().GapsTo > log.EndOffset() {
		t.Errorf("the log ends at %d, but its history is %+v", log.EndOffset(), log.CompactionHistory())
	}
	r.must(r.Shutdown(short))
	r.do(func(a *Actor) { r.put(a, "key", "new", false) })
	r.Restart(short)
	r.awaitInSync()
	if n := r.raised(condition.RecopyingReplica); n > 0 || len(r.strays(short)) > 0 {
		t.Errorf("%d replicas were copied again, and the stray logs are %v", n, r.strays(short))
	}
}
