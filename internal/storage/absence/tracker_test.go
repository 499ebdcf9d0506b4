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
