// Package throttle limits the rate of replication, so that reassignments and moves between log
// directories leave bandwidth for clients.
//
// Called by replica and by its fetchers, from any goroutine.
//
// Never blocks: it reports an allowance or a delay, and the caller acts on it.
//
// Sources: KIP-73, KIP-113.
package throttle

import (
	"math"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
)

// Unlimited is the rate of a Throttle that never delays, the default of the rate configs.
const Unlimited int64 = math.MaxInt64

// Throttle limits the bytes per second of replication (Kafka's ReplicationQuotaManager). It is a
// token bucket in which one token is one byte. The bucket holds at most the tokens that accrue in
// one quota window, and a large copy may overdraw it. Any goroutine may use a Throttle.
//
// Kafka instead stops copying while the mean rate of its last eleven windows exceeds the limit, and
// so copies in bursts. A Throttle hands out tokens as they accrue, which gives the same mean rate
// without the bursts.
type Throttle struct {
	env     env.Env
	window  time.Duration // replication.quota.window.size.seconds
	maxDebt time.Duration // the longest time that refilling an overdrawn bucket may take

	mu         sync.Mutex
	rate       int64   // bytes per second
	tokens     float64 // in bytes; negative when overdrawn
	refilledAt time.Duration
	drainedAt  time.Duration // when a copy last used up most tokens, or 0
}

// For slowRoundWindows after a copy has used up its tokens, the bucket holds those of slowCapacityWindows.
const slowRoundWindows, slowCapacityWindows = 30, 10

// New returns a Throttle with an Unlimited rate. window and windows are the size and the number of
// the quota windows.
func New(e env.Env, window time.Duration, windows int) *Throttle {
	return &Throttle{env: e, window: window, maxDebt: duration.Scale(window, float64(max(windows, 1))), rate: Unlimited}
}

// SetRate changes the rate, in bytes per second.
func (t *Throttle) SetRate(rate int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rate != t.rate {
		t.rate, t.tokens, t.refilledAt, t.drainedAt = rate, 0, t.env.Monotonic(), 0
	}
}

// refill adds the tokens that have accrued. On a slow link, a copy's next step can be several windows away, and it
// would get only a fraction of the rate if the bucket overflowed meanwhile. The caller holds mu.
func (t *Throttle) refill() {
	now := t.env.Monotonic()
	capacity := t.window
	if t.drainedAt > 0 && now-t.drainedAt <= slowRoundWindows*t.window {
		capacity *= slowCapacityWindows
	}
	t.tokens = min(t.tokens+float64(t.rate)*(now-t.refilledAt).Seconds(), float64(t.rate)*capacity.Seconds())
	t.refilledAt = now
}

// StepBytes is enough for a request at any rate. Copying more at once would delay the appends of
// producers noticeably.
const StepBytes = 256 << 10

// minAllowance returns the smallest number of bytes that is worth a request: a tenth of a full
// bucket, or StepBytes. The caller holds mu.
func (t *Throttle) minAllowance() float64 {
	return min(max(float64(t.rate)*t.window.Seconds()/10, 1), StepBytes)
}

// Allowance returns how many bytes may be copied now, or 0 if the caller must wait.
func (t *Throttle) Allowance() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == Unlimited {
		return Unlimited
	}
	t.refill()
	if t.tokens < t.minAllowance() {
		return 0
	}
	return int64(min(t.tokens, 1<<62)) // a huge rate would overflow int64
}

// Delay returns how long to wait until Allowance is positive, but no more than one window.
func (t *Throttle) Delay() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == Unlimited {
		return 0
	}
	t.refill()
	missing := t.minAllowance() - t.tokens
	switch {
	case missing <= 0:
		return 0
	case t.rate <= 0:
		return t.window // no tokens accrue; the caller checks again in case the rate has changed
	}
	return min(duration.Scale(time.Second, missing/float64(t.rate))+time.Millisecond, t.window)
}

// Record takes the tokens for n bytes that have been copied over the network.
func (t *Throttle) Record(n int) { t.take(n, true /* mayWaitForTurn */) }

// RecordLocal is Record for a copy between directories. That never waits for a link, so a pause earns it no burst.
func (t *Throttle) RecordLocal(n int) { t.take(n, false /* mayWaitForTurn */) }

func (t *Throttle) take(n int, mayWaitForTurn bool) {
	if n == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == Unlimited {
		return
	}
	t.refill()
	// Replicas in the ISR use up tokens but are never delayed, so they can overdraw the bucket
	// without limit. Cap the debt, so that their traffic cannot starve the other replicas forever.
	t.tokens = max(t.tokens-float64(n), -float64(t.rate)*t.maxDebt.Seconds())
	if mayWaitForTurn && t.tokens < float64(t.rate)*t.window.Seconds()/2 {
		t.drainedAt = t.refilledAt
	}
}
