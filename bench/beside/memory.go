package beside

import (
	"sync"

	"golang.org/x/sys/unix"
)

// WarmMemory supplies the page cache with memory that has just been used. A VM returns its free memory
// to its host within seconds, and the next use of such a page costs several times as much as
// the write that needs it. Without this, the same transfer varies by a factor of five.
type WarmMemory struct {
	mu            sync.Mutex
	all           []byte
	due, released int // bytes
}

const releaseBytes, headStart = 16 << 20, 64 << 20

// NewWarmMemory touches so many MB. Where that fails, it holds nothing.
func NewWarmMemory(megabytes int) *WarmMemory {
	all, err := unix.Mmap(-1, 0, megabytes<<20+headStart, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return &WarmMemory{}
	}
	populate(all)
	w := &WarmMemory{all: all}
	w.Release(headStart)
	return w
}

// Release frees memory for the next writes.
func (w *WarmMemory) Release(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.due += bytes
	if end := min(w.due/releaseBytes*releaseBytes, len(w.all)); end > w.released {
		_ = unix.Madvise(w.all[w.released:end], unix.MADV_DONTNEED)
		w.released = end
	}
}

// Refill touches again what has been released.
func (w *WarmMemory) Refill() {
	w.mu.Lock()
	populate(w.all[:w.released])
	w.due, w.released = 0, 0
	w.mu.Unlock()
	w.Release(headStart)
}

// Close frees the rest.
func (w *WarmMemory) Close() {
	if w.all != nil {
		_ = unix.Munmap(w.all)
	}
}
