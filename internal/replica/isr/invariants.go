package isr

import (
	"fmt"
	"slices"
)

// checkInvariants runs after each change of the state, the list of followers or the pending change.
func (t *Tracker) checkInvariants() {
	s := &t.state
	for _, id := range s.Replicas {
		t.require((id == s.Leader) == (t.Follower(id) == nil), "each replica is either the leader or a follower")
	}
	for i := range t.followers {
		t.require(slices.Contains(s.Replicas, t.followers[i].ID), "each follower is a replica")
	}
	if t.pending != nil {
		t.checkChange(t.pending)
	}
}

func (t *Tracker) checkChange(c *Change) {
	s := &t.state
	added := without(c.ISR, s.ISR)
	removed := without(s.ISR, c.ISR)
	t.require(c.LeaderEpoch == s.LeaderEpoch && c.PartitionEpoch == s.PartitionEpoch, "the pending change is of the current epochs")
	t.require(!slices.Contains(removed, s.Leader), "the leader stays in the ISR")
	if len(removed) > 0 {
		t.require(len(added) == 0, "no change both adds and removes, so the larger ISR is the maximal one")
	} else {
		t.require(len(added) == 1 && t.Follower(added[0]) != nil, "an expansion adds one follower")
	}
}

// checkCommit runs before the high watermark advances to offset.
func (t *Tracker) checkCommit(offset int64) {
	for _, id := range t.MaximalISR() {
		f := t.Follower(id)
		t.require(f == nil || f.LogEnd >= offset, "the maximal ISR has confirmed each record that is committed")
	}
}

// require stops the node, which loses nothing, whereas a leader that went on could.
func (t *Tracker) require(holds bool, invariant string) {
	if !holds {
		panic(fmt.Sprintf("isr: broken invariant: %s; state %+v, pending %+v", invariant, t.state, t.pending))
	}
}
