package channel

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/rpc"
)

// The changes that a broker forwards take effect in the order of their arrival, also across a failover. For example, a
// client gives up on setting retention.ms to 1000, and sets it back on a new connection. The first change must not come last.
//
// A controller handles a connection's requests in order, so changes may follow each other without waiting. But a
// controller that is about to become active could refuse one change and accept the next. The channel therefore sends
// one change at a time until the controller has accepted one. A refusal does not count, because a controller denies
// and validates requests before it asks whether it is active.

// errClientGone ends a change that was still waiting for its turn, or for a controller, when its client gave up.
var errClientGone = errors.New("the client has closed its connection")

// changeQueue holds the forwarded changes that have not completed.
type changeQueue struct {
	requests []*request // in the order of their arrival
	sent     int        // requests[:sent] are in flight
	// isAccepting means that the current controller has accepted a change, and that none has failed since.
	isAccepting bool
}

// sendChanges sends the changes whose turn has come.
func (m *Manager) sendChanges() {
	q := &m.changes
	for m.knowsController() && q.sent < len(q.requests) && (q.isAccepting || (q.sent == 0 && m.retryTimer == nil)) {
		r := q.requests[q.sent]
		if r.endsWithClient && r.ctx.HasClientGone() {
			m.finish(r, nil, errClientGone)
			continue
		}
		q.sent++
		m.attemptSend(r)
	}
}

// removeChange forgets a change that has completed, which may let the next one go.
func (m *Manager) removeChange(r *request) {
	q := &m.changes
	i := slices.Index(q.requests, r)
	q.requests = slices.Delete(q.requests, i, i+1)
	if i < q.sent {
		q.sent--
	}
	if q.sent < len(q.requests) {
		m.queue.Post("send changes", m.sendChanges)
	}
}

// withdrawChanges takes back a change that has failed, and those that were sent after it. It closes their connection,
// so that none of them reaches the controller before the failed one has been sent again.
func (m *Manager) withdrawChanges(failed *request) {
	q := &m.changes
	i := slices.Index(q.requests, failed)
	later := q.requests[i+1 : q.sent]
	isOnConnection := false
	for _, r := range later {
		r.attempt++ // its response no longer counts
		isOnConnection = m.forgetSent(r) || isOnConnection
	}
	if isOnConnection {
		m.disconnect()
	}
	q.sent = i
	q.isAccepting = false
}

// maxBreaks attempts take about a second.
const maxBreaks = 20

// noteBreak counts the connections that have broken under a change, and reports whether to give it up for the sake of those
// behind it. For example, a controller closes the connection at each request that exceeds its socket.request.max.bytes.
func (m *Manager) noteBreak(r *request, err error) (shouldGiveUp bool) {
	if !errors.Is(err, rpc.ErrDisconnected) || errors.As(err, new(rpc.ConnectError)) {
		return false
	}
	r.breaks++
	return r.breaks >= maxBreaks && r != m.changes.requests[len(m.changes.requests)-1]
}
