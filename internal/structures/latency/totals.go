package latency

import "time"

// Totals counts all observations of a histogram by bucket. The counts wrap around, so only differences have a meaning.
type Totals [buckets]uint32

// Totals returns the counts. Unlike Summarize, it does not affect what others see.
func (h *Histogram) Totals() Totals {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := h.dropped
	for _, t := range h.tallies() {
		for i := range all {
			all[i] += t.windows[0][i].Load() + t.windows[1][i].Load()
		}
	}
	return all
}

// QuantileSince returns a quantile of the observations since an earlier reading, at most a quarter too large. It returns -1
// if there was none.
func (t *Totals) QuantileSince(earlier *Totals, q float64) time.Duration {
	var counts [buckets]int64
	total := int64(0)
	for i := range counts {
		counts[i] = int64(t[i] - earlier[i])
		total += counts[i]
	}
	if total == 0 {
		return -1
	}
	return quantile(&counts, int64(q*float64(total-1))+1)
}
