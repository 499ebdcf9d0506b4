package stall

import (
	"sync"
	"time"
)

// Brokers do not all wait for the same fsyncs. Only a transaction coordinator waits for its log, and only a topic's replicas
// for its flush.messages. Where all disks are slow, the brokers with such work would look sick beside the others, and
// so would each broker that takes the work over. But every broker writes checkpoints, whose time compares the disks.
const (
	// slowCheckpoint is the time from which a checkpoint shows a slow disk. A shorter wait is no stall either.
	slowCheckpoint = tick
	// comparedAfter is when every broker has written a checkpoint, which an idle one does once a minute.
	comparedAfter = 90 * time.Second
)

// checkpoints describes a directory's slow checkpoint writes. The Monitor's mu guards it.
type checkpoints struct {
	took      time.Duration // the last slow write
	until     time.Duration // monotonic; when that no longer counts
	isLatest  bool          // no quick write has followed it
	slowSince time.Duration // monotonic; the end of the first slow write since the last quick one
}

// NoteCheckpoint records how long the write of a checkpoint file has taken, which is mostly two fsyncs.
func (m *Meter) NoteCheckpoint(took time.Duration) {
	m.monitor.mu.Lock()
	defer m.monitor.mu.Unlock()
	c, now := &m.checkpoints, m.monitor.env.Monotonic()
	if took < slowCheckpoint {
		// The slow one still explains the stalls that other brokers remember.
		c.until = min(c.until, now+time.Duration(historyTicks)*tick)
		c.isLatest = false
		return
	}
	if !c.isLatest || now >= c.until {
		c.slowSince = now
	}
	*c = checkpoints{took: took, until: now + comparedAfter, isLatest: true, slowSince: c.slowSince}
}

// SlowCheckpoint returns the time of the last slow checkpoint write in the slowest directory, or 0 if none is recent.
func (m *Monitor) SlowCheckpoint() (took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, meter := range m.meters {
		if m.env.Monotonic() < meter.checkpoints.until {
			took = max(took, meter.checkpoints.took)
		}
	}
	return took
}

// CountLoneWait runs a wait for the disk that no other broker shares. The wait counts as a stall once it has lasted for
// Hung. It counts from its start if the disk has been slow for so long that the other brokers have measured theirs.
func (m *Meter) CountLoneWait(wait func() error) error {
	if m == nil {
		return wait()
	}
	if m.isCompared() {
		defer m.End(m.Begin())
		return wait()
	}
	w := &loneWait{meter: m}
	defer w.end()
	timer := m.monitor.env.AfterFunc(Hung, w.count)
	defer timer.Stop()
	return wait()
}

func (m *Meter) isCompared() bool {
	m.monitor.mu.Lock()
	defer m.monitor.mu.Unlock()
	c, now := m.checkpoints, m.monitor.env.Monotonic()
	return c.isLatest && now < c.until && now-c.slowSince >= comparedAfter
}

// loneWait is a wait that a timer begins to count.
type loneWait struct {
	meter *Meter

	mu                  sync.Mutex
	isCounted, hasEnded bool
	generation          Generation
}

func (w *loneWait) count() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.hasEnded {
		w.isCounted = true
		w.generation = w.meter.Begin()
	}
}

func (w *loneWait) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hasEnded = true
	if w.isCounted {
		w.meter.End(w.generation)
	}
}
