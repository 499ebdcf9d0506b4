package cluster

import (
	"cmp"
	"sync"
	"time"
)

// Tracker holds the time of each incarnation's last heartbeat (Kafka's BrokerHeartbeatTracker). It
// is safe for concurrent use. Heartbeats update it before they enter the controller's queue, so a
// backlog in that queue does not expire sessions.
type Tracker struct {
	sessionTimeout time.Duration
	now            func() time.Duration // a monotonic clock

	mu          sync.Mutex
	lastContact map[Incarnation]time.Duration
}

// NewTracker returns a tracker without sessions.
func NewTracker(sessionTimeout time.Duration, now func() time.Duration) *Tracker {
	return &Tracker{sessionTimeout: sessionTimeout, now: now, lastContact: map[Incarnation]time.Duration{}}
}

// Touch opens or extends a session.
func (t *Tracker) Touch(b Incarnation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastContact[b] = t.now()
}

// Len returns the number of tracked sessions.
func (t *Tracker) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.lastContact)
}

// ContactAfter reports whether a heartbeat arrived after the given time, even if the heartbeat is
// still queued.
func (t *Tracker) ContactAfter(b Incarnation, since time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lastContact[b] > since
}

func (t *Tracker) remove(b Incarnation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.lastContact, b)
}

func (t *Tracker) hasSession(b Incarnation) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	contact, ok := t.lastContact[b]
	return ok && contact+t.sessionTimeout >= t.now()
}

// sinceContact returns -1 for an incarnation without a session.
func (t *Tracker) sinceContact(b Incarnation) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if contact, ok := t.lastContact[b]; ok {
		return t.now() - contact
	}
	return -1
}

// takeExpired removes and returns the oldest expired session. It skips busy brokers. Ties are
// broken by id and epoch, so the result does not depend on map order.
func (t *Tracker) takeExpired(busy map[int32]bool) (Incarnation, bool) {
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

// HasSession reports whether the registered incarnation has an unexpired session. Like the methods
// below, it is for the active controller only.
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
		m.log.Debug("Dropped the session of an unregistered incarnation",
			"broker", expired.ID, "brokerEpoch", expired.Epoch)
		return nil, true
	}
	return b, true
}

// MarkFenced moves a broker to the Fenced state without a heartbeat. The caller writes the records.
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
	for _, id := range h.ids() {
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
