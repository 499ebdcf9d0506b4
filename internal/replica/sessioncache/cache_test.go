package sessioncache

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

type session struct {
	Entry
	isClosed bool
}

func (s *session) Close() { s.isClosed = true }

// add returns nil if the cache refuses the session.
func add(c *Cache[*session], isFollower bool, partitions int) *session {
	return c.Get(c.Add(new(session), Need{IsFollower: isFollower, Partitions: partitions}, func() int { return partitions }))
}

func TestWhichSessionIsEvicted(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	n := w.NewNode("n")
	c := New[*session](n, Limits{Sessions: 2, Partitions: 100, EvictionAge: time.Minute})
	small, large := add(c, false, 1), add(c, false, 5)
	if add(c, false, 9) != nil {
		t.Error("a consumer has evicted a new session")
	}
	follower := add(c, true, 1)
	if follower == nil || !small.isClosed || large.isClosed {
		t.Fatal("a follower has not taken the place of the smallest consumer")
	}
	w.RunFor(61 * time.Second)
	large.Use(n.Monotonic())
	if add(c, false, 1) == nil || !follower.isClosed {
		t.Error("an unused session has kept its place")
	}
	if add(c, false, 4) != nil || add(c, false, 101) != nil || large.isClosed || add(c, false, 6) == nil || !large.isClosed {
		t.Error("an old session in use is not evicted by exactly those that are larger and fit")
	}
	if w.RunFor(3 * time.Minute); c.Len() != 0 {
		t.Errorf("%d abandoned sessions are left", c.Len())
	}
}

func TestOnlyAGrowingSessionFailsAtTheLimit(t *testing.T) {
	c := New[*session](sim.NewWorld(1, sim.Options{}).NewNode("n"), Limits{Sessions: 2, Partitions: 10})
	growing, other := add(c, false, 4), add(c, false, 4)
	if !c.Resize(growing, 6, 0) || c.Resize(growing, 7, 0) || !c.Resize(other, 4, 0) {
		t.Error("the limit of 10 partitions does not end exactly the session that exceeds it")
	}
}
