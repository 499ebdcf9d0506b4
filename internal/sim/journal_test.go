package sim_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// recipe is what docs/guide/durability.md prescribes, beside the min.insync.replicas=2 of every member.
var recipe = []string{"log.flush.interval.messages=1", "ottla.log.journal.enable=true"}

// TestJournalSeeds cuts the power of all nodes at once, between the faults of a storm. With the
// recipe, no acknowledged record, offset, transaction or share acknowledgement is lost, and no
// truncated record and no record of a deleted topic returns. The seeds take the workloads in turn.
func TestJournalSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 3)
	counters := []string{"blackout", "replayed journal", "crash during a start", "failed fsync before a blackout", "page torn at a crash"}
	total := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		l := ThreeBrokers(append([]string{
			fmt.Sprint("ottla.log.journal.bytes=", 16<<10<<(seed%5)), fmt.Sprint("log.roll.ms=", 1000<<(seed%7*2)),
		}, recipe...)...)
		c, err := playJournalSeed(t, seed, l)
		if err != nil {
			c.Report(t.Output(), max(40, Number(t, "OTTLA_SIM_TRACE", 0)))
			t.Fatalf("seed %d: %v", seed, err)
		}
		for _, name := range counters {
			total[name] += c.Counted(name)
		}
	}
	t.Log(total)
	for _, name := range counters {
		if total[name] == 0 && n >= 10 {
			t.Errorf("no seed had a %s", name)
		}
	}
}

func playJournalSeed(t *testing.T, seed int, l Layout) (*Cluster, error) {
	if seed%4 < 2 == (seed/4%2 == 0) { // half of the seeds, with fast and slow disks
		r, err := newClusterRunOf(uint64(seed), envsim.Options{}, l)
		if err != nil {
			return r.Cluster, err
		}
		r.churner = NewChurner(r.Cluster, "c")
		r.churner.Start()
		storm := NewStorm(r.Cluster, r.topic, int(r.partitions))
		if err := blackouts(r.Cluster, storm); err != nil {
			return r.Cluster, cmp.Or(r.broken(), err)
		}
		storm.HealAll()
		return r.Cluster, r.settle()
	}
	o := envsim.Options{TraceLength: Number(t, "OTTLA_SIM_TRACE", 0), Disk: envsim.DiskFaults{Torn: 0.3, Garbled: 0.2}}
	c, err := NewClusterOf(uint64(seed), o, l)
	if err != nil {
		t.Fatal(err)
	}
	r := &WorkloadRun{Cluster: c}
	r.Faults = func() { r.Fail(blackouts(c, r.Storm)) }
	if seed%2 == 0 {
		return c, r.Play([]string{group.OffsetsTopic, share.StateTopic}, ShareWorkload)
	}
	return c, r.Play([]string{group.OffsetsTopic, txn.StateTopic}, func(r *WorkloadRun) func(*Actor) error {
		r.Spawn("committer", commitOffsets)
		return TransactionWorkload(r)
	})
}

// commitOffsets commits ascending offsets outside any transaction, and checks that each one stays.
func commitOffsets(a *Actor) {
	const id = "plain"
	for offset := int64(1); !a.Stopping; offset++ {
		_, err := Retry(a, a.CoordinatorOf(group.OffsetsTopic, id), 9, &protocol.OffsetCommitRequest{
			GroupId: id, GenerationIdOrMemberEpoch: -1, RetentionTimeMs: -1,
			Topics: []protocol.OffsetCommitRequestTopic{{
				Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: offset}},
			}},
		}, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		a.Fail(err)
		blackouts := a.Counted("blackout")
		if a.Sleep(5 * RetryBackoff); a.Counted("blackout") == blackouts {
			continue
		}
		if got := a.CommittedOffset(id); got != offset {
			a.Fail(fmt.Errorf("offset %d was committed before a blackout, and the group has %d", offset, got))
		}
	}
}

// blackouts alternates between faults of the storm and power cuts of all nodes.
func blackouts(c *Cluster, s *Storm) error {
	for range 2 {
		c.RunFor(c.Crashes.Between(200*time.Millisecond, time.Second))
		for range c.Crashes.IntN(3) {
			s.Step()
		}
		if err := blackout(c); err != nil {
			return err
		}
	}
	return nil
}

// blackout cuts the power of all nodes, mostly in the middle of a disk operation, and waits until they
// run again. A broker's fsyncs may fail shortly before, and it may crash again while it starts.
func blackout(c *Cluster) error {
	disk := c.Brokers()[c.Crashes.IntN(len(c.Brokers()))].Machine.Disk()
	healthy := disk.Faults()
	if c.Crashes.Chance(0.3) {
		c.Count("failed fsync before a blackout")
		failing := healthy
		failing.SyncError = 0.2
		disk.SetFaults(failing)
		c.RunFor(c.Crashes.Between(0, time.Second))
	}
	for _, m := range c.Brokers() {
		m.Machine.CrashAfter(1 + c.Crashes.IntN(20))
	}
	c.RunFor(c.Crashes.Between(0, 100*time.Millisecond))
	c.Count("blackout")
	c.SetNetworkFaults(GoodNetwork())
	c.HealAll()
	for _, m := range c.Members {
		m.Machine.CrashAfter(0)
		m.Running, m.Machine = false, m.Machine.Restart() // a killed process has not lost its page cache yet
		m.Machine.Crash()
		c.After(c.Crashes.Between(0, time.Second), "power on", func() { powerOn(c, m) })
	}
	disk.SetFaults(healthy)
	if !c.RunUntil(time.Minute, func() bool { return c.Counted("powered on") == len(c.Members)*c.Counted("blackout") }) {
		return fmt.Errorf("a minute after a blackout, some node does not run: %w", c.FirstFault())
	}
	return nil
}

// powerOn starts a member. A broker may be killed or lose its power once more, within its first disk
// operations, which include the replay of its journals.
func powerOn(c *Cluster, m *Member) {
	if m.Broker && slices.ContainsFunc(m.Machine.Disk().Files(), isJournalMarker) {
		c.Count("replayed journal")
	}
	c.Restart(m)
	switch operations := 1 + c.Crashes.IntN(80); {
	case !m.Broker || c.Crashes.Chance(0.6):
	case c.Crashes.Chance(0.7):
		m.Machine.CrashAfter(operations)
	default:
		m.Machine.KillAfter(operations)
	}
	var watch func()
	watch = func() {
		switch {
		case !m.Machine.Alive():
			c.Count("crash during a start")
			m.Running = false
			powerOn(c, m)
		case m.Running:
			m.Machine.CrashAfter(0)
			c.Count("powered on")
		default:
			c.After(10*time.Millisecond, "watch a start", watch)
		}
	}
	watch()
}

func isJournalMarker(path string) bool {
	_, _, ok := layout.ParseJournalMarker(path[strings.LastIndexByte(path, '/')+1:])
	return ok
}

// The last leader's journals are damaged in a blackout. It reports that, and the partitions wait for
// the replicas that have the records.
func TestABrokerWithADamagedJournalIsNotTrusted(t *testing.T) {
	healingCase(t, ThreeBrokers(append([]string{"ottla.log.journal.bytes=1048576"}, recipe...)...), func(r *clusterRun) error {
		err := r.crashWithShortLastLeader()
		damaged := r.Broker(3)
		for _, dir := range damaged.Config.LogDirs {
			err = errors.Join(err, damaged.Machine.Disk().Corrupt(dir+"/"+layout.JournalFile, 4096+100, 1))
		}
		r.startBrokers(3)
		r.RunFor(5 * time.Second)
		if n, _ := damaged.Node.Conditions().Count(condition.DamagedJournal); n != 2 {
			return fmt.Errorf("%d directories are reported", n)
		}
		return errors.Join(err, r.wantLeader("with only the damaged broker", image.NoLeader), r.settleAfterStart(1, 2))
	})
}
