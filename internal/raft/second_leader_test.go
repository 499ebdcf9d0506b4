package raft

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// Two nodes have each founded a quorum with the same cluster id, so both lead epoch 1. An observer that has
// followed one must not continue the other's log.
func TestAFollowerIgnoresASecondLeaderOfItsEpoch(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{TraceLength: 50_000})
	c := &cluster{world: w, kraft: 1, onDisk: true, fail: t.Fatalf}
	c.add(2, 1)
	for i, voter := range c.voterSet(2).All() {
		p := c.peers[i]
		if err := p.node.FS().RemoveAll(p.cfg.LogDir()); err != nil {
			t.Fatal(err)
		}
		c.format(p, voterset.New(voter))
		p.cfg.Bootstrap = p.cfg.Bootstrap[i : i+1]
	}
	for _, p := range c.peers {
		p.start()
	}
	run := func(d time.Duration) { w.RunUntil(d, func() bool { return false }) }
	run(10 * time.Second)
	observer := c.peers[2]
	followed := observer.q.election.LeaderID
	first, second := c.peers[followed-1], c.peers[2-followed]
	if !second.leads() || second.q.election.Epoch != observer.q.election.Epoch {
		t.Fatalf("the other founder does not lead the observer's epoch: %+v", second.q.election)
	}
	end := observer.q.raftLog.EndOffset()

	first.kill()
	second.node.Do("append", func() {
		if _, err := second.q.PrepareAppend(second.q.election.Epoch, noOps(5)); err != nil {
			t.Error(err)
		}
		second.q.SchedulePreparedAppend()
	})
	run(20 * time.Second)

	if second.q.raftLog.EndOffset() <= end {
		t.Fatal("the second leader has no further records")
	}
	if got := observer.q.raftLog.EndOffset(); got != end || observer.fault != nil {
		t.Errorf("the observer's log went from offset %d to %d; its fault: %v", end, got, observer.fault)
	}
	if n := strings.Count(strings.Join(w.LastEvents(50_000), "\n"), "Ignoring the records of a second leader"); n != 1 {
		t.Errorf("the observer logged its reason %d times, want once", n)
	}
}
