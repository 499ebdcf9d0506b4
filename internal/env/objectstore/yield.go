package objectstore

import (
	"sync/atomic"
	"time"
)

// yieldPerByte bounds what yielding adds to an upload to about 16 s per GB, so that uploads keep up
// on saturated CPUs.
const yieldPerByte = 16 * time.Nanosecond

// yielder lets requests run between the pieces of an upload.
type yielder struct {
	yield  func() time.Duration // returns how long it took
	credit atomic.Int64         // nanoseconds
}

// moved counts bytes, and yields if they have earned the time.
func (y *yielder) moved(bytes int) {
	if y.credit.Add(int64(bytes)*int64(yieldPerByte)) > 0 {
		y.credit.Add(-int64(y.yield()))
	}
}

func (s *store) timedYield() time.Duration {
	began := time.Now()
	s.yield()
	return time.Since(began)
}
