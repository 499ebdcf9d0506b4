package cleaner

import (
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// Stats describes the cleaner's work.
type Stats struct {
	Passes, Bytes int64 // completed passes, and bytes read and written, since the node started

	// Searched is the monotonic time at which a thread last searched for the dirtiest log.
	// DirtyRatio and MaxDelay are results of that search.
	Searched   time.Duration
	DirtyRatio float64       // the dirty ratio of the chosen log, or 0 if none was chosen
	MaxDelay   time.Duration // the longest time by which any log exceeded max.compaction.lag.ms

	// CleanTime is the duration of the last completed pass, and BufferUtilization is how full its
	// offset map was, from 0 to 1.
	CleanTime         time.Duration
	BufferUtilization float64
}

// Stats returns the cleaner's statistics. It may be called from any goroutine.
func (c *Cleaner) Stats() Stats {
	c.statsMu.Lock()
	defer c.statsMu.Unlock()
	stats := c.stats
	if stats.MaxDelay > 0 { // it goes on growing during a long pass
		stats.MaxDelay += c.env.Monotonic() - stats.Searched
	}
	return stats
}

func (c *Cleaner) countSearch(dirty []candidate, maxDelayMs int64) {
	c.statsMu.Lock()
	defer c.statsMu.Unlock()
	c.stats.Searched, c.stats.DirtyRatio = c.env.Monotonic(), 0
	c.stats.MaxDelay = duration.Millis(maxDelayMs)
	if len(dirty) > 0 {
		c.stats.DirtyRatio = dirty[0].dirt.Ratio()
	}
}

func (c *Cleaner) countStep(p *pass, bytes int64, completed bool) {
	c.statsMu.Lock()
	defer c.statsMu.Unlock()
	c.stats.Bytes += bytes
	if completed {
		c.stats.Passes++
		c.stats.CleanTime, c.stats.BufferUtilization = p.stats.ended-p.stats.begun, p.stats.utilization
	}
}
