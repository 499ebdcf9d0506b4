package record

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
)

// Decompression memory is bounded per batch and per process. Most batches are streamed through a
// small window. A snappy block, a zstd window, a record that Iter returns and a batch that is
// recompressed have to be in memory as a whole, and the sender chooses their size.
const (
	// MaxBuffered is the most decompressed bytes of one batch that any reader holds at a time.
	MaxBuffered = 128 << 20
	// smallBuffer is how much a Decompressor may hold without a large slot. It is above the
	// zstd windows and lz4 blocks that clients use by default.
	smallBuffer = 9 << 20
	// These keep the small and the large buffers to an eighth of the memory each.
	memoryPerBatchSlot = 8 * smallBuffer
	memoryPerLargeSlot = 8 * MaxBuffered
	// maxHeaders keeps a record's headers within MaxBuffered. One takes 48 bytes in memory, and as few
	// as 2 in a batch.
	maxHeaders = 1 << 21
)

// A pooled Decompressor holds one of batchSlots while a batch is open, and largeSlot as well once it
// needs more than smallBuffer. A holder of largeSlot waits for nothing, so no deadlock is possible.
var (
	batchSlots = newSlots(8)
	largeSlot  = newSlots(1)
)

// ErrTooLarge is the cause of an error about a batch that may be valid, but does not fit into MaxBuffered.
var ErrTooLarge = fmt.Errorf("more than %d decompressed bytes would have to be held in memory", MaxBuffered)

// SizeForMemory lets a process with so much memory work on more batches at a time. A small container on a
// large host has many cores and little memory, so the cores alone bound nothing.
func SizeForMemory(bytes int64) {
	largeSlot.growTo(int(bytes / memoryPerLargeSlot))
	batchSlots.growTo(min(int(bytes/memoryPerBatchSlot), runtime.GOMAXPROCS(0)))
	for _, pool := range zstdEncoders[zstd.SpeedFastest:] {
		pool.sizeForMemory(bytes)
	}
}

// reserve waits until d may hold n decompressed bytes.
func (d *Decompressor) reserve(n int) error {
	if n > MaxBuffered {
		return ErrTooLarge
	}
	if !d.pooled || unshared.Load() {
		return nil
	}
	if !d.hasSlot {
		batchSlots.acquire()
		d.hasSlot = true
	}
	if n > smallBuffer && !d.hasLargeSlot {
		largeSlot.acquire()
		d.hasLargeSlot = true
	}
	return nil
}

// unreserve returns the slots, and drops a window that only the large slot allows.
func (d *Decompressor) unreserve() {
	if d.hasLargeSlot {
		d.window = nil
		largeSlot.release()
	}
	if d.hasSlot {
		batchSlots.release()
	}
	d.hasSlot, d.hasLargeSlot = false, false
}

// slots is a counting semaphore that takes no lock while a slot is free.
type slots struct {
	free atomic.Int64 // below 0, the number of waiters

	mu       sync.Mutex
	released sync.Cond
	size     int
	handed   int // slots that were released to waiters, and are not taken yet
}

func newSlots(n int) *slots {
	s := &slots{size: n}
	s.released.L = &s.mu
	s.free.Store(int64(n))
	return s
}

// growTo raises the number of slots to n, unless there are more already.
func (s *slots) growTo(n int) {
	s.mu.Lock()
	added := max(n-s.size, 0)
	s.size += added
	s.mu.Unlock()
	for range added {
		s.release()
	}
}

func (s *slots) acquire() {
	if s.free.Add(-1) >= 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.handed == 0 {
		s.released.Wait()
	}
	s.handed--
}

func (s *slots) release() {
	if s.free.Add(1) > 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handed++
	s.released.Signal()
}
