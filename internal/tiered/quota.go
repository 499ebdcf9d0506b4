package tiered

import (
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// quota is a token bucket of bytes that may be overdrawn (KIP-956). Any goroutine may use it.
type quota struct {
	mu    sync.Mutex
	rate  float64 // per second
	burst float64
	debt  float64
	at    time.Duration // when debt was computed
}

func (q *quota) set(bytesPerSecond int64, window time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rate, q.burst = float64(bytesPerSecond), float64(bytesPerSecond)*window.Seconds()
}

// charge takes bytes, which may be 0, and returns how long the next transfer has to wait.
func (q *quota) charge(now time.Duration, bytes int64) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.debt = max(q.debt-q.rate*max(now-q.at, 0).Seconds(), 0) + float64(bytes)
	q.at = max(q.at, now)
	return duration.Scale(time.Second, min(max(q.debt-q.burst, 0)/q.rate, time.Hour.Seconds()))
}
