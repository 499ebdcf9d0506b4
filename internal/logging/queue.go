package logging

import (
	"io"
	"sync"
	"sync/atomic"
	"time"
)

var droppedLines atomic.Int64

// DroppedLines counts the lines that the queues of this process have dropped.
func DroppedLines() int64 { return droppedLines.Load() }

// Queue writes lines on a goroutine of its own, so that a full pipe or a hung disk stops no caller.
type Queue struct {
	w        io.Writer
	maxBytes int
	resumed  func(dropped int)

	mu      sync.Mutex
	pending []byte
	dropped int           // since resumed was last called
	idle    chan struct{} // closed when the goroutine ends; nil while none runs
}

// NewQueue returns a queue that drops lines while maxBytes wait. When w takes lines again, it calls
// resumed with their number.
func NewQueue(w io.Writer, maxBytes int, resumed func(dropped int)) *Queue {
	return &Queue{w: w, maxBytes: maxBytes, resumed: resumed}
}

// Write queues or drops one line. It never waits for the output.
func (q *Queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) >= q.maxBytes {
		q.dropped++
		droppedLines.Add(1)
		return len(line), nil
	}
	q.pending = append(q.pending, line...)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.drain()
	}
	return len(line), nil
}

func (q *Queue) drain() {
	for {
		q.mu.Lock()
		lines, dropped := q.pending, q.dropped
		q.pending, q.dropped = nil, 0
		if len(lines) == 0 {
			close(q.idle)
			q.idle = nil
			q.mu.Unlock()
			return
		}
		q.mu.Unlock()
		if dropped > 0 {
			q.resumed(dropped)
		}
		_, _ = q.w.Write(lines) // there is nowhere else to report a failure
	}
}

// Flush waits until the queue is empty, for at most timeout.
func (q *Queue) Flush(timeout time.Duration) {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-time.After(timeout): //nolint:forbidigo // the output is outside the simulator
	}
}
