package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// stallDisk makes a broker see an append that hangs until the returned function is called.
func stallDisk(m *Member) (end func()) {
	meter := m.Node.Logs().Stalls.Meter(FirstDir)
	generation := meter.Begin()
	return func() { meter.End(generation) }
}

func (r *clusterRun) cutFromFollowers(leader *Member) {
	for _, m := range r.Brokers() {
		if m != leader {
			r.Cut(leader.Name, m.Name)
		}
	}
}

// hasNoWork reports whether a broker is in no ISR of the topic, and all partitions have leaders.
func (r *clusterRun) hasNoWork(m *Member) bool {
	for i := range r.partitions {
		if p := r.decided(i); p.Leader <= 0 || slices.Contains(p.ISR, m.ID) {
			return false
		}
	}
	return true
}

func (r *clusterRun) wantWritesWithin(limit time.Duration) error {
	for _, w := range r.writers {
		if w.MaxAckLatency > limit || w.InFlight > 0 && r.Now()-w.BatchCreatedAt > limit {
			return fmt.Errorf("%s waited for more than %s", w.Name, limit)
		}
	}
	return nil
}

func (r *clusterRun) wantNoDemotion() error {
	if _, raised := r.controllerConditions(condition.BrokerDemoted); raised > 0 {
		return errors.New("a broker was demoted")
	}
	return nil
}

func TestABrokerWithAHungDiskIsDemoted(t *testing.T) {
	healingCase(t, WithDefaultTimeouts(Layout{Controllers: 3, Brokers: 3, Combined: true}), func(r *clusterRun) error {
		sick := r.Broker(r.decided(0).Leader)
		endStall := stallDisk(sick)
		if !r.RunUntil(7*time.Second, func() bool { return r.hasNoWork(sick) }) {
			return fmt.Errorf("%s still has work: %s", sick.Name, r.unsettled())
		}
		// The simulated broker still fetches, so only the verdict keeps it out of the ISRs.
		if r.RunUntil(8*time.Second, func() bool { return !r.hasNoWork(sick) }) {
			return fmt.Errorf("%s has work again: %s", sick.Name, r.unsettled())
		}
		for _, m := range r.Brokers() {
			if refused := m.Node.Replicas().Traffic.FailedISRUpdates.Load(); refused > 12 {
				return fmt.Errorf("%s has proposed the demoted broker %d times", m.Name, refused)
			}
		}
		if n, _ := sick.Node.Conditions().Count(condition.BrokerDemoted); n == 0 {
			return fmt.Errorf("%s does not know that it is demoted", sick.Name)
		}
		if r.elect(r.decided(0).Leader, preferredElection) == nil {
			return errors.New("a preferred election chose the demoted broker")
		}
		endStall()
		if !r.RunUntil(25*time.Second, r.AllInSync) {
			return fmt.Errorf("%s has not rejoined the ISRs: %s", sick.Name, r.unsettled())
		}
		r.RunFor(2 * time.Second)
		for _, m := range r.Members {
			if n, _ := m.Node.Conditions().Count(condition.BrokerDemoted); n > 0 {
				return fmt.Errorf("%s still shows a demotion", m.Name)
			}
		}
		return errors.Join(r.wantWritesWithin(2*time.Second), r.elect(sick.ID, preferredElection), r.settle())
	})
}

// A follower with a hung disk stops fetching. Producers wait for its demotion, and not for
// replica.lag.time.max.ms.
func TestAFollowerWithAHungDiskIsDemoted(t *testing.T) {
	healingCase(t, WithDefaultTimeouts(ThreeBrokers()), func(r *clusterRun) error {
		sick := r.Broker(6 - r.decided(0).Leader - r.decided(1).Leader) // leads neither partition
		for _, w := range r.writers {
			w.Stop = true
		}
		r.RunFor(3 * time.Second) // the partitions become idle in the fetch sessions
		stallDisk(sick)
		r.cutFromFollowers(sick)
		r.RunFor(time.Second)
		for _, w := range r.writers {
			w.Stop = false
			w.Start()
		}
		r.RunFor(10 * time.Second)
		return r.wantWritesWithin(7 * time.Second)
	})
}

func TestALeaderThatFollowersCannotReachIsDemoted(t *testing.T) {
	for name, l := range map[string]Layout{
		"with default timeouts":    WithDefaultTimeouts(ThreeBrokers()),
		"after its ISR has shrunk": ThreeBrokers(),
	} {
		t.Run(name, func(t *testing.T) {
			healingCase(t, l, func(r *clusterRun) error {
				sick := r.Broker(r.decided(0).Leader)
				r.cutFromFollowers(sick)
				r.RunFor(14 * time.Second)
				err := r.wantWritesWithin(10 * time.Second)
				r.HealAll()
				return errors.Join(err, r.settle())
			})
		})
	}
}

func TestWithoutDemotionAnUnreachableLeaderStays(t *testing.T) {
	healingCase(t, ThreeBrokers("ottla.demotion.enable=false"), func(r *clusterRun) error {
		sick := r.Broker(r.decided(0).Leader)
		r.cutFromFollowers(sick)
		stallDisk(sick)
		r.RunFor(14 * time.Second)
		return r.wantLeader("as in Kafka", sick.ID)
	})
}

// With min.insync.replicas=1, a leader that is alone in its ISR has records that no other replica has.
func TestADemotedBrokerKeepsWhatOnlyItHas(t *testing.T) {
	healingCase(t, ThreeBrokers("min.insync.replicas=1"), func(r *clusterRun) error {
		sick := r.Broker(r.decided(0).Leader)
		r.cutFromFollowers(sick)
		r.RunFor(12 * time.Second)
		if r.wantNoDemotion() == nil || len(r.decided(0).ISR) != 1 {
			return fmt.Errorf("%s is not both demoted and alone in the ISR: %s", sick.Name, r.unsettled())
		}
		err := r.wantLeader("alone in the ISR", sick.ID)
		r.HealAll()
		return errors.Join(err, r.settle())
	})
}

func TestFaultsThatDemoteNobody(t *testing.T) {
	for name, fault := range map[string]func(r *clusterRun, leader *Member) error{
		"all disks stall": func(r *clusterRun, _ *Member) error {
			for _, m := range r.Brokers() {
				stallDisk(m)
				r.RunFor(time.Second)
			}
			return nil
		},
		"all disks are slow, and only one has work that waits for it": func(r *clusterRun, leader *Member) error {
			for range 30 {
				end := stallDisk(leader)
				for range 10 { // the simulator's own checkpoints take no time
					for _, m := range r.Brokers() {
						m.Node.Logs().Stalls.Meter(FirstDir).NoteCheckpoint(2 * time.Second)
					}
					r.RunFor(100 * time.Millisecond)
				}
				end()
			}
			return nil
		},
		"the leader loses power": func(_ *clusterRun, leader *Member) error {
			leader.Machine.Crash()
			return nil
		},
		"the leader is paused": func(r *clusterRun, leader *Member) error {
			leader.Machine.Freeze()
			r.RunFor(6 * time.Second)
			leader.Machine.Thaw()
			return nil
		},
		"one follower cannot reach the leader": func(r *clusterRun, leader *Member) error {
			r.Cut(leader.Name, r.Broker(r.decided(0).Replicas[1]).Name)
			return nil
		},
		"a rolling restart": func(r *clusterRun, _ *Member) (err error) {
			for _, m := range r.Brokers() {
				err = errors.Join(err, r.Shutdown(m))
				r.RunFor(2 * time.Second)
				r.startBrokers(m.ID)
				r.RunUntil(time.Minute, r.AllInSync)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			healingCase(t, WithDefaultTimeouts(ThreeBrokers()), func(r *clusterRun) error {
				err := fault(r, r.Broker(r.decided(0).Leader))
				r.RunFor(10 * time.Second)
				return errors.Join(err, r.wantNoDemotion())
			})
		})
	}
}

func TestAControllerThatNoBrokerReachesResigns(t *testing.T) {
	for _, enabled := range []bool{true, false} {
		l := Layout{Controllers: 3, Brokers: 3, Settings: []string{fmt.Sprint("ottla.demotion.enable=", enabled)}}
		healingCase(t, WithDefaultTimeouts(l), func(r *clusterRun) error {
			cutOff, began := r.ActiveController(), r.Now()
			for _, m := range r.Brokers() {
				r.Cut(cutOff.Name, m.Name)
				r.Cut(m.Name, cutOff.Name)
			}
			r.RunFor(5 * time.Second)
			if !enabled {
				r.RunFor(5 * time.Second)
				if n, _ := r.Broker(1).Node.Conditions().Count(condition.ControllerUnreachable); n == 0 && r.ActiveController() == cutOff {
					return nil
				}
				return errors.New("the cluster has reacted although demotion is off")
			}
			if err := r.CreateTopic("late", 1, 3); err != nil || r.Now()-began > 10*time.Second {
				return errors.Join(err, fmt.Errorf("creating a topic ended %s after the cut", r.Now()-began))
			}
			return errors.Join(r.wantWritesWithin(2*time.Second), r.settle())
		})
	}
}

func TestAPartitionIsHandedOver(t *testing.T) {
	healingCase(t, ThreeBrokers(), func(r *clusterRun) error {
		replicas := r.decided(0).Replicas
		topic := r.Members[0].Node.Image().Topics.ByName(r.topic).ID
		for i, id := range replicas { // the last replica has nobody to hand over to
			r.Broker(id).Node.Reporter().HandOver(topic, 0)
			r.RunFor(2 * time.Second)
			if err := r.wantLeader("after a hand-over", replicas[min(i+1, 2)]); err != nil || len(r.decided(0).ISR) != 3 {
				return errors.Join(err, fmt.Errorf("the ISR is %v", r.decided(0).ISR))
			}
		}
		if r.elect(1, preferredElection) == nil {
			return errors.New("a preferred election undid the hand-over")
		}
		r.Broker(replicas[0]).Node.Reporter().CancelHandOver(topic, 0)
		r.RunFor(2 * time.Second)
		return errors.Join(r.wantLeader("after the cancellation", replicas[0]), r.wantNoDemotion(), r.settle())
	})
}

// TestDemotionSeeds checks that a wrong verdict costs a leader change at most. The brokers report
// stalls although their disks work, so no ISR may fall below min.insync.replicas, and every partition
// must keep a leader. Every second seed also cuts leaders off from their followers, and then checks
// the other invariants only.
func TestDemotionSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 3)
	for seed := first; seed < first+n; seed++ {
		r, err := newClusterRunOf(uint64(seed), envsim.Options{}, Layout{Controllers: 1, Brokers: 5, SliceChanges: seed % 3})
		for step := 0; step < 5 && err == nil; step++ {
			err = r.sicken(seed%2 == 0)
		}
		if err == nil {
			r.HealAll()
			err = r.settle()
		}
		if err != nil {
			r.Report(t.Output(), max(100, Number(t, "OTTLA_SIM_TRACE", 0)))
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func (r *clusterRun) sicken(withCuts bool) (err error) {
	m := r.Broker(-1)
	if withCuts && r.Crashes.Chance(0.5) {
		r.HealAll()
		r.cutFromFollowers(m)
	} else {
		r.After(r.Crashes.Between(0, 15*time.Second), "end of the stall", stallDisk(m))
	}
	r.RunUntil(r.Crashes.Between(time.Second, 8*time.Second), func() bool {
		for i := range r.partitions {
			if p := r.decided(i); p.ReplicaState != nil && (p.Leader < 0 || !withCuts && len(p.ISR) < 2) {
				err = fmt.Errorf("a verdict has left partition %d as %v", i, p)
			}
		}
		return err != nil
	})
	return errors.Join(err, r.broken())
}

func TestABrokerSaysThatItReachesNoController(t *testing.T) {
	healingCase(t, ThreeBrokers(), func(r *clusterRun) error {
		conditions := r.Broker(1).Node.Conditions()
		r.Cut("b1", "c101")
		r.RunFor(7 * time.Second)
		r.HealAll()
		r.RunFor(5 * time.Second)
		if active, raised := conditions.Count(condition.ControllerUnreachable); active != 0 || raised != 1 {
			return fmt.Errorf("the condition was raised %d times, and %d are active", raised, active)
		}
		return nil
	})
}
