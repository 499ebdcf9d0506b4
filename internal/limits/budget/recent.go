package budget

import "time"

// Recent is a sum that forgets: it covers the current period and the one before it. A window that is
// as large as what has recently left a queue bounds the time that the queue takes to drain, whatever
// its speed. Recent has no lock.
type Recent struct {
	Period time.Duration

	number            int64 // of the current period
	current, previous int64
}

func (r *Recent) advance(now time.Duration) {
	number := int64(now / r.Period)
	for range min(number-r.number, 2) {
		r.current, r.previous = 0, r.current
	}
	r.number = max(r.number, number)
}

// Add adds an amount at the monotonic time now.
func (r *Recent) Add(now time.Duration, amount int64) {
	r.advance(now)
	r.current += amount
}

// Merge adds another sum with the same Period.
func (r *Recent) Merge(other Recent) {
	newest := time.Duration(max(r.number, other.number)) * r.Period
	r.advance(newest)
	other.advance(newest)
	r.current += other.current
	r.previous += other.previous
}

// Sum returns what was added in the last one to two periods.
func (r *Recent) Sum(now time.Duration) int64 {
	r.advance(now)
	return r.current + r.previous
}
