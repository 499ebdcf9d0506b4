package quota

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/structures/striped"
)

// Clients choose their ids, so the statistics bound the number of groups of each kind, and the
// length of their names.
const (
	maxReported     = 200
	maxReportedName = 128
	reportedFor     = 10 * time.Minute // after a group's last request
	samples         = 11               // Kafka's default for quota.window.num
)

// others stands for the groups beyond maxReported.
var others = Client{User: "other", ClientID: "other"}

// Usage is what the clients that share a quota have used lately.
type Usage struct {
	Client
	Rate     float64       // per second
	Throttle time.Duration // the mean of the throttle times above 0
}

// usageTable measures the groups of one kind of quota.
type usageTable struct {
	mu     striped.RWMutex
	groups map[Client]*history
}

// history is a ring of samples.
type history struct {
	mu      sync.Mutex
	samples [samples]sample
	last    time.Duration
}

type sample struct {
	number    int64 // of its period since the clock's start
	amount    float64
	throttled time.Duration
	throttles int64
}

func (t *usageTable) record(group Client, now, period time.Duration, amount float64, delay time.Duration) {
	h := t.historyOf(Client{User: reportedName(group.User), ClientID: reportedName(group.ClientID)})
	h.mu.Lock()
	defer h.mu.Unlock()
	number := int64(now / period)
	s := &h.samples[number%samples]
	if s.number != number {
		*s = sample{number: number}
	}
	h.last = now
	s.amount += amount
	if delay > 0 {
		s.throttled += delay
		s.throttles++
	}
}

func reportedName(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), maxReportedName)], "?")
}

func (t *usageTable) historyOf(group Client) *history {
	stripe := t.mu.RLock()
	h := t.groups[group]
	if h == nil && len(t.groups) >= maxReported {
		h = t.groups[others]
	}
	stripe.RUnlock()
	if h != nil {
		return h
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.groups == nil {
		t.groups = map[Client]*history{}
	}
	if t.groups[group] == nil && len(t.groups) >= maxReported {
		group = others
	}
	h = t.groups[group]
	if h == nil {
		h = new(history)
		t.groups[Client{User: strings.Clone(group.User), ClientID: strings.Clone(group.ClientID)}] = h
	}
	return h
}

// samplePeriod divides the time that a bucket can hold, so that the samples span Kafka's window.
func (x *meter) samplePeriod() time.Duration { return x.burst / (samples - 1) }

// Usages lists the groups that have used a quota of a kind lately, and forgets the others.
func (m *Manager) Usages(kind Kind) []Usage {
	if m == nil {
		return nil
	}
	x, now := &m.meters[kind], m.now()
	x.usage.mu.Lock()
	defer x.usage.mu.Unlock()
	var list []Usage
	maps.DeleteFunc(x.usage.groups, func(_ Client, h *history) bool { return h.isIdle(now) })
	for group, h := range x.usage.groups {
		list = append(list, h.summarize(group, now, x.samplePeriod()))
	}
	return list
}

func (h *history) isIdle(now time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return now-h.last > reportedFor
}

func (h *history) summarize(group Client, now, period time.Duration) Usage {
	h.mu.Lock()
	defer h.mu.Unlock()
	var sum sample
	for _, s := range h.samples {
		if s.number > int64(now/period)-samples {
			sum.amount += s.amount
			sum.throttled += s.throttled
			sum.throttles += s.throttles
		}
	}
	window := (samples-1)*period + now%period
	return Usage{group, sum.amount / window.Seconds(), sum.throttled / time.Duration(max(sum.throttles, 1))}
}
