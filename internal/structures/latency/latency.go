// Package latency counts how long things take: how many there were, how long all of them together, and how long most of them in the
// last minutes.
//
// Called by server, controller and raft for each request or event, from any goroutine, and by monitor when somebody wants to see it.
//
// Never reads a clock: callers say how long it took, and what time it is.
package latency

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/structures/striped"
)

// buckets: up to 7 µs each has its own, then there are four from one power of two to the next, up to 2^32 µs.
const buckets = 4*30 + 4

// turn is how often the older half of what quantiles are made of is dropped: they tell of the last one to two turns.
const turn = time.Minute

// Histogram counts durations. The zero value is ready. Observing is three atomic additions.
type Histogram struct {
	// These come first, so that an observation finds them in the cache line of the count and the sum.
	stripes atomic.Pointer[[]tally] // nil until two observations collide
	current atomic.Uint32           // the window that is counted in
	base    tally

	mu      sync.Mutex // of those who look
	turned  time.Duration
	dropped Totals // what the turns have taken out of the windows
	// sumMicros is what Summarize has taken out of the tallies. Requests wait concurrently, so their
	// total outgrows an integer within the uptime of a node.
	sumMicros float64
}

// tally is the observations of one stripe.
type tally struct {
	count   atomic.Int64
	sum     atomic.Int64 // microseconds
	windows [2][buckets]atomic.Uint32
}

// countIn counts an observation, and returns the tally that it belongs to.
func (h *Histogram) countIn() *tally {
	if h.stripes.Load() == nil {
		if striped.TryAdd(&h.base.count, 1) {
			return &h.base
		}
		h.stripes.CompareAndSwap(nil, new(make([]tally, striped.Count())))
	}
	t := &(*h.stripes.Load())[striped.Index()]
	t.count.Add(1)
	return t
}

func (h *Histogram) tallies() []*tally {
	all := []*tally{&h.base}
	if stripes := h.stripes.Load(); stripes != nil {
		for i := range *stripes {
			all = append(all, &(*stripes)[i])
		}
	}
	return all
}

// Observe counts a duration; a negative one, which a stepping clock may give, is zero.
func (h *Histogram) Observe(d time.Duration) {
	us := max(d.Microseconds(), 0)
	t := h.countIn()
	t.sum.Add(us)
	t.windows[h.current.Load()][bucketOf(us)].Add(1)
}

func bucketOf(us int64) int {
	if us < 4 {
		return int(us)
	}
	shift := bits.Len64(uint64(us)) - 3
	return min(4*shift+int(us>>shift), buckets-1)
}

// upper is the largest number of microseconds in a bucket.
func upper(bucket int) int64 {
	if bucket < 8 {
		return int64(bucket)
	}
	shift := bucket/4 - 1
	return int64(bucket%4+5)<<shift - 1
}

// Summary is what a histogram says.
type Summary struct {
	Count int64
	SumMs float64
	// Quantiles are those that were asked for, at most a quarter too large. They are 0 if nothing happened lately.
	Quantiles []time.Duration
}

// Summarize looks at the histogram. now is a clock that does not go back; it has to be the same one each time.
func (h *Histogram) Summarize(now time.Duration, quantiles ...float64) Summary {
	return SummarizeAll(now, []*Histogram{h}, quantiles...)
}

// SummarizeAll is Summarize for the observations of several histograms together.
func SummarizeAll(now time.Duration, histograms []*Histogram, quantiles ...float64) Summary {
	var s Summary
	var counts [buckets]int64
	for _, h := range histograms {
		h.addTo(now, &s, &counts)
	}
	total := int64(0)
	for _, n := range counts {
		total += n
	}
	for _, q := range quantiles {
		s.Quantiles = append(s.Quantiles, quantile(&counts, int64(q*float64(total-1))+1))
	}
	return s
}

// addTo adds the histogram's count and sum to s, and its recent observations to counts.
func (h *Histogram) addTo(now time.Duration, s *Summary, counts *[buckets]int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	tallies := h.tallies()
	if now-h.turned >= turn {
		h.turned = now
		older := 1 - h.current.Load()
		for _, t := range tallies {
			for i := range t.windows[older] {
				h.dropped[i] += t.windows[older][i].Swap(0)
			}
		}
		h.current.Store(older)
	}
	for _, t := range tallies {
		for i := range counts {
			counts[i] += int64(t.windows[0][i].Load()) + int64(t.windows[1][i].Load())
		}
		s.Count += t.count.Load()
		h.sumMicros += float64(t.sum.Swap(0))
	}
	s.SumMs += h.sumMicros / 1000
}

// quantile is the duration of the rank-th of all, the shortest being the first.
func quantile(counts *[buckets]int64, rank int64) time.Duration {
	for i, n := range counts {
		if rank -= n; rank <= 0 && n > 0 {
			return time.Duration(upper(i)) * time.Microsecond
		}
	}
	return 0
}
