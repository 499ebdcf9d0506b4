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
func (ss *Sessions) scheduleExpiry() {
	if !ss.expiryScheduled && len(ss.sessions) > 0 && ss.evictionAge > 0 {
		ss.expiryScheduled = true
		ss.env.AfterFunc(ss.evictionAge, ss.expire)
	}
}

// expire is the sweep: it closes the expired sessions, and schedules the next sweep.
func (ss *Sessions) expire() {
	var expired []*session
	ss.mu.Lock()
	now := ss.env.Monotonic()
	for _, id := range slices.Sorted(maps.Keys(ss.sessions)) {
		if s := ss.sessions[id]; now-time.Duration(s.lastUsed.Load()) >= 2*ss.evictionAge {
			delete(ss.sessions, id)
			expired = append(expired, s)
		}
	}
	ss.expiryScheduled = false
	ss.scheduleExpiry()
	ss.mu.Unlock()
	for _, s := range expired {
		s.close()
	}
}
