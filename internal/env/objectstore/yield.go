package objectstore

import (
	"sync/atomic"
	"time"
)

// yieldPerByte is how much time an upload may spend yielding for each byte that it moves. That adds
// at most about 16 s per GB, so uploads keep up even on saturated CPUs.
const yieldPerByte = 16 * time.Nanosecond

// yielder gives up the CPU between the pieces of an upload, so that client requests can run.
type yielder struct {
	yield  func() time.Duration // returns how long it took
	credit atomic.Int64         // nanoseconds that may still be spent yielding; can be negative
}

// maybeYield adds the credit for bytes that were moved. If the credit is then positive, it yields,
// and subtracts the time that the yield took.
func (y *yielder) maybeYield(bytes int) {
	if y.credit.Add(int64(bytes)*int64(yieldPerByte)) > 0 {
		y.credit.Add(-int64(y.yield()))
	}
}

func (s *store) timedYield() time.Duration {
	began := time.Now()
	s.yield()
	return time.Since(began)
}
