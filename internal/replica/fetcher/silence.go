package fetcher

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// responseWaits tracks how long each fetcher has waited for its leader. It is read without a fetcher's
// queue, which an append to a hung disk may block.
type responseWaits struct {
	mu      sync.Mutex
	leaders map[*responseWait]int32
}

// responseWait holds the monotonic time of a fetcher's first request since its last response, or 0.
// Failed requests do not end the wait.
type responseWait struct {
	since  atomic.Int64
	client atomic.Pointer[rpc.Client] // of the latest request
}

// silentSince returns the start of the wait, or 0. A response that is still arriving is not silence,
// however long a slow link takes to carry it.
func (w *responseWait) silentSince() time.Duration {
	since := time.Duration(w.since.Load())
	if since == 0 {
		return 0
	}
	return max(since, w.client.Load().LastProgress())
}

func (w *responseWait) onRequest(client *rpc.Client, now time.Duration) {
	w.client.Store(client)
	w.since.CompareAndSwap(0, int64(now))
}

func (w *responseWait) onResponse() { w.since.Store(0) }

func (ws *responseWaits) add(leader int32) *responseWait {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.leaders == nil {
		ws.leaders = map[*responseWait]int32{}
	}
	w := new(responseWait)
	ws.leaders[w] = leader
	return w
}

func (ws *responseWaits) remove(w *responseWait) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	delete(ws.leaders, w)
}

// SilentLeaders returns the leaders whose responses to all their fetchers are overdue by at least the
// given time, sorted by id. It may be called from any goroutine, and never waits for a disk.
func (m *Manager) SilentLeaders(atLeast time.Duration) (silent []protocol.SilentLeader) {
	// A leader may park a fetch for MaxWait, and again if the fetcher has interrupted the first.
	due := m.env.Monotonic() - 2*m.cfg.MaxWait
	overdue := map[int32]time.Duration{}
	m.waits.mu.Lock()
	for w, leader := range m.waits.leaders {
		late := time.Duration(0)
		if since := w.silentSince(); since != 0 {
			late = due - since
		}
		if least, ok := overdue[leader]; !ok || late < least {
			overdue[leader] = late
		}
	}
	m.waits.mu.Unlock()
	for _, leader := range slices.Sorted(maps.Keys(overdue)) {
		if overdue[leader] >= atLeast {
			silent = append(silent, protocol.SilentLeader{Broker: leader, Overdue: overdue[leader]})
		}
	}
	return silent
}
