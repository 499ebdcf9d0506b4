package replica

import (
	"maps"
	"slices"
	"time"
)

// Clients that exit, and followers that lose their last partition of a leader, leave their sessions
// behind. A session therefore expires when nobody has used it for twice the eviction time.

// scheduleExpiry schedules the next sweep while there are sessions. The caller holds mu.
func (c *Sessions) scheduleExpiry() {
	if !c.expiryScheduled && len(c.sessions) > 0 && c.eviction > 0 {
		c.expiryScheduled = true
		c.env.AfterFunc(c.eviction, c.expire)
	}
}

func (c *Sessions) expire() {
	var expired []*session
	c.mu.Lock()
	now := c.env.Monotonic()
	for _, id := range slices.Sorted(maps.Keys(c.sessions)) {
		if s := c.sessions[id]; now-time.Duration(s.lastUsed.Load()) >= 2*c.eviction {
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
