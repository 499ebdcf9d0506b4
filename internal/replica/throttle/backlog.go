package throttle

import "sync"

// Backlog decides which bytes of one of the balancer's copies count against the throttle. The records
// that existed when the copy began all count. Later ones count only as far as they take the lag to a
// new low, so the copy catches up however fast producers write.
type Backlog struct {
	mu sync.Mutex
	// initialEnd is the source's end offset when the copy began, or 0 before that.
	initialEnd int64
	// end is the copy's log end offset after the last Charge, and lowestLag its lowest lag since it
	// passed initialEnd.
	end, lowestLag int64
}

// Charge returns the part of bytes that counts. They have taken the log end offset from before to
// end, and left the given lag.
func (b *Backlog) Charge(bytes int, before, end, lag int64) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if end <= before {
		return bytes
	}
	if b.initialEnd == 0 || before < b.end { // the copy has just begun, or has begun again
		b.initialEnd = end + lag
	}
	if b.end = end; before < b.initialEnd {
		b.lowestLag = lag
		return bytes
	}
	gained := min(max(b.lowestLag-lag, 0), end-before)
	b.lowestLag = min(b.lowestLag, lag)
	return int(float64(bytes) * float64(gained) / float64(end-before))
}
