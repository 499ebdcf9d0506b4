package flow

import "time"

// A push with records cannot tell a long route from a slow link or disk. The round trip is therefore
// timed with a ping: a push without records that has nothing ahead of it.

const (
	// A round trip is timed again after minPingInterval, or after pingRoundTrips if that is longer. A stream
	// that must drain for a ping loses one round trip, so that costs at most 1/64 of its rate.
	minPingInterval = time.Second
	pingRoundTrips  = 64
)

// roundTrip is the time from a push to its report, on a link without a queue.
type roundTrip struct {
	value    time.Duration // 0 until it is measured
	ping     uint64        // the number of the ping in flight, or 0
	pingedAt time.Duration // when the last ping was sent
}

func (r *roundTrip) isOutdated(now time.Duration) bool {
	return r.ping == 0 && (r.value == 0 || now-r.pingedAt >= max(minPingInterval, pingRoundTrips*r.value))
}

func (r *roundTrip) onPing(number uint64, now time.Duration) {
	if r.ping == 0 {
		r.ping, r.pingedAt = number, now
	}
}

// onReceived takes the time of a ping as the round trip.
func (r *roundTrip) onReceived(pushes uint64, now time.Duration) {
	if r.ping != 0 && r.ping <= pushes {
		r.value, r.ping = max(now-r.pingedAt, time.Microsecond), 0
	}
}

// lower corrects the value by the time of a push with records, because the ping may have been delayed.
func (r *roundTrip) lower(took time.Duration) {
	if r.value == 0 || took < r.value {
		r.value = took
	}
}
