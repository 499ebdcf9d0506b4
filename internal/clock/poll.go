package clock

import (
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// maxReadingAge is how long the reading of a broker that has fallen silent counts.
const maxReadingAge = 15 * time.Second

// Poll holds the clocks that brokers have reported to a controller. The zero value is empty.
type Poll struct {
	mu       sync.Mutex
	readings map[int32]reading
}

type reading struct {
	wall time.Time
	at   time.Duration // on the controller's monotonic clock
}

// Exchange notes a broker's clock, and returns the cluster's time: the latest time that more than
// half of the nodes have reached. self is the controller's node id. The result is zero if no node
// but the broker's own has a say.
func (p *Poll) Exchange(e env.Env, self, broker int32, wall time.Time) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.readings == nil {
		p.readings = map[int32]reading{}
	}
	now := e.Monotonic()
	p.readings[broker] = reading{wall, now}
	p.readings[self] = reading{e.Now().Round(0), now}
	times := make([]time.Time, 0, len(p.readings))
	for id, r := range p.readings {
		if now-r.at > maxReadingAge {
			delete(p.readings, id)
			continue
		}
		times = append(times, r.wall.Add(now-r.at))
	}
	if len(times) < 2 {
		return time.Time{}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[(len(times)-1)/2]
}
