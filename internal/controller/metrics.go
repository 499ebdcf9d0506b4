package controller

import (
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/structures/latency"
)

// Metrics holds a controller's counters since its start. Any goroutine may read them.
type Metrics struct {
	QueueTime            latency.Histogram // how long events wait in the queue
	ProcessingTime       latency.Histogram // how long events run
	TimedOut             atomic.Int64      // write events whose deadline passed in the queue
	NewActiveControllers atomic.Int64      // quorum leaders that this node has seen, itself included
	UncleanElections     atomic.Int64      // unclean elections that this controller has made
	Committed            atomic.Int64      // the last committed offset, or -1
}

// Metrics returns the controller's counters.
func (c *Controller) Metrics() *Metrics { return &c.metrics }
