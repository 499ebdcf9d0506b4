// Package recent keeps the small batches that leaders have just appended, so that followers and tailing
// consumers get them without a system call.
//
// Called by package storage, from any goroutine.
//
// Never is the only copy of a batch: a reader that finds nothing here reads the file. Never takes more than
// MaxBytes for a node, however many readers hold on to their batches.
package recent

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/record"
)

const (
	// MaxBytes bounds the memory of a Pool. Only a chunk that a log or a reader holds takes memory.
	MaxBytes   = 8 << 20
	chunkBytes = 8 << 10
	// maxBatchBytes is the largest batch that is kept. For a larger one, the system calls hardly count.
	maxBatchBytes = chunkBytes / 2
	// maxAge is how long a log's batches are served after its last append. Later readers get what the
	// disk has, and so notice its damage.
	maxAge = time.Second
)

// Pool is the memory of all logs of a node. It hands out its chunks in turn, and takes each from its last log.
type Pool struct {
	turn   atomic.Uint32
	chunks [MaxBytes / chunkBytes]chunk
}

// chunk holds consecutive batches of one log.
type chunk struct {
	// pins counts the regions that readers hold. It rises only under mu, and while it is above 0, no byte is overwritten.
	pins atomic.Int32

	mu          sync.Mutex
	owner       *Tail
	bytes       []byte
	first, next int64 // offsets
	appendedAt  time.Duration
}

// Tail is the last batches of one log. The zero value is empty.
type Tail struct{ current atomic.Pointer[chunk] }

// Add keeps a copy of the batch that the log has just appended, if it is small. now is the monotonic time.
// Calls of Add and Drop for one Tail must not overlap.
func (t *Tail) Add(p *Pool, b record.Batch, now time.Duration) {
	if len(b) > maxBatchBytes {
		return
	}
	if c := t.current.Load(); c != nil && c.extend(t, b, now) {
		return
	}
	t.Drop()
	if c := &p.chunks[p.turn.Add(1)%uint32(len(p.chunks))]; c.claim(t, b.BaseOffset()) && c.extend(t, b, now) {
		t.current.Store(c)
	}
}

// Drop forgets the batches, and frees their memory. The regions that readers hold stay as they are.
func (t *Tail) Drop() {
	if c := t.current.Swap(nil); c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.owner == t {
			c.owner, c.bytes = nil, nil
		}
	}
}

// claim empties the chunk for a log, unless a reader holds a part of it.
func (c *chunk) claim(t *Tail, offset int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pins.Load() > 0 {
		return false
	}
	if c.bytes == nil {
		c.bytes = make([]byte, 0, chunkBytes)
	}
	c.owner, c.bytes, c.first, c.next = t, c.bytes[:0], offset, offset
	return true
}

// extend adds a batch. If it does not fit or follows a gap, the chunk starts again, unless a reader holds a part of it.
func (c *chunk) extend(t *Tail, b record.Batch, now time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owner != t {
		return false
	}
	if c.next != b.BaseOffset() || len(c.bytes)+len(b) > chunkBytes {
		if c.pins.Load() > 0 {
			return false
		}
		c.bytes, c.first = c.bytes[:0], b.BaseOffset()
	}
	c.bytes, c.next, c.appendedAt = append(c.bytes, b...), b.NextOffset(), now
	return true
}

// Region is whole batches, which stay as they are until Pin.Unpin.
type Region struct {
	Bytes []byte
	Next  int64 // the offset after the last batch
	Pin   interface{ Unpin() }
}

// Read returns the batches from the one that holds offset to the last one that begins below upTo. It reports false
// unless it has them all, and they take at most maxBytes.
func (t *Tail) Read(offset, upTo int64, maxBytes int, now time.Duration) (Region, bool) {
	c := t.current.Load()
	if c == nil {
		return Region{}, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owner != t || offset < c.first || offset >= upTo || upTo > c.next || now-c.appendedAt > maxAge {
		return Region{}, false
	}
	from, to, next := 0, 0, c.first
	for next < upTo {
		b := record.Batch(c.bytes[to:])
		if to, next = to+b.Length(), b.NextOffset(); next <= offset {
			from = to
		}
	}
	if to-from > maxBytes {
		return Region{}, false
	}
	c.pins.Add(1)
	return Region{c.bytes[from:to:to], next, c}, true
}

// Unpin ends a reader's use of its region.
func (c *chunk) Unpin() { c.pins.Add(-1) }
