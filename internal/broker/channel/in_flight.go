package channel

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Closing the connection makes the channel send its requests again. A change that the controller has
// carried out then fails, for example with TOPIC_ALREADY_EXISTS. So while a change awaits its response,
// the channel closes the connection only if its peer is probably not the active controller.
//
// A new epoch of the same controller leaves that open. The broker may have reconnected to the restarted
// controller before it has learned of the epoch. Or the connection leads to a machine that has vanished.

const (
	// newEpochPatience is for how long a connection counts as leading to the controller of the new
	// epoch, after it has replaced a broken one or has brought NOT_CONTROLLER.
	newEpochPatience = 10 * time.Second
	// sentPatience is the time that a change gets on any other connection. It is shorter than the fetch
	// timeout, after which a broker begins to look for the successor of a silent controller.
	sentPatience = time.Second
)

// isSafeToRepeat reports whether a second copy of the request gets the same result as the first.
func (r *request) isSafeToRepeat() bool {
	return !r.isChange && r.req.APIKey() != protocol.KeyMirror
}

// noteSent records a request that the channel hands to its connection.
func (m *Manager) noteSent(r *request) {
	r.sentAt = m.env.Monotonic()
	m.inFlight = append(m.inFlight, r)
}

// forgetSent reports whether the request was in flight on the current connection.
func (m *Manager) forgetSent(r *request) (wasInFlight bool) {
	i := slices.Index(m.inFlight, r)
	if i >= 0 {
		m.inFlight = slices.Delete(m.inFlight, i, i+1)
	}
	return i >= 0
}

// oldestUnrepeatable returns the first request in flight that is not safe to repeat, or nil.
func (m *Manager) oldestUnrepeatable() *request {
	for _, r := range m.inFlight {
		if !r.isSafeToRepeat() {
			return r
		}
	}
	return nil
}

// expire fails a request at its deadline. Closing its connection discards what the network has not
// delivered. If a later change still has time there, the connection stays until rpc's own timeout.
func (m *Manager) expire(r *request) {
	wasInFlight := m.forgetSent(r)
	if wasInFlight && m.AttemptTimeout == 0 && !m.awaitsUnrepeatable() {
		m.disconnect()
	}
	m.finish(r, nil, ErrNoController)
}

// awaitsUnrepeatable reports whether a request that is not safe to repeat may have reached the controller.
func (m *Manager) awaitsUnrepeatable() bool {
	if m.oldestUnrepeatable() == nil {
		return false
	}
	_, isEstablished := m.client.EstablishedAt()
	return isEstablished
}

// reviewConnection closes the connection at a leader change, unless a change in flight may still get
// its response.
func (m *Manager) reviewConnection(next raft.LeaderAndEpoch) {
	if !m.awaitsUnrepeatable() {
		m.disconnect()
		return
	}
	oldest := m.oldestUnrepeatable()
	switch {
	case next.LeaderID == raft.NoNode, next == oldest.sentTo:
	case next.LeaderID != oldest.sentTo.LeaderID:
		m.disconnect()
	default:
		m.probeUntil(m.patienceEnd(oldest))
	}
}

// patienceEnd returns until when a request may wait on its connection, now that its controller leads a new epoch.
func (m *Manager) patienceEnd(r *request) time.Duration {
	end := r.sentAt + sentPatience
	establishedAt, _ := m.client.EstablishedAt()
	if m.hasBroken {
		end = max(end, establishedAt+newEpochPatience)
	}
	if m.refusedAt > establishedAt {
		end = max(end, m.refusedAt+newEpochPatience)
	}
	return end
}

// noteFailure keeps what a failed attempt says about the connection. A nil error means NOT_CONTROLLER.
func (m *Manager) noteFailure(err error) {
	switch {
	case err == nil, errors.Is(err, kerr.NotController):
		m.refusedAt = m.env.Monotonic()
	case errors.As(err, new(rpc.ConnectError)):
		m.hasBroken = true
	}
}

// probeUntil closes the connection unless the controller responds to all its requests by a deadline.
// The probe ends it at once if the controller has a new address, or its machine has rebooted.
func (m *Manager) probeUntil(deadline time.Duration) {
	remaining := deadline - m.env.Monotonic()
	if remaining <= 0 {
		m.disconnect()
		return
	}
	m.client.Send(protocol.NewApiVersionsRequest(), 0, remaining, func(protocol.Response, error) {})
}
