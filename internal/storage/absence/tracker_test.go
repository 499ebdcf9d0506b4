package absence

import (
	"testing"
	"time"
)

func TestHoldLastsWhileTheReplicaMakesProgress(t *testing.T) {
	var tracker Tracker
	expect := func(now time.Duration, want int64) {
		t.Helper()
		if got := tracker.HoldFrom(now); got != want {
			t.Errorf("HoldFrom(%d) = %d, want %d", now, got, want)
		}
	}
	expect(0, NoHold)
	tracker.SetAbsent([]int32{2}, 100, 10, nil)
	expect(109, 0)
	tracker.SetAbsent([]int32{2}, 109, 10, nil) // another change of the partition does not renew the hold
	expect(110, NoHold)
	tracker.OnFetch(2, 7, false, 200)
	tracker.OnFetch(2, 7, false, 205) // stuck at one offset
	expect(209, 7)
	expect(210, NoHold)
	tracker.OnFetch(2, 8, false, 300)
	tracker.SetAbsent(nil, 301, 10, nil)
	expect(301, NoHold)
}

func TestOnlyAContinuousCopyMayContinueBelowARemoval(t *testing.T) {
	var tracker Tracker
	expect := func(offset int64, want bool) {
		t.Helper()
		if got := tracker.MayContinue(2, offset, 100); got != want {
			t.Errorf("MayContinue at offset %d = %t, want %t", offset, got, want)
		}
	}
	expect(99, false)
	expect(100, true)
	tracker.OnFetch(2, 0, true, 0)
	expect(10, true)
	tracker.BeginRemoval(50)
	expect(49, false)
	expect(50, true)
	tracker.OnFetch(2, 0, true, 0) // may still read the segment from before the removal
	tracker.EndRemoval()
	expect(10, false)
	tracker.OnFetch(2, 0, true, 0)
	expect(10, true)
	tracker.ForgetCopies()
	expect(10, false)
}

func TestAFollowerThatGetsPastADoubtIsAContinuousCopy(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*Tracker)
		offset    int64
		want      bool
	}{
		"it has appended":     {func(*Tracker) {}, 11, true},
		"it has not appended": {func(*Tracker) {}, 10, false},
		"it has restarted":    {func(t *Tracker) { t.ForgetCopy(2) }, 11, false},
		"a later removal":     {func(t *Tracker) { t.BeginRemoval(50); t.EndRemoval() }, 11, false},
	} {
		var tracker Tracker
		tracker.MayContinue(2, 10, 100)
		c.meanwhile(&tracker)
		tracker.OnFetch(2, c.offset, false, 0)
		if got := tracker.MayContinue(2, c.offset, 100); got != c.want {
			t.Errorf("%s: MayContinue = %t, want %t", name, got, c.want)
		}
	}
}
