package raft

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/recovery"
)

// recover stops all nodes, loses a majority of the voters and recovers the quorum on one survivor.
// It then brings the lost voters back one by one. If no majority could be lost, it only restarts
// the machines and returns false.
func (s *simulation) recover() bool {
	w := s.world
	w.SetNetworkFaults(sim.NetworkFaults{})
	s.faults.stale = 0
	w.HealAll()
	survivors := make([]*recovery.Survivor, len(s.peers))
	for i, p := range s.peers {
		if w.Crashes.Chance(0.5) {
			p.crash()
		}
		p.node, p.q, p.fault = p.node.Restart(), nil, nil
		p.node.Disk().SetFaults(withoutErrors(p.node.Disk().Faults()))
		survivors[i] = s.survivor(p)
	}
	order := make([]int, len(s.peers))
	for i := range order {
		at := w.Workload.IntN(i + 1)
		order[i], order[at] = order[at], i
	}
	for n := 1 + w.Workload.IntN(len(s.peers)); n > 0; n-- { // not a majority
		if plan, living := s.plan(survivors, order[:n]); plan != nil {
			s.runRecovery(plan, living)
			return true
		}
	}
	w.Count("no majority to lose")
	for _, p := range s.peers {
		p.start()
	}
	return false
}

// plan plans the recovery on the first controller among the survivors. It returns nil if they are a
// majority or include no controller.
func (s *simulation) plan(survivors []*recovery.Survivor, order []int) (*recovery.Plan, []*peer) {
	first := slices.IndexFunc(order, func(i int) bool { return s.peers[i].cfg.Voter })
	if first < 0 {
		return nil, nil
	}
	var others []*recovery.Survivor
	living := []*peer{s.peers[order[first]]}
	for at, i := range order {
		if at != first {
			others, living = append(others, survivors[i]), append(living, s.peers[i])
		}
	}
	plan, err := recovery.NewPlan(survivors[order[first]], others, living[0].cfg.Listeners)
	if majority := new(recovery.MajorityError); err != nil && !errors.As(err, &majority) &&
		!strings.Contains(err.Error(), "holds a metadata record") {
		s.fail("plan of a recovery: %v", err)
	}
	return plan, living
}

// runRecovery recovers the quorum on the first survivor.
func (s *simulation) runRecovery(plan *recovery.Plan, living []*peer) {
	p := living[0]
	s.world.Count("quorum recovered")
	if plan.LogSource != plan.Node {
		s.world.Count("log of another node taken over")
	}
	cfg := p.cfg
	s.tune(&cfg)
	if err := plan.Run(p.node, cfg.SegmentOptions(), "/backup"); err != nil {
		s.fail("%s: recover: %v", p.name, err)
	}
	log, err := raftlog.OpenSegments(p.node, cfg.LogDir(), cfg.SegmentOptions())
	if err != nil {
		s.fail("%s: open what was recovered: %v", p.name, err)
	}
	s.check.recovered(s.check.watch(p, log).(*watchedLog), living)
	if err := log.Close(); err != nil {
		s.fail("%s: close what was recovered: %v", p.name, err)
	}
	kept := s.check.end()
	s.l.entries = s.l.entries[:min(int64(len(s.l.entries)), kept)]
	s.living, s.moved, s.wiped = living, nil, nil
	for _, o := range living {
		o.start()
	}
	s.settle()
	if l := s.leader(); l != p {
		s.stuck(p.name + " was to go on, and does not lead")
	}
	epoch := p.q.election.Epoch
	for _, o := range s.peers {
		if !slices.Contains(living, o) {
			s.comeBack(o, kept)
			if s.leader() != p || p.q.election.Epoch != epoch {
				s.stuck(fmt.Sprintf("%s led epoch %d until %s, which had been lost, came back", p.name, epoch, o.name))
			}
		}
	}
}

// comeBack starts a lost voter. kept is the end of the committed records that survived. The voter
// must follow, or stop because it knows of committed records beyond kept.
func (s *simulation) comeBack(o *peer, kept int64) {
	left := s.survivor(o)
	if left.Voters.IsOnlyVoter(o.cfg.key()) {
		return // a sole voter would lead a second quorum, so it must be formatted
	}
	s.world.Count("lost voter comes back")
	o.start()
	follows := func() bool {
		r := s.readers[o.id]
		return o.q != nil && r != nil && r.p == o && r.next == int64(len(s.l.entries)) && o.q.LogEndOffset() == r.next
	}
	s.mayStop = o
	if s.run(30*time.Second, func() bool { return follows() || o.fault != nil }); o.fault == nil && follows() {
		s.living = append(s.living, o)
		return
	}
	if left.Snapshot.EndOffset <= kept {
		s.stuck(fmt.Sprintf("%s, which had been lost, does not follow; fault %v", o.name, o.fault))
	}
	s.world.Count("lost voter knows better")
	o.crash()
}
