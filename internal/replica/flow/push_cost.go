package flow

import "time"

// A follower that is slow with each push is slow with a ping too, so the round trip hides its queue. Its reports show
// it: each tiny push takes longer than the one ahead of it. A lost packet or a longer route makes only one such step.

// pushCost finds out whether tiny pushes queue at the follower.
type pushCost struct {
	lastTook  time.Duration // of the last reported push
	steps     int           // the pushes in a row that took longer than the one ahead
	highUntil time.Duration
}

func (c *pushCost) onReport(p *sentPush, now time.Duration) {
	took := now - p.sentAt
	if p.ahead.HasRecords() && p.load.total < tinyPushBytes && took > c.lastTook+queueSlack {
		c.steps++
	} else {
		c.steps = 0
	}
	c.lastTook = took
	if c.steps >= 2 {
		c.highUntil = now + minPingInterval
	}
}

// isHigh reports whether tiny pushes have queued of late.
func (c *pushCost) isHigh(now time.Duration) bool { return now < c.highUntil }
