package server

import (
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

// A producer with five requests in flight sends the next when it gets a response. If replication takes the same
// time for each, requests that have left together return together, for ever. All records of a round then wait in the
// client for the first request of the next convoy. Sending a convoy's responses apart spreads the later requests over the round.

const (
	// convoyLength is the default limit of requests in flight, and the limit of every idempotent producer.
	convoyLength = 5
	// A faster request leaves nothing to gain. A slower one has waited in a queue, which spaces the responses anyway.
	minConvoyTime, maxConvoyTime = 10 * time.Millisecond, 250 * time.Millisecond
	maxConvoyBackoff             = 1024
)

// convoy is a connection's state for spacing its responses. connection.mu guards it.
type convoy struct {
	remaining   int           // the responses that still wait for their gap
	gap, nextAt time.Duration // gap is 0 once the effect of the spacing is known
	timerSet    bool
	// backoff is how many convoys pass after a spacing without effect, and skips how many of them remain.
	backoff, skips int
}

// mayRespond reports whether the response of the first call may be sent now. If not, a timer tries again. The caller holds mu.
func (conn *connection) mayRespond(c *call) bool {
	v := &conn.convoy
	if v.remaining > 0 {
		return conn.closing || conn.isGapOver()
	}
	if v.gap > 0 {
		v.noteEffect(conn.callsInFlight >= convoyLength-1 && conn.last.began-c.began >= 2*v.gap)
	}
	// If a request has more bytes than the four behind it together, its records have waited in the client.
	if conn.callsInFlight == convoyLength && c.api.key == protocol.KeyProduce && 2*c.size > conn.bytesInFlight {
		now := conn.server.env.Monotonic()
		v.begin(now-c.began, now)
	}
	return true
}

// begin spaces the responses behind one that has taken the given time.
func (v *convoy) begin(took, now time.Duration) {
	switch {
	case took < minConvoyTime || took > maxConvoyTime:
	case v.skips > 0:
		v.skips--
	default:
		v.remaining, v.gap = convoyLength-1, took/convoyLength
		v.nextAt = now + v.gap
	}
}

// noteEffect takes the result of a spacing: whether the next requests have arrived apart. They do not if
// the client waits for all responses before it sends more, and the spacing has then only delayed it.
func (v *convoy) noteEffect(hasSpread bool) {
	if v.backoff = min(4*v.backoff+4, maxConvoyBackoff); hasSpread {
		v.backoff = 0
	}
	v.gap, v.skips = 0, v.backoff
}

func (conn *connection) isGapOver() bool {
	v, now := &conn.convoy, conn.server.env.Monotonic()
	if now >= v.nextAt {
		v.remaining, v.nextAt = v.remaining-1, v.nextAt+v.gap
		return true
	}
	if !v.timerSet {
		v.timerSet = true
		conn.server.env.AfterFunc(v.nextAt-now, conn.onConvoyGapOver)
	}
	return false
}

func (conn *connection) onConvoyGapOver() {
	conn.mu.Lock()
	conn.convoy.timerSet = false
	conn.sendResponsesAndUnlock(nil)
}
