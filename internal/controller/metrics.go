package controller

import (
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/latency"
)

// Metrics are figures of a controller since it began. Any goroutine may read them.
type Metrics struct {
	QueueTime            latency.Histogram // how long events wait in the queue
	ProcessingTime       latency.Histogram // how long each of them holds it
	TimedOut             atomic.Int64      // write events that were not begun because their time was over
	NewActiveControllers atomic.Int64      // how often this controller heard of one that became active, be it itself
	UncleanElections     atomic.Int64      // that this controller made
	Committed            atomic.Int64      // offset of the last record that is committed, -1 in the beginning
}

// Metrics are the controller's figures.
func (c *Controller) Metrics() *Metrics { return &c.metrics }
