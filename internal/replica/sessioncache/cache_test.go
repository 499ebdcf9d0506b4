package sessioncache

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

type session struct {
	Entry
	isClosed bool
	visits   int
}

func (s *session) entry() *Entry {
	s.visits++
	return s.Entry.entry()
}

func (s *session) Close() { s.isClosed = true }

type fetcher struct{}

func (fetcher) Client() budget.Client { return budget.Client{} }

// add returns nil if the cache refuses the session.
func add(c *Cache[*session], isFollower bool, partitions int) *session {
	return c.Get(c.Add(new(session), Need{IsFollower: isFollower, Partitions: partitions, From: fetcher{}}, func() int { return partitions }))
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

func TestAFullCacheDoesNotVisitItsSessions(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	n := w.NewNode("n")
	c := New[*session](n, Limits{Sessions: 100, Partitions: 1000, EvictionAge: time.Minute})
	var all []*session
	for range 100 {
		all = append(all, add(c, false, 2))
	}
	w.RunFor(90 * time.Second)
	for _, s := range all {
		s.Use(n.Monotonic())
		s.visits = 0
	}
	if add(c, false, 2) != nil || !c.Resize(all[0], 3, 0) {
		t.Fatal("a session in use was evicted by its equal, or cannot grow")
	}
	if i := slices.IndexFunc(all[1:], func(s *session) bool { return s.visits > 0 }); i >= 0 {
		t.Errorf("session %d was visited", 1+i)
	}
}

// victimAmong applies the rules of evictionCandidate to a list.
func victimAmong(all []*session, isFollower bool, partitions int32, oldBefore time.Duration) *session {
	unused := slices.MinFunc(all, func(a, b *session) int {
		return cmp.Or(cmp.Compare(a.LastUsed(), b.LastUsed()), cmp.Compare(a.id, b.id))
	})
	if unused.LastUsed() < oldBefore {
		return unused
	}
	evictable := slices.DeleteFunc(slices.Clone(all), func(s *session) bool {
		isEvictable := s.created < oldBefore || (isFollower && !s.isFollower)
		return !isEvictable || s.worthRank().value >= worth(isFollower, partitions)
	})
	if len(evictable) == 0 {
		return nil
	}
	return slices.MinFunc(evictable, func(a, b *session) int {
		return cmp.Or(cmp.Compare(a.worthRank().value, b.worthRank().value), cmp.Compare(a.id, b.id))
	})
}

func TestRankingsAgreeWithAWalk(t *testing.T) {
	const slots, age = 8, time.Minute
	w, random := sim.NewWorld(1, sim.Options{}), rand.New(rand.NewPCG(1, 2))
	n := w.NewNode("n")
	c := New[*session](n, Limits{Sessions: slots, Partitions: 1000, EvictionAge: age})
	var all []*session
	for step := range 5000 {
		w.RunFor(time.Duration(random.Int64N(int64(5 * time.Second))))
		all = slices.DeleteFunc(all, func(s *session) bool { return s.isClosed })
		partitions := 1 + random.IntN(5)
		if len(all) > 0 && random.IntN(4) > 0 {
			s := all[random.IntN(len(all))]
			s.Use(n.Monotonic())
			c.Resize(s, partitions, 0)
			continue
		}
		isFollower, isFull := random.IntN(6) == 0, len(all) == slots
		var victim *session
		if isFull {
			victim = victimAmong(all, isFollower, int32(partitions), n.Monotonic()-age)
		}
		s := add(c, isFollower, partitions)
		if (s == nil) != (isFull && victim == nil) || (victim != nil && !victim.isClosed) {
			t.Fatalf("step %d: the cache took %+v, and should have evicted %+v", step, s, victim)
		}
		if s != nil {
			all = append(all, s)
		}
	}
	w.RunFor(4 * age)
	if c.partitions != 0 || c.Evictions.Load() < 100 {
		t.Errorf("%d partitions are left after %d evictions", c.partitions, c.Evictions.Load())
	}
}

func TestARefusedSessionEvictsNobody(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	n := w.NewNode("n")
	c := New[*session](n, Limits{Sessions: 10, Partitions: 10, EvictionAge: time.Minute})
	consumer, follower := add(c, false, 2), add(c, true, 6)
	w.RunFor(61 * time.Second)
	consumer.Use(n.Monotonic())
	follower.Use(n.Monotonic())
	for _, isFollower := range []bool{false, true} { // each may evict the consumer, which frees too little
		if add(c, isFollower, 5) != nil {
			t.Fatal("11 partitions fit into 10")
		}
		if consumer.isClosed || c.Get(consumer.id) != consumer || c.partitions != 8 || c.Evictions.Load() != 0 {
			t.Fatalf("after a refusal, the cache has %d partitions and %d evictions", c.partitions, c.Evictions.Load())
		}
	}
	if add(c, false, 4) == nil || !consumer.isClosed || c.Evictions.Load() != 1 {
		t.Error("a session that fits in the consumer's place has not evicted it")
	}
}

func TestARefusalVisitsFewSessions(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	n := w.NewNode("n")
	memory := budget.NewBudget(n, "fetch sessions", "a.setting", 1000)
	c := New[*session](n, Limits{Sessions: 100, Partitions: 1000, Memory: memory, EvictionAge: time.Minute})
	var all []*session
	for range 100 {
		all = append(all, add(c, false, 1))
	}
	w.RunFor(61 * time.Second)
	memory.Add(2000) // no eviction can free this
	for _, s := range all {
		s.visits = 0
	}
	refused := add(c, false, 2) == nil
	visited := slices.DeleteFunc(all, func(s *session) bool { return s.visits == 0 })
	if !refused || c.Len() != 100 || len(visited) > 3 {
		t.Errorf("refused: %t, with %d sessions left and %d visited", refused, c.Len(), len(visited))
	}
}
