package sessioncache

import (
	"maps"
	"slices"
	"time"
)

// evictionCandidate returns the session that a new session of n partitions may evict, or nil. The
// first choice is the least recently used session, if it has been unused for EvictionAge. The
// second choice is the least valuable of the evictable sessions (see sessionWorth), unless the new
// session is worth even less.
//
// A session is evictable once it was created more than EvictionAge ago. If the new session is a
// follower's, every consumer's session is evictable too.
func (c *Cache[S]) evictionCandidate(follower bool, n int32, now time.Duration) *Entry {
	var leastRecent, leastValuable *Entry
	for _, session := range c.sessions { // ties are broken by id, so map order does not matter
		s := session.entry()
		if leastRecent == nil || s.LastUsed() < leastRecent.LastUsed() ||
			s.LastUsed() == leastRecent.LastUsed() && s.id < leastRecent.id {
			leastRecent = s
		}
		if now-s.created > c.limits.EvictionAge || follower && !s.isFollower {
			if leastValuable == nil || s.worth().less(leastValuable.worth()) {
				leastValuable = s
			}
		}
	}
	switch {
	case leastRecent == nil:
		return nil
	case now-leastRecent.LastUsed() > c.limits.EvictionAge:
		return leastRecent
	case leastValuable == nil || sessionWorth{follower: follower, partitions: n}.less(leastValuable.worth()):
		return nil
	}
	return leastValuable
}

// sessionWorth ranks sessions for eviction. A follower's session is worth more than a consumer's.
// Between two of the same kind, the one with more partitions is worth more, and the session id
// breaks a tie.
type sessionWorth struct {
	follower       bool
	partitions, id int32
}

func (e *Entry) worth() sessionWorth { return sessionWorth{e.isFollower, e.partitions.Load(), e.id} }

func (w sessionWorth) less(other sessionWorth) bool {
	if w.follower != other.follower {
		return other.follower
	}
	if w.partitions != other.partitions {
		return w.partitions < other.partitions
	}
	return w.id < other.id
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
	now := c.env.Monotonic()
	for _, id := range slices.Sorted(maps.Keys(c.sessions)) {
		if s := c.sessions[id]; now-s.entry().LastUsed() >= 2*c.limits.EvictionAge {
			delete(c.sessions, id)
			expired = append(expired, s)
		}
	}
	c.expiryScheduled = false
	c.scheduleExpiry()
	c.mu.Unlock()
	for _, s := range expired {
		s.Close()
	}
}
