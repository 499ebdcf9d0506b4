package cluster

import (
	"cmp"
	"sync"
	"time"
)

// HeartbeatTracker holds the time of each broker incarnation's last heartbeat (Kafka's
// BrokerHeartbeatTracker). It is safe for concurrent use. Heartbeats update it before they enter
// the controller's queue, so a backlog in that queue does not expire sessions.
type HeartbeatTracker struct {
	sessionTimeout time.Duration
	now            func() time.Duration // a monotonic clock

	mu          sync.Mutex
	lastContact map[Incarnation]time.Duration
}

// NewHeartbeatTracker returns a tracker without sessions.
func NewHeartbeatTracker(sessionTimeout time.Duration, now func() time.Duration) *HeartbeatTracker {
	return &HeartbeatTracker{sessionTimeout: sessionTimeout, now: now, lastContact: map[Incarnation]time.Duration{}}
}

// Touch opens or extends a session.
func (t *HeartbeatTracker) Touch(b Incarnation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastContact[b] = t.now()
}

// Len returns the number of tracked sessions.
func (t *HeartbeatTracker) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.lastContact)
}

// HasContactAfter reports whether a heartbeat arrived after the given time, even if the heartbeat is
// still queued.
func (t *HeartbeatTracker) HasContactAfter(b Incarnation, since time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lastContact[b] > since
}

func (t *HeartbeatTracker) remove(b Incarnation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.lastContact, b)
}

func (t *HeartbeatTracker) hasSession(b Incarnation) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	contact, ok := t.lastContact[b]
	return ok && contact+t.sessionTimeout >= t.now()
}

// sinceContact returns the time since the last heartbeat, or -1 for an incarnation without a
// session.
func (t *HeartbeatTracker) sinceContact(b Incarnation) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if contact, ok := t.lastContact[b]; ok {
		return t.now() - contact
	}
	return -1
}

// takeExpired removes and returns the oldest expired session. It skips the brokers in busy, which
// another operation is changing. Ties are broken by id and epoch, so the result does not depend on
// map order.
func (t *HeartbeatTracker) takeExpired(busy map[int32]bool) (Incarnation, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var expired Incarnation
	ok, oldest, now := false, time.Duration(0), t.now()
	for b, contact := range t.lastContact {
		if contact+t.sessionTimeout >= now || busy[b.ID] {
			continue
		}
		order := cmp.Or(cmp.Compare(contact, oldest), cmp.Compare(b.ID, expired.ID), cmp.Compare(b.Epoch, expired.Epoch))
		if !ok || order < 0 {
			ok, expired, oldest = true, b, contact
		}
	}
	delete(t.lastContact, expired)
	return expired, ok
}

// HasSession reports whether the registered incarnation has an unexpired session. It may be called
// only on the active controller, as may TakeExpiredSession and MarkFenced.
func (m *Manager) HasSession(b *Broker) bool { return m.heartbeats.tracker.hasSession(b.Incarnation()) }

// TakeExpiredSession removes the oldest expired session and returns its broker. The broker is nil
// if that incarnation is no longer registered. ok is false if no session has expired.
func (m *Manager) TakeExpiredSession() (b *Broker, ok bool) {
	expired, ok := m.heartbeats.tracker.takeExpired(m.busy)
	if !ok {
		return nil, false
	}
	b = m.Broker(expired.ID)
	if b == nil {
		m.heartbeats.remove(expired.ID)
	}
	if b == nil || b.Epoch != expired.Epoch {
		m.logger.Debug("Dropped the session of an unregistered incarnation",
			"broker", expired.ID, "brokerEpoch", expired.Epoch)
		return nil, true
	}
	return b, true
}

// MarkFenced sets a broker's heartbeat state to Fenced, for a fencing that no heartbeat caused. The
// caller writes the records that fence its registration.
func (m *Manager) MarkFenced(id int32) {
	if s := m.heartbeats.brokers[id]; s != nil {
		s.fenced = true
	}
}

// Session describes a broker's heartbeats for diagnostics.
type Session struct {
	Broker         int32
	SinceHeartbeat time.Duration // negative if the broker has no session
	Timeout        time.Duration
	MetadataOffset int64 // -1 if unknown
}

// Sessions returns the session of every registered broker, or nil on a standby controller.
func (m *Manager) Sessions() []Session {
	h := m.heartbeats
	if h == nil {
		return nil
	}

	var sessions []Session
	for _, id := range h.sortedBrokerIDs() {
		if b := m.Broker(id); b != nil {
			sessions = append(sessions, Session{
				Broker:         id,
				SinceHeartbeat: h.tracker.sinceContact(b.Incarnation()),
				Timeout:        h.tracker.sessionTimeout,
				MetadataOffset: h.brokers[id].metadataOffset,
			})
		}
	}
	return sessions
}
