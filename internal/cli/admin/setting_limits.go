package admin

import (
	"fmt"
	"math"
	"time"
)

// The limits of franz-go.
const (
	minTimeout    = 100 * time.Millisecond
	maxTimeout    = 15 * time.Minute
	minBatchBytes = 512
	maxFrameBytes = 1 << 30
)

const unlimited time.Duration = math.MaxInt64

// durationLimits are the ranges that are narrower here than in Java's clients.
var durationLimits = []struct {
	key             string
	roles           Role
	lowest, highest time.Duration
}{
	{"auto.commit.interval.ms", GroupConsumer, minTimeout, unlimited},
	{"connections.max.idle.ms", allClients, minTimeout, maxTimeout},
	{"delivery.timeout.ms", producers, time.Second, unlimited},
	{"fetch.max.wait.ms", fetchers, 10 * time.Millisecond, unlimited},
	{"linger.ms", PerfProducer, 0, time.Minute},
	{"max.block.ms", producers, time.Second, unlimited},
	{"max.poll.interval.ms", GroupConsumer, minTimeout, unlimited},
	{"metadata.max.age.ms", allClients, minTimeout, time.Hour},
	{"request.timeout.ms", allClients &^ producers, minTimeout, maxTimeout},
	{"request.timeout.ms", producers, minTimeout, unlimited},
	{"retry.backoff.max.ms", allClients, 0, maxTimeout},
	{"session.timeout.ms", GroupConsumer, minTimeout, unlimited},
}

// Millis returns a duration, or its limit if it lies beyond that.
func (s *Settings) Millis(key string) time.Duration {
	value := s.View.Millis(key)
	for _, limit := range durationLimits {
		if limit.key != key || limit.roles&s.role == 0 {
			continue
		}
		if value < 0 { // which means never
			return limit.highest
		}
		return clamp(value, limit.lowest, limit.highest)
	}
	return value
}

// noteLimits prepares a warning for each given duration that lies beyond its limit.
func (s *Settings) noteLimits() {
	if s.validate() != nil { // which ends the tool with its own message
		return
	}
	for key := range s.given {
		if used := s.Millis(key); used != s.View.Millis(key) {
			s.Note(key, fmt.Sprintf("is outside the range that this tool supports; it uses %d", used.Milliseconds()))
		}
	}
	if s.role&allClients != 0 && s.Millis("retry.backoff.ms") > s.Millis("retry.backoff.max.ms") {
		s.Note("retry.backoff.ms", fmt.Sprintf("exceeds retry.backoff.max.ms; this tool uses %d", s.Millis("retry.backoff.max.ms").Milliseconds()))
	}
}
