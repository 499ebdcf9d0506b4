package sessioncache

import (
	"cmp"
	"time"

	"github.com/ottla-io/ottla/internal/structures/tree"
)

// rank places a session in a ranking. The id breaks ties.
type rank struct {
	value int64
	id    int32
}

// ranking holds sessions in ascending order.
type ranking = tree.Map[rank, *Entry]

func newRanking() *ranking {
	return tree.New[rank, *Entry](func(a, b rank) int { return cmp.Or(cmp.Compare(a.value, b.value), cmp.Compare(a.id, b.id)) })
}

func first(r *ranking) (lowest *Entry) {
	r.All(func(_ rank, e *Entry) bool {
		lowest = e
		return false
	})
	return lowest
}

// rankings find the session to evict without a walk over all sessions. A full cache is asked for one
// with every fetch of every consumer that has no session. Cache.mu guards them.
type rankings struct {
	byUse   *ranking // all sessions, by Entry.rankedUse
	byWorth *ranking // all sessions
	young   *ranking // by their creation, until they are found to be older than EvictionAge
	aged    *ranking // the others, by their worth
}

func newRankings() rankings { return rankings{newRanking(), newRanking(), newRanking(), newRanking()} }

// worth orders sessions for eviction. A follower's session is worth more than a consumer's. Between two
// of the same kind, the one with more partitions is worth more.
func worth(isFollower bool, partitions int32) int64 {
	if isFollower {
		return 1<<32 + int64(partitions)
	}
	return int64(partitions)
}

func (e *Entry) worthRank() rank    { return rank{worth(e.isFollower, e.partitions.Load()), e.id} }
func (e *Entry) useRank() rank      { return rank{int64(e.rankedUse), e.id} }
func (e *Entry) creationRank() rank { return rank{int64(e.created), e.id} }

func (r rankings) add(e *Entry) {
	e.rankedUse = e.LastUsed()
	tree.Set(r.byUse, e.useRank(), e)
	tree.Set(r.byWorth, e.worthRank(), e)
	tree.Set(r.young, e.creationRank(), e)
}

func (r rankings) remove(e *Entry) {
	tree.Delete(r.byUse, e.useRank())
	tree.Delete(r.byWorth, e.worthRank())
	tree.Delete(r.young, e.creationRank())
	tree.Delete(r.aged, e.worthRank())
}

// unusedSince returns the least recently used session if its last use was before a time, or else nil.
// A request does not update byUse, which would need the cache's lock. A session moves only here, when it
// looks unused.
func (r rankings) unusedSince(t time.Duration) *Entry {
	for e := first(r.byUse); e != nil && e.rankedUse < t; e = first(r.byUse) {
		if e.rankedUse == e.LastUsed() {
			return e
		}
		tree.Delete(r.byUse, e.useRank())
		e.rankedUse = e.LastUsed()
		tree.Set(r.byUse, e.useRank(), e)
	}
	return nil
}

// leastWorthCreatedBefore returns nil if no session is that old.
func (r rankings) leastWorthCreatedBefore(t time.Duration) *Entry {
	for e := first(r.young); e != nil && e.created < t; e = first(r.young) {
		tree.Delete(r.young, e.creationRank())
		tree.Set(r.aged, e.worthRank(), e)
	}
	return first(r.aged)
}

// evictionCandidate returns the session that a new session may evict, or nil. The first choice is the
// least recently used session, if it has been unused for EvictionAge. The second choice is the evictable
// session of the least worth, if the new session is worth more.
//
// A session is evictable once it was created more than EvictionAge ago. If the new session is a
// follower's, every consumer's session is evictable too. The caller holds mu.
func (c *Cache[S]) evictionCandidate(need Need, now time.Duration) *Entry {
	if unused := c.rankings.unusedSince(now - c.limits.EvictionAge); unused != nil {
		return unused
	}
	if least := first(c.rankings.byWorth); need.IsFollower && least != nil && !least.isFollower {
		return least
	}
	least := c.rankings.leastWorthCreatedBefore(now - c.limits.EvictionAge)
	if least == nil || worth(need.IsFollower, int32(need.Partitions)) <= least.worthRank().value {
		return nil
	}
	return least
}

// scheduleExpiry schedules the next sweep while there are sessions. The caller holds mu.
func (c *Cache[S]) scheduleExpiry() {
	if !c.expiryScheduled && len(c.sessions) > 0 && c.limits.EvictionAge > 0 {
		c.expiryScheduled = true
		c.env.AfterFunc(c.limits.EvictionAge, c.expire)
	}
}

// expire closes the sessions that have been unused for twice EvictionAge. A fetcher does not always close
// its session: a client may exit, and a follower may stop following its last partition on this leader.
func (c *Cache[S]) expire() {
	var expired []S
	c.mu.Lock()
	cutoff := c.env.Monotonic() - 2*c.limits.EvictionAge + 1
	for e := c.rankings.unusedSince(cutoff); e != nil; e = c.rankings.unusedSince(cutoff) {
		expired = append(expired, c.take(e))
	}
	c.expiryScheduled = false
	c.scheduleExpiry()
	c.mu.Unlock()
	for _, s := range expired {
		s.Close()
	}
}
