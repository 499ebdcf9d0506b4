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
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// handoverCase runs a script on a cluster with default timeouts while its writers are busy. Afterwards
// every replica must have every acknowledged record, whatever its acks.
func handoverCase(t *testing.T, plan composedPlan, script func(r *composedRun, l *partitionLedger, leader *Member) error) {
	t.Helper()
	plan.layout = WithDefaultTimeouts(Layout{Controllers: 1, Brokers: 4})
	plan.partitions, plan.segmentBytes, plan.pause = 1, 1<<20, 40*time.Millisecond
	r, err := newComposedRun(1, Number(t, "OTTLA_SIM_TRACE", 0), func(uint64, *envsim.Rand) composedPlan { return plan })
	defer r.close()
	if err == nil {
		r.startRound()
		r.RunFor(2 * time.Second)
		r.mayLookSick = true
		err = script(r, r.ledgers[0], r.Broker(r.state(r.ledgers[0]).Leader))
	}
	if err == nil {
		r.HealAll()
		err = r.endRound()
	}
	if err == nil && r.forcedChange {
		err = errors.New("a broker was fenced, which excuses the loss of acks=1 records")
	}
	if err != nil {
		r.Report(t.Output(), Number(t, "OTTLA_SIM_TRACE", 20))
		t.Fatal(err)
	}
}

func (r *composedRun) cutFromBrokers(m *Member) {
	for _, other := range r.Brokers() {
		if other != m {
			r.Cut(m.Name, other.Name)
		}
	}
}

func (r *composedRun) controllerCondition(kind condition.Kind) (detail string) {
	for _, c := range r.ActiveController().Node.Conditions().All() {
		if c.Kind == kind {
			return c.Detail
		}
	}
	return ""
}

func (r *composedRun) awaitNewLeader(l *partitionLedger, old *Member, limit time.Duration) error {
	if !r.RunUntil(limit, func() bool { return r.state(l).Leader != old.ID }) {
		return fmt.Errorf("%s still leads after %s", old.Name, limit)
	}
	return nil
}

// One response takes longer than both the silence that demotes a leader and the fetcher's timeout.
func TestASlowLinkIsNotSilence(t *testing.T) {
	plan := composedPlan{replicas: 3, minISR: 2, link: envsim.Shape{BytesPerSecond: 20_000}}
	handoverCase(t, plan, func(r *composedRun, l *partitionLedger, _ *Member) error {
		r.mayLookSick = false
		r.burst(l, 90, 10_000)
		r.RunFor(time.Minute)
		return nil
	})
}

func TestAnUnreachableLeaderKeepsWhatOnlyItHasAcknowledged(t *testing.T) {
	handoverCase(t, composedPlan{replicas: 3, minISR: 2, acks: []int16{1}}, func(r *composedRun, l *partitionLedger, leader *Member) error {
		r.cutFromBrokers(leader)
		r.RunFor(14 * time.Second)
		before := len(l.records)
		if r.RunFor(time.Second); len(l.records) < before+20 || r.Counted("refused write") > 0 || r.state(l).Leader != leader.ID {
			return fmt.Errorf("the leader is %d, and %d records were written in a second", r.state(l).Leader, len(l.records)-before)
		}
		if detail := r.controllerCondition(condition.HandoverBlocked); !strings.Contains(detail, "acks=1") {
			return fmt.Errorf("the condition says %q", detail)
		}
		return nil
	})
}

// The first leader has acknowledged records that reach only one follower. That one takes over at a
// shutdown, and must not hand over to the other before it has passed them on.
func TestInheritedRecordsBlockAHandover(t *testing.T) {
	handoverCase(t, composedPlan{replicas: 3, minISR: 1}, func(r *composedRun, l *partitionLedger, first *Member) error {
		second, third := r.Broker(r.state(l).Replicas[1]), r.Broker(r.state(l).Replicas[2])
		r.Cut(first.Name, third.Name)
		r.Cut(second.Name, third.Name)
		r.burst(l, 10, 10)
		r.RunFor(time.Second)
		r.downFor = time.Minute
		r.shutDown(first, l)
		if err := r.awaitNewLeader(l, first, 5*time.Second); err != nil {
			return err
		}
		second.Node.Reporter().HandOver(r.newest().Topics.ByName(l.topic).ID, 0)
		if r.awaitNewLeader(l, second, 6*time.Second) == nil {
			return errors.New("the handover went to a replica that is behind")
		}
		r.HealAll()
		err := r.awaitNewLeader(l, second, 30*time.Second) // a connection attempt into the cut must time out first
		r.restartAt[first], r.faultsEndAt = 0, 0
		r.RunFor(5 * time.Second)
		r.forcedChange = false
		return err
	})
}

func TestAHandoverUnderLoadLosesNothing(t *testing.T) {
	for name, fault := range map[string]func(*composedRun, *partitionLedger, *Member){
		"a hung disk": func(r *composedRun, _ *partitionLedger, m *Member) { r.After(10*time.Second, "end", stallDisk(m)) },
		"a damaged replica": func(r *composedRun, l *partitionLedger, m *Member) {
			m.Node.Reporter().HandOver(r.newest().Topics.ByName(l.topic).ID, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			// With this delay, some acknowledged record is always on its way to the followers.
			plan := composedPlan{replicas: 2, minISR: 1, acks: []int16{1, 1}, link: envsim.Shape{Delay: 80 * time.Millisecond}}
			handoverCase(t, plan, func(r *composedRun, l *partitionLedger, leader *Member) error {
				fault(r, l, leader)
				return r.awaitNewLeader(l, leader, 9*time.Second)
			})
		})
	}
}

// The successor is gone by the time that the release arrives. The leader must not hold back acks=1
// responses from then on.
func TestAReleaseWithoutAHandoverEnds(t *testing.T) {
	for name, restartController := range map[string]bool{"by a new leader epoch": false, "by a new controller": true} {
		t.Run(name, func(t *testing.T) {
			handoverCase(t, composedPlan{replicas: 2, minISR: 1}, func(r *composedRun, l *partitionLedger, leader *Member) error {
				topic, follower := r.newest().Topics.ByName(l.topic).ID, r.Broker(r.state(l).Replicas[1])
				leader.Node.Reporter().HandOver(topic, 0)
				r.RunFor(600 * time.Millisecond)
				controller := r.Members[0]
				r.Stall(controller.Name, leader.Name, 1, time.Second) // delays the response that asks for the release
				r.RunFor(500 * time.Millisecond)
				follower.Node.Reporter().HandOver(topic, 0)
				if restartController {
					r.Cut(leader.Name, controller.Name)
					r.RunFor(700 * time.Millisecond)
					r.Kill(controller)
					r.Restart(controller)
					r.HealAll()
					r.RunFor(3 * time.Second)
				}
				r.RunFor(2 * time.Second)
				r.Cut(leader.Name, follower.Name)
				r.burst(l, 3, 10)
				r.RunFor(100 * time.Millisecond)
				leader.Node.Reporter().CancelHandOver(topic, 0)
				if p := r.state(l); p.Leader != leader.ID || (p.LeaderEpoch == 0) != restartController || len(l.records) < 3 {
					return fmt.Errorf("%d of 3 records were sent to %v", len(l.records), p)
				}
				return nil
			})
		})
	}
}

// The added replicas must not raise the minimum of a partition that has fewer than min.insync.replicas.
func TestMovingASingleReplicaFailsNoWrite(t *testing.T) {
	for name, c := range map[string]struct{ replicas, minISR, kept, added int }{
		"move one replica":   {1, 2, 0, 1},
		"raise one to three": {1, 3, 1, 2},
		"move one to two":    {1, 2, 0, 2},
		"move two replicas":  {2, 3, 0, 2},
		"min ISR 1":          {1, 1, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			plan := composedPlan{
				replicas: c.replicas, minISR: c.minISR, acks: []int16{1, -1},
				link: envsim.Shape{BytesPerSecond: 100_000, Delay: 20 * time.Millisecond},
			}
			handoverCase(t, plan, func(r *composedRun, l *partitionLedger, leader *Member) error {
				r.burst(l, 30, 10_000)
				r.RunFor(4 * time.Second)
				old := r.state(l).Replicas
				others := slices.DeleteFunc([]int32{1, 2, 3, 4}, func(id int32) bool { return slices.Contains(old, id) })
				target := slices.Concat(old[:c.kept], others[:c.added])
				refusedBefore := r.Counted("refused write")
				r.reassign(l, target)
				if r.RunFor(2 * time.Second); !r.state(l).IsReassigning() || r.Counted("refused write") > refusedBefore {
					return fmt.Errorf("writes were refused during the copy: %v", r.state(l))
				}
				if r.RunFor(10 * time.Second); !slices.Equal(r.state(l).Replicas, target) {
					return fmt.Errorf("the reassignment has not completed: %v", r.state(l))
				}
				return nil
			})
		})
	}
}

// Below min.insync.replicas the high watermark stands still, so reaching it says nothing.
func TestAReassignmentBelowTheMinimumLosesNothing(t *testing.T) {
	plan := composedPlan{replicas: 2, minISR: 2, acks: []int16{1}, link: envsim.Shape{BytesPerSecond: 100_000}}
	handoverCase(t, plan, func(r *composedRun, l *partitionLedger, leader *Member) error {
		old := r.state(l).Replicas
		r.Cut(leader.Name, r.Broker(old[1]).Name)
		r.RunFor(46 * time.Second)
		r.reassign(l, slices.DeleteFunc([]int32{1, 2, 3, 4}, func(id int32) bool { return slices.Contains(old, id) }))
		return r.awaitNewLeader(l, leader, 30*time.Second)
	})
}

// A member of the ELR can be elected, so a deletion that it has missed is not acknowledged.
func TestADeletionWaitsForTheELR(t *testing.T) {
	handoverCase(t, composedPlan{replicas: 2, minISR: 2}, func(r *composedRun, l *partitionLedger, leader *Member) error {
		r.burst(l, 10, 10)
		r.RunFor(time.Second)
		follower := r.Broker(r.state(l).Replicas[1])
		follower.Machine.Freeze()
		r.RunFor(12 * time.Second)
		r.deleteRecords(l, leader, 5)
		r.RunFor(4 * time.Second)
		follower.Machine.Thaw()
		whileAway := l.deletedTo
		r.RunFor(5 * time.Second)
		r.deleteRecords(l, leader, 5)
		if r.RunFor(2 * time.Second); whileAway != 0 || l.deletedTo != 5 {
			return fmt.Errorf("acknowledged up to %d without the follower, and up to %d with it", whileAway, l.deletedTo)
		}
		r.forcedChange = false
		return nil
	})
}
