package quota

import (
	"crypto/sha256"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/structures/striped"
)

const (
	// maxThrottle is the largest throttle time that a response can state.
	maxThrottle = math.MaxInt32 * time.Millisecond
	// minSweep is the number of buckets from which empty ones are dropped.
	minSweep = 1024
	// maxBuckets bounds the buckets of one kind. Further groups share one until there is room.
	maxBuckets = 1 << 16
	// maxKeyBytes is the longest name that a bucket keeps in place of its digest.
	maxKeyBytes = 64
	// periodBursts is the length of a bucket's period in bursts: 30 s by default.
	periodBursts = 3
)

// Manager meters clients against their quotas. A nil Manager has no quotas.
type Manager struct {
	now    func() time.Duration
	meters [kinds]meter
}

// meter keeps a leaky bucket for each group of clients that share a quota of one kind.
type meter struct {
	burst    time.Duration // a bucket holds this much time's worth of its rate
	maxDelay time.Duration // bounds one throttle time
	period   time.Duration // debt expires after one to two periods; 0 means never

	hasRates atomic.Bool // spares the lock without quotas
	ratesMu  striped.RWMutex
	rates    Rates

	// mu guards the map and the times of the sweep. A bucket needs mu for writing, or mu for reading and
	// its own lock, so clients with different quotas do not wait for each other.
	mu       striped.RWMutex
	buckets  map[Client]*bucket
	sweepAt  int
	sweptAt  time.Duration
	overflow bucket

	usage usageTable
}

type bucket struct {
	mu          sync.Mutex
	rate, level float64
	at          time.Duration
	// used is the use in the period that contains at, and usedBefore that in the period before it.
	used, usedBefore float64
}

// NewManager returns a Manager without quotas. now is a monotonic clock.
func NewManager(n *config.Node, now func() time.Duration) *Manager {
	m := &Manager{now: now}
	window := n.Duration("quota.window.size.seconds")
	for kind := range m.meters {
		x := &m.meters[kind]
		x.burst, x.maxDelay = duration.Of(max(n.Int("quota.window.num")-1, 1), window), maxThrottle
		x.buckets = map[Client]*bucket{}
	}
	m.meters[RequestTime].maxDelay, m.meters[Connections].maxDelay = window, window
	for _, kind := range []Kind{Produce, Fetch} {
		m.meters[kind].period = periodBursts * m.meters[kind].burst
	}
	m.meters[Mutations].burst = duration.Seconds(n.Int("controller.quota.window.num") * n.Int("controller.quota.window.size.seconds"))
	return m
}

// Set adds, changes and removes quotas of one kind at once, and keeps the others. Past use still counts, but a
// lower rate does not prolong it.
func (m *Manager) Set(kind Kind, rates Rates, removed ...Entity) {
	x := &m.meters[kind]
	x.ratesMu.Lock()
	defer x.ratesMu.Unlock()
	if x.rates == nil {
		x.rates = Rates{}
	}
	for _, e := range removed {
		delete(x.rates, e)
	}
	maps.Copy(x.rates, rates)
	x.hasRates.Store(len(x.rates) > 0)
}

// Limits reports whether any client has a quota of a kind.
func (m *Manager) Limits(kind Kind) bool { return m != nil && m.meters[kind].hasRates.Load() }

func (m *Manager) resolve(kind Kind, c Client) (rate float64, group Client, ok bool) {
	if !m.Limits(kind) {
		return 0, group, false
	}
	x := &m.meters[kind]
	defer x.ratesMu.RLock().RUnlock()
	return x.rates.resolve(c)
}

// Rate returns a client's quota per second, if it has one.
func (m *Manager) Rate(kind Kind, c Client) (rate float64, ok bool) {
	rate, _, ok = m.resolve(kind, c)
	return rate, ok
}

// Burst is the most that a client can use at once without being throttled.
func (m *Manager) Burst(kind Kind, c Client) float64 {
	if rate, _, ok := m.resolve(kind, c); ok {
		return rate * m.meters[kind].burst.Seconds()
	}
	return math.Inf(1)
}

// Charge records use that has happened, and returns the time until the client is within its quota.
func (m *Manager) Charge(kind Kind, c Client, amount float64) time.Duration {
	return m.charge(kind, c, amount, true)
}

// TryCharge records use only if it fits the quota, and otherwise returns the time until it would.
// An amount above the burst fits an empty bucket, so that one large batch cannot block a consumer.
func (m *Manager) TryCharge(kind Kind, c Client, amount float64) time.Duration {
	return m.charge(kind, c, amount, false)
}

func (m *Manager) charge(kind Kind, c Client, amount float64, force bool) time.Duration {
	rate, group, ok := m.resolve(kind, c)
	if !ok {
		return 0
	}
	x := &m.meters[kind]
	delay := m.chargeGroup(x, group, rate, amount, force)
	if !force && delay > 0 {
		amount = 0
	}
	if kind == Produce || kind == Fetch || kind == RequestTime {
		x.usage.record(group, m.now(), x.samplePeriod(), amount, delay)
	}
	return delay
}

func (m *Manager) chargeGroup(x *meter, group Client, rate, amount float64, force bool) time.Duration {
	if rate <= 0 {
		return x.maxDelay
	}
	if delay, ok := m.chargeKnown(x, group, rate, amount, force); ok {
		return delay
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.fill(x.bucket(group, rate, m.now()), amount, force)
}

// chargeKnown is charge for a group that has a bucket, and returns false for any other.
func (m *Manager) chargeKnown(x *meter, group Client, rate, amount float64, force bool) (time.Duration, bool) {
	defer x.mu.RLock().RUnlock()
	b := x.buckets[keyOf(group)]
	if b == nil {
		return 0, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	x.update(b, rate, m.now())
	return x.fill(b, amount, force), true
}

// fill adds an amount to a bucket that is up to date, and returns the throttle time.
func (x *meter) fill(b *bucket, amount float64, force bool) time.Duration {
	rate := b.rate
	capacity := rate * x.burst.Seconds()
	excess := b.level + amount - capacity
	if !force {
		excess = min(excess, b.level)
	}
	if force || excess <= 0 {
		b.level = min(b.level+amount, 2*capacity+rate*x.maxDelay.Seconds())
		b.used += amount
	}
	return duration.Millis(int64(math.Ceil(1000 * min(max(excess, 0)/rate, x.maxDelay.Seconds()))))
}

// bucket returns a group's bucket as of now. mu is held.
func (x *meter) bucket(group Client, rate float64, now time.Duration) *bucket {
	group = keyOf(group)
	b := x.buckets[group]
	if b == nil {
		if full := len(x.buckets) >= maxBuckets; !full && len(x.buckets) >= x.sweepAt || full && now >= x.sweptAt+time.Second {
			maps.DeleteFunc(x.buckets, func(_ Client, b *bucket) bool {
				x.drain(b, now)
				return b.level == 0
			})
			x.sweepAt, x.sweptAt = max(2*len(x.buckets), minSweep), now
		}
		if b = &x.overflow; len(x.buckets) < maxBuckets {
			b = &bucket{}
			x.buckets[group] = b
		}
	}
	x.update(b, rate, now)
	return b
}

// update brings a bucket to now, and gives it the group's current rate.
func (x *meter) update(b *bucket, rate float64, now time.Duration) {
	if x.drain(b, now); rate < b.rate {
		b.level *= rate / b.rate // use that the old quota allowed must not become debt
	}
	b.rate = rate
}

func keyOf(group Client) Client {
	group.User, group.ClientID = shortKey(group.User), shortKey(group.ClientID)
	return group
}

func shortKey(name string) string {
	if len(name) <= maxKeyBytes {
		return name
	}
	digest := sha256.Sum256([]byte(name))
	return string(digest[:])
}

// drain advances a bucket to now. Old debt expires, as it leaves Kafka's sample window: clients that
// reconnect instead of waiting would otherwise raise their group's throttle time without bound.
func (x *meter) drain(b *bucket, now time.Duration) {
	b.level = max(b.level-(now-b.at).Seconds()*b.rate, 0)
	if x.period > 0 {
		for range min(now/x.period-b.at/x.period, 2) {
			b.used, b.usedBefore = 0, b.used
		}
		b.level = min(b.level, b.rate*x.burst.Seconds()+b.used+b.usedBefore)
	}
	b.at = now
}
