package ackgate

import "testing"

// leading returns a gate that leads in epoch 1 with a committed log of 10 records.
func leading() *Gate {
	g := new(Gate)
	g.Lead(1, 10, 10)
	return g
}

func expectPassage(t *testing.T, g *Gate, epoch int32, end int64, want Passage) {
	t.Helper()
	if got := g.Pass(epoch, end); got != want {
		t.Errorf("records of epoch %d up to %d get passage %d, want %d", epoch, end, got, want)
	}
}

func TestAReleaseWaitsForWhatWasAcknowledged(t *testing.T) {
	g := leading()
	expectPassage(t, g, 1, 15, MayAcknowledge)
	for _, step := range []struct {
		highWatermark           int64
		released, worthDraining bool
	}{{10, false, false}, {10, false, false}, {12, false, true}, {15, true, false}} {
		g.Commit(step.highWatermark)
		if released, worthDraining := g.Release(1); released != step.released || worthDraining != step.worthDraining {
			t.Errorf("Release returns %t and %t, want %+v", released, worthDraining, step)
		}
	}
	expectPassage(t, g, 1, 20, MustAwaitCommit)
	g.Withdraw(0)
	expectPassage(t, g, 1, 20, MustAwaitCommit)
	g.Withdraw(1)
	expectPassage(t, g, 1, 20, MayAcknowledge)
}

func TestANewLeaderAnswersForItsPredecessorsRecords(t *testing.T) {
	g := new(Gate)
	g.Lead(1, 10, 14)
	if released, _ := g.Release(1); released || g.Needed() != 14 {
		t.Errorf("with uncommitted records up to 14, released is %t and a successor needs %d", released, g.Needed())
	}
}

func TestOnlyAnUnbrokenLeadershipAcknowledges(t *testing.T) {
	g := leading()
	g.Lead(2, 10, 10)
	expectPassage(t, g, 1, 11, MayAcknowledge)
	g.Lead(4, 10, 10) // another broker may have led in epoch 3
	expectPassage(t, g, 2, 11, LostLeadership)
	g.Follow()
	expectPassage(t, g, 4, 11, LostLeadership)
}

func TestALateTimerDoesNotEndALaterDrain(t *testing.T) {
	g := leading()
	_, first := g.StartDrain()
	g.Lead(2, 10, 10)
	_, second := g.StartDrain()
	if g.ChangeDrain(first, Draining, DrainPaused) {
		t.Error("the first drain's timer has ended the second")
	}
	expectPassage(t, g, 2, 11, MustAwaitCommit)
	g.ChangeDrain(second, Draining, DrainPaused)
	if before, _ := g.StartDrain(); before != DrainPaused {
		t.Errorf("after a drain has timed out, the state is %d", before)
	}
	expectPassage(t, g, 2, 11, MayAcknowledge)
}

func TestLostRecordsAreCountedOnce(t *testing.T) {
	g := leading()
	g.SetRecovered(10)
	g.Pass(1, 15)
	if acknowledged, recovered := g.Truncated(8); acknowledged != 7 || recovered != 2 {
		t.Errorf("a truncation to 8 loses %d acknowledged and %d recovered offsets", acknowledged, recovered)
	}
	if acknowledged, recovered := g.Truncated(8); acknowledged+recovered != 0 || g.IsUnconfirmed(8) || !g.IsUnconfirmed(7) {
		t.Error("the gate still counts records above the truncation")
	}
}
