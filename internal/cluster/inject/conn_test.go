package inject

import (
	"testing"
	"testing/synctest"
	"time"
)

// A timer of duration 0 can crash the race detector in a bubble. On a closed connection, a select on one
// would also return false half of the time.
func TestRulesWithoutADelayDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closed := make(chan struct{})
		close(closed)
		c := &conn{closed: closed}
		for range 100 {
			if !c.delay(matches{{ErrorCode: 1}, {LoseResponse: true}}, 0) {
				t.Fatal("delay waited, although no rule has a delay")
			}
		}
	})
}

func TestLongestDelayCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		rules := matches{{Delay: 2 * time.Second}, {}, {Delay: 3 * time.Second}, {Delay: time.Second}}
		if !new(conn).delay(rules, time.Second) || time.Since(began) != 3*time.Second {
			t.Errorf("delay returned after %v, want true after 3s", time.Since(began))
		}
	})
}
