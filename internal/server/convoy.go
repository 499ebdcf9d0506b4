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
)

// convoy is the state of a connection whose responses are being spaced. connection.mu guards it.
type convoy struct {
	remaining   int // responses
	gap, nextAt time.Duration
	timerSet    bool
}

// leadsConvoy reports whether a call has more bytes than the four behind it together. Its records have then
// waited in the client for a response. The caller holds mu.
func (conn *connection) leadsConvoy(c *call) bool {
	return conn.callsInFlight == convoyLength && c.api.key == protocol.KeyProduce && 2*c.size > conn.bytesInFlight
}

// mayRespond reports whether the response of the first call may be sent now. If not, a timer tries again. The caller holds mu.
func (conn *connection) mayRespond(c *call) bool {
	v := &conn.convoy
	if v.remaining == 0 && !conn.leadsConvoy(c) || conn.closing {
		return true
	}
	now := conn.server.env.Monotonic()
	switch took := now - c.began; {
	case v.remaining == 0:
		if took >= minConvoyTime && took <= maxConvoyTime {
			v.remaining, v.gap, v.nextAt = convoyLength-1, took/convoyLength, now+took/convoyLength
		}
	case now >= v.nextAt:
		v.remaining, v.nextAt = v.remaining-1, v.nextAt+v.gap
	default:
		if !v.timerSet {
			v.timerSet = true
			conn.server.env.AfterFunc(v.nextAt-now, conn.onConvoyGapOver)
		}
		return false
	}
	return true
}

func (conn *connection) onConvoyGapOver() {
	conn.mu.Lock()
	conn.convoy.timerSet = false
	conn.sendResponsesAndUnlock(nil)
}
