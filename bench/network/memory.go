package main

import (
	"sync"

	"golang.org/x/sys/unix"
)

// warmMemory supplies the page cache with memory that has just been used. A VM returns its free memory
// to its host within seconds, and the next use of such a page costs several times as much as
// the write that needs it. Without this, the same transfer varies by a factor of five.
type warmMemory struct {
	mu            sync.Mutex
	all           []byte
	due, released int // bytes
}

const releaseBytes = 16 << 20

// newWarmMemory touches so many MB. Where that fails, it holds nothing.
func newWarmMemory(megabytes int) *warmMemory {
	const headStart = 64 << 20
	all, err := unix.Mmap(-1, 0, megabytes<<20+headStart, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return &warmMemory{}
	}
	_ = unix.Madvise(all, unix.MADV_HUGEPAGE)
	_ = unix.Madvise(all, unix.MADV_POPULATE_WRITE)
	w := &warmMemory{all: all}
	w.release(headStart)
	return w
}

// release frees memory for the next writes.
func (w *warmMemory) release(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.due += bytes
	if end := min(w.due/releaseBytes*releaseBytes, len(w.all)); end > w.released {
		_ = unix.Madvise(w.all[w.released:end], unix.MADV_DONTNEED)
		w.released = end
	}
}

func (w *warmMemory) close() {
	if w.all != nil {
		_ = unix.Munmap(w.all)
	}
}
