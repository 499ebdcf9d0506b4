package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// healingCase runs a script on a cluster whose producers have been writing for a while.
func healingCase(t *testing.T, l Layout, script func(r *clusterRun) error) {
	t.Helper()
	r, err := newClusterRunOf(1, envsim.Options{}, l)
	if err == nil {
		r.RunFor(3 * time.Second)
		err = script(r)
	}
	if err != nil {
		r.Report(t.Output(), 50)
		t.Fatal(err)
	}
}

// decided returns a partition as the active controller has committed it, or an empty one.
func (r *clusterRun) decided(partition int32) *image.Partition {
	if m := r.ActiveController(); m != nil {
		if p := m.Node.Image().Topics.Partition(r.topic, partition); p != nil {
			return p
		}
	}
	return new(image.Partition)
}

func (r *clusterRun) controllerConditions(kind condition.Kind) (active int, raised int64) {
	return r.ActiveController().Node.Conditions().Count(kind)
}

// loseTails cuts a stopped broker's logs of the topic to the given share of their size.
func (r *clusterRun) loseTails(m *Member, share float64) (err error) {
	disk := m.Machine.Disk()
	for _, name := range disk.Files() {
		if strings.Contains(name, "/"+r.topic+"-") && strings.HasSuffix(name, ".log") {
			data, readErr := disk.ReadFile(name)
			for len(data) > 0 && data[len(data)-1] == 0 { // preallocated
				data = data[:len(data)-1]
			}
			err = errors.Join(err, readErr, disk.WriteFile(name, data[:int(share*float64(len(data)))], 0o644))
		}
	}
	return err
}

// crashWithShortLastLeader reboots all brokers. Broker 3 loses half of its records, and is the last to
// leave the ISRs. Brokers 1 and 2 have restarted once in the meantime, and are down again.
func (r *clusterRun) crashWithShortLastLeader() error {
	for _, w := range r.writers {
		w.Stop = true
	}
	r.RunFor(time.Second)
	for _, m := range r.Brokers() {
		r.Kill(m)
		m.Machine.Reboot()
	}
	if err := r.loseTails(r.Broker(3), 0.5); err != nil {
		return err
	}
	r.startBrokers(1, 2)
	r.Kill(r.Broker(1))
	r.Kill(r.Broker(2))
	r.RunFor(4 * time.Second)
	if p := r.decided(0); !slices.Equal(p.LastKnownELR, []int32{3}) || len(p.ISR) > 0 {
		return fmt.Errorf("broker 3 is not the last leader of %v", p)
	}
	return nil
}

// startBrokers restarts brokers, and waits until they run.
func (r *clusterRun) startBrokers(ids ...int32) {
	for _, id := range ids {
		r.Restart(r.Broker(id))
	}
	r.RunUntil(time.Minute, func() bool { return !slices.ContainsFunc(ids, func(id int32) bool { return !r.Broker(id).Running }) })
	r.RunFor(100 * time.Millisecond)
}

func (r *clusterRun) wantLeader(when string, leaders ...int32) error {
	if p := r.decided(0); !slices.Contains(leaders, p.Leader) {
		return fmt.Errorf("%s: the leader is not among %v: %v", when, leaders, p)
	}
	return nil
}

func (r *clusterRun) elect(via int32, electionType int8) error {
	req := protocol.NewElectLeadersRequest()
	req.ElectionType = electionType
	req.TopicPartitions = []protocol.ElectLeadersRequestTopicPartitions{{Topic: r.topic, Partitions: []int32{0, 1}}}
	resp, err := r.Request(r.Broker(via), req, 2)
	if err != nil {
		return err
	}
	r.RunFor(100 * time.Millisecond)
	return kerr.FromCode(resp.(*protocol.ElectLeadersResponse).ReplicaElectionResults[0].PartitionResult[0].ErrorCode)
}

const preferredElection, uncleanElection = 0, 1

func TestTheMostCompleteLogIsElected(t *testing.T) {
	healingCase(t, ThreeBrokers(), func(r *clusterRun) error {
		if err := r.crashWithShortLastLeader(); err != nil {
			return err
		}
		r.startBrokers(3, 1)
		r.RunFor(12 * time.Second)
		if n, _ := r.controllerConditions(condition.AwaitingReplicas); n != 1 {
			return errors.New("the controller does not say that it waits for broker 2")
		}
		// The brokers must report again to the next controller.
		r.Kill(r.Members[0])
		r.Restart(r.Members[0])
		r.RunFor(2 * time.Second)
		if err := r.wantLeader("without broker 2", image.NoLeader); err != nil {
			return err
		}
		r.startBrokers(2)
		return errors.Join(r.wantLeader("with all brokers", 1, 2), r.settle())
	})
}

// Broker 2 misses a deletion, and then has the only copy of the records after it. Without the
// deletion guard, no log confirms its start offset, so the deletion is not repeated.
func TestAnElectionThatBringsDeletedRecordsBackWarns(t *testing.T) {
	for deletedTo, wantWarnings := range map[int64]int{0: 0, 4: 1} {
		var trace strings.Builder
		layout := Layout{Controllers: 1, Brokers: 2, Settings: []string{"min.insync.replicas=1", "ottla.deletion.guard.enable=false"}}
		c, err := NewClusterOf(1, envsim.Options{Trace: &trace}, layout)
		s := &streamRun{c, t}
		s.must(err)
		s.must(c.StartAll())
		s.create("t", []int32{1, 2})
		s.fill("t", 10, 100, ownKey)
		s.RunFor(time.Second)
		s.Kill(s.Broker(2))
		s.await("the fencing", time.Minute, func() bool { return s.isrSize("t") == 1 })
		_, err = s.Request(s.Broker(1), &protocol.DeleteRecordsRequest{TimeoutMs: 3000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{{
			Name: "t", Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: deletedTo}},
		}}}, 2)
		s.must(err)
		s.RunFor(2 * time.Minute) // without the guard, only the periodic checkpoint stores the start
		s.Kill(s.Broker(1))
		s.Broker(1).Machine.Reboot()
		s.must(s.Broker(1).Machine.Disk().WriteFile(FirstDir+"/t-0/00000000000000000000.log", nil, 0o644))
		s.Restart(s.Broker(1))
		s.Restart(s.Broker(2))
		s.RunFor(20 * time.Second)
		if leader := s.replica(2, "t").State().Leader; leader != 2 {
			t.Fatalf("the leader is %d, want 2", leader)
		}
		if n := strings.Count(trace.String(), fmt.Sprintf("partitions=[t-0] offsets=[%d]", deletedTo)); n != wantWarnings {
			t.Errorf("after a deletion up to %d, the controller has logged %d warnings, want %d", deletedTo, n, wantWarnings)
		}
	}
}

func TestWithoutReportsTheLastLeaderIsElected(t *testing.T) {
	const off = "ottla.unclean.recovery.enable=false"
	for name, member := range map[string]int{"on the controller": 0, "on one broker": 1} {
		t.Run(name, func(t *testing.T) {
			healingCase(t, ThreeBrokers(), func(r *clusterRun) error {
				if err := errors.Join(r.crashWithShortLastLeader(), r.Configure(r.Members[member], off)); err != nil {
					return err
				}
				r.Kill(r.Members[0])
				r.Restart(r.Members[0])
				r.startBrokers(1, 3)
				if r.settleAfterStart(2) == nil {
					return errors.New("no record was lost")
				}
				return r.wantLeader("as in Kafka", 3)
			})
		})
	}
}

func (r *clusterRun) settleAfterStart(ids ...int32) error {
	r.startBrokers(ids...)
	return r.settle()
}

func TestTheWaitForAMissingReplicaEnds(t *testing.T) {
	healingCase(t, ThreeBrokers("ottla.unclean.recovery.timeout.ms=15000"), func(r *clusterRun) error {
		if err := r.crashWithShortLastLeader(); err != nil {
			return err
		}
		r.startBrokers(3, 2)
		r.RunFor(13 * time.Second)
		before := r.wantLeader("before the timeout", image.NoLeader)
		r.RunFor(4 * time.Second)
		if active, raised := r.controllerConditions(condition.AwaitingReplicas); active != 0 || raised != 1 {
			return fmt.Errorf("the condition was raised %d times, and %d are active", raised, active)
		}
		return errors.Join(before, r.wantLeader("after the timeout", 2), r.settleAfterStart(1))
	})
}

func TestAnUncleanElectionTakesTheBestLiveLog(t *testing.T) {
	healingCase(t, ThreeBrokers(), func(r *clusterRun) error {
		if err := r.crashWithShortLastLeader(); err != nil {
			return err
		}
		r.startBrokers(3, 2)
		return errors.Join(r.elect(2, uncleanElection), r.wantLeader("on request", 2), r.settleAfterStart(1))
	})
}

// With unclean.leader.election.enable, the replicas outside the ISR are compared as soon as the leader
// is gone.
func TestAnAutomaticUncleanElectionTakesTheBestLiveLog(t *testing.T) {
	healingCase(t, ThreeBrokers("unclean.leader.election.enable=true", "min.insync.replicas=1"), func(r *clusterRun) error {
		replicas := r.decided(0).Replicas
		leader := r.Broker(replicas[0])
		for _, id := range replicas[1:] { // the last replica gets the most records
			r.Cut(leader.Name, r.Broker(id).Name)
			r.RunFor(8 * time.Second)
		}
		if isr := r.decided(0).ISR; len(isr) != 1 {
			return fmt.Errorf("the ISR is %v", isr)
		}
		r.Kill(leader)
		r.RunUntil(time.Minute, func() bool { return r.decided(0).Leader != leader.ID })
		r.RunFor(100 * time.Millisecond)
		return r.wantLeader("a moment after the fencing", replicas[2])
	})
}

func TestAnEmptyReplacementIsNotElected(t *testing.T) {
	healingCase(t, ThreeBrokers("ottla.unclean.recovery.timeout.ms=2000"), func(r *clusterRun) error {
		err := r.crashWithShortLastLeader()
		m := r.Broker(3)
		m.Machine = m.Machine.Restart()
		m.Machine.Do("replace the disks", func() {
			for _, dir := range m.Config.LogDirs {
				err = errors.Join(err, m.Machine.FS().RemoveAll(dir), m.Machine.FS().MkdirAll(dir, 0o755))
			}
			o := format.Options{Config: m.Config, ClusterID: ClusterID, Now: m.Machine.Now(), NoInitialControllers: true}
			_, formatErr := format.Format(m.Machine.FS(), m.Machine.Rand(), o)
			err = errors.Join(err, formatErr)
		})
		r.RunFor(time.Second)
		r.startBrokers(3)
		r.RunFor(5 * time.Second)
		err = errors.Join(err, r.wantLeader("after the timeout", image.NoLeader))
		r.startBrokers(2)
		r.RunFor(time.Second)
		return errors.Join(err, r.wantLeader("with a replica that has data", 2), r.settleAfterStart(1))
	})
}

// TestPowerCutSeeds checks that an acknowledged record survives if one intact copy does and all
// replicas return (invariant 11). All nodes stop at once. For each partition, one broker with all
// committed records is only killed or rebooted; every other node loses its power, and any unsynced data.
func TestPowerCutSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 4)
	for seed := first; seed < first+n; seed++ {
		l := Layout{Controllers: 1 + 2*(seed%2), Brokers: 3 + seed/2%2, Combined: seed%3 == 0, SliceChanges: seed % 5}
		r, err := newClusterRunOf(uint64(seed), envsim.Options{}, l)
		for round := 0; round < 2 && err == nil; round++ {
			err = r.cutAllPower()
		}
		if err == nil {
			err = r.settle()
		}
		if err != nil {
			r.Report(t.Output(), max(100, Number(t, "OTTLA_SIM_TRACE", 0)))
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func (r *clusterRun) cutAllPower() error {
	r.RunFor(r.Crashes.Between(time.Second, 4*time.Second))
	for range r.Crashes.IntN(3) { // let replicas fall behind, leave the ISR and diverge
		m := r.Broker(-1)
		for _, other := range r.Members {
			if other != m && r.Crashes.Chance(0.7) {
				r.Cut(m.Name, other.Name)
			}
		}
		r.RunFor(r.Crashes.Between(0, 5*time.Second))
	}
	intact := map[*Member]bool{}
	for p := range r.partitions {
		complete := r.completeReplicas(p)
		if len(complete) == 0 {
			return fmt.Errorf("no replica of partition %d has all committed records", p)
		}
		intact[complete[r.Crashes.IntN(len(complete))]] = true
	}
	for _, m := range r.Members {
		m.Running = false
		switch {
		case !intact[m]:
			m.Machine.Crash()
		case r.Crashes.Chance(0.25):
			m.Machine.Kill()
		default:
			m.Machine.Reboot()
		}
		r.After(r.Crashes.Between(0, 6*time.Second), "restart", func() { r.Restart(m) })
	}
	r.HealAll()
	hasLeaders := func() bool { return r.decided(0).Leader > 0 && r.decided(1).Leader > 0 }
	if !r.RunUntil(time.Minute, func() bool { return r.broken() != nil || r.AllRunning() && hasLeaders() }) {
		return fmt.Errorf("invariant 17: a minute after the power cut: %s", r.unsettled())
	}
	return r.broken()
}

// completeReplicas returns the brokers whose logs hold every record that any replica knows to be
// committed, or that was committed before an earlier power cut.
func (r *clusterRun) completeReplicas(partition int32) (complete []*Member) {
	var replicas []*Member
	committed, epoch := int64(0), int32(-1)
	for _, m := range r.Brokers() {
		if p, err := m.Node.Replicas().Partition(r.partitionName(partition)); err == nil {
			replicas = append(replicas, m)
			point := r.watch.Committed[PartitionKey{Topic: p.ID, Index: partition}]
			end := p.HighWatermark()
			if _, leaderEpoch := p.Leadership(); p.IsLeader() && leaderEpoch >= point.Epoch {
				end = max(end, point.End)
			}
			if end > committed {
				committed, epoch = end, p.Log().EpochAt(end-1)
			}
		}
	}
	for _, m := range replicas {
		p, _ := m.Node.Replicas().Partition(r.partitionName(partition))
		end := max(committed, r.watch.Committed[PartitionKey{Topic: p.ID, Index: partition}].End)
		if p.Log().EndOffset() >= end && p.Log().EpochAt(committed-1) == epoch {
			complete = append(complete, m)
		}
	}
	return complete
}

func (r *clusterRun) partitionName(partition int32) replica.TopicPartition {
	return replica.TopicPartition{Topic: r.topic, Partition: partition}
}

// A partition with one replica stays in the recovery state after a crash. That does not make its
// later elections unclean.
func TestCleanRestartOfTheOnlyReplicaIsNoUncleanElection(t *testing.T) {
	var trace strings.Builder
	c, err := NewClusterOf(1, envsim.Options{Trace: &trace}, Layout{Controllers: 1, Brokers: 1})
	if err != nil {
		t.Fatal(err)
	}
	r := &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}
	r.must(c.StartAll())
	r.must(c.CreateTopic(WorkloadTopic, 1, 1))
	m := r.Broker(1)
	r.awaitInSync()
	m.Machine.Reboot()
	r.Restart(m)
	r.RunFor(5 * time.Second)
	r.whileDown(m, func() {})
	r.awaitInSync()
	if n := strings.Count(trace.String(), "Elected leaders uncleanly"); n != 1 {
		t.Errorf("%d warnings of unclean elections, want one for the crash", n)
	}
}
