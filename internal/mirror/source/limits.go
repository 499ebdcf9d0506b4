package source

import (
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// maxThrottle bounds the wait that a source can ask for.
	maxThrottle = 5 * time.Minute
	// longThrottle is the longest throttle time of a quota on request time, against which smaller responses do not help.
	longThrottle = time.Second
	// minThrottledBytes is the smallest response that a throttled connection asks for.
	minThrottledBytes = 32 << 10
	// throttleMemory is how long a connection counts as throttled after its last wait.
	throttleMemory = 30 * time.Second
)

func throttleTime(ms int64) time.Duration {
	return min(duration.Millis(ms), maxThrottle)
}

// fetchLimit is what is known about the number of connections that a broker accepts from this host.
type fetchLimit struct {
	refusedAt   time.Duration // the monotonic time at which a new connection last failed, or 0
	maxFetchers int           // 0 if no limit is known
}

// noteFailure counts only a failure to connect as a refusal. A broker that closes an established connection
// has another reason than its limit, such as outdated metadata.
func (l *fetchLimit) noteFailure(now time.Duration, err error) {
	if errors.As(err, &rpc.ConnectError{}) {
		l.refusedAt = now
	}
}

// MaxFetchers returns how many connections may fetch from a broker, or 0 if it has shown no limit.
func (c *Cluster) MaxFetchers(addr string) int { return c.connectionTo(addr).maxFetchers }

// SetMaxFetchers sets the result of MaxFetchers, and forgets the refusals that have led to it.
func (c *Cluster) SetMaxFetchers(addr string, n int) {
	c.connectionTo(addr).fetchLimit = fetchLimit{maxFetchers: n}
}

// Pace keeps one connection that fetches records within a broker's limits.
//
// A broker that enforces a byte quota sends an empty response with a throttle time, and does not read the connection
// for that long (KIP-219). It does that whenever the response would exceed the quota, so large ones rarely pass, and
// each gives few partitions a turn. The responses therefore shrink until they pass, and grow again slowly.
type Pace struct {
	conn            *connection // to the same broker
	maxBytes, limit int32
	mutedUntil      time.Duration
	throttle        time.Duration // the last one that was not 0
	// upSince is the monotonic time of the first response, or 0, and sentAt that of the last request.
	upSince, sentAt time.Duration
}

// NewPace returns the Pace of a new connection whose responses have at most limit bytes.
func (c *Cluster) NewPace(addr string, limit int32) Pace {
	return Pace{conn: c.connectionTo(addr), maxBytes: limit, limit: limit}
}

func (p *Pace) now() time.Duration { return p.conn.c.Env.Monotonic() }

// Wait returns how long the next request must wait.
func (p *Pace) Wait() time.Duration { return p.mutedUntil - p.now() }

// MaxBytes returns the size of the response that the next request may ask for.
func (p *Pace) MaxBytes() int32 { return p.maxBytes }

// IsUp reports whether the connection has had a response.
func (p *Pace) IsUp() bool { return p.upSince > 0 }

// Throttle returns the last throttle time if it is recent, or else 0.
func (p *Pace) Throttle() time.Duration {
	if p.now() >= p.mutedUntil+throttleMemory {
		return 0
	}
	return p.throttle
}

// OnRequest notes that a request is sent.
func (p *Pace) OnRequest() { p.sentAt = p.now() }

// OnFailure notes that the request got no response.
func (p *Pace) OnFailure(err error) { p.conn.noteFailure(p.now(), err) }

// OnResponse takes a response's throttle time. It reports whether the broker limits its connections: it has failed
// a new one, and has served this one both before and afterwards.
func (p *Pace) OnResponse(throttleMs int32) (isLimited bool) {
	if throttleMs > 0 {
		p.throttle = throttleTime(int64(throttleMs))
		if p.mutedUntil = p.now() + p.throttle; p.throttle > longThrottle {
			p.maxBytes = max(p.maxBytes/8, minThrottledBytes)
		}
	} else {
		p.maxBytes = min(p.maxBytes+p.maxBytes/8, p.limit)
	}
	if !p.IsUp() {
		p.upSince = p.now()
	}
	return p.upSince < p.conn.refusedAt && p.conn.refusedAt < p.sentAt
}
