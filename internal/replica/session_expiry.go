package replica

import (
	"maps"
	"slices"
	"time"
)

// A fetcher does not always close its fetch session: a client may exit, and a follower may stop
// following its last partition on this leader. A periodic sweep therefore removes each session that
// has been unused for twice Sessions.evictionAge.

// scheduleExpiry schedules the next sweep while there are sessions. The caller holds mu.
func (c *Sessions) scheduleExpiry() {
	if !c.expiryScheduled && len(c.sessions) > 0 && c.evictionAge > 0 {
		c.expiryScheduled = true
		c.env.AfterFunc(c.evictionAge, c.expire)
	}
}

// expire is the sweep: it closes the expired sessions, and schedules the next sweep.
func (c *Sessions) expire() {
	var expired []*session
	c.mu.Lock()
	now := c.env.Monotonic()
	for _, id := range slices.Sorted(maps.Keys(c.sessions)) {
		if s := c.sessions[id]; now-time.Duration(s.lastUsed.Load()) >= 2*c.evictionAge {
			delete(c.sessions, id)
			expired = append(expired, s)
		}
	}
	c.expiryScheduled = false
	c.scheduleExpiry()
	c.mu.Unlock()
	for _, s := range expired {
		s.close()
	}
}
