package cleaner

import "time"

// Stats describes the cleaner's work.
type Stats struct {
	Passes, Bytes int64 // since the start; bytes read and written

	// Searched is the monotonic time of the last search for a dirty log, which these fields
	// describe.
	Searched   time.Duration
	DirtyRatio float64       // of the log that it chose, or 0
	MaxDelay   time.Duration // beyond max.compaction.lag.ms

	// These describe the last completed pass.
	CleanTime         time.Duration
	BufferUtilization float64
}

// Stats may be called from any goroutine.
func (c *Cleaner) Stats() Stats {
	c.statsMu.Lock()
	defer c.statsMu.Unlock()
	return c.stats
}

func (c *Cleaner) countSearch(f selection) {
	c.statsMu.Lock()
	defer c.statsMu.Unlock()
	c.stats.Searched, c.stats.DirtyRatio, c.stats.MaxDelay = c.env.Monotonic(), 0, time.Duration(f.maxDelay)*time.Millisecond
	if f.log != nil {
		c.stats.DirtyRatio = f.dirt.Ratio()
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
