package replica

import (
	"maps"
	"slices"
	"time"
)

// Clients that exit, and followers that lose their last partition of a leader, leave their sessions
// behind. A session therefore expires when nobody has used it for twice the eviction time.

// scheduleExpiry arms the next sweep while there are sessions. mu is held.
func (c *Sessions) scheduleExpiry() {
	if !c.expiryArmed && len(c.sessions) > 0 && c.eviction > 0 {
		c.expiryArmed = true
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
	c.expiryArmed = false
	c.scheduleExpiry()
	c.mu.Unlock()
	for _, s := range expired {
		s.close()
	}
}
