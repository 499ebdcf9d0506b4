package filecache

import (
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
)

// defaultOpenFiles is the default limit, provided that the process may open twice as many files.
const defaultOpenFiles = 4096

// maxOpenFiles caps the share of a large descriptor limit. With fewer files than busy partitions,
// every append opens one.
const maxOpenFiles = 65536

// Cache holds the open files of logs. It opens them on demand and, above its limit, closes the
// least recently used ones with a clock algorithm. Pinned files stay open even above the limit.
type Cache struct {
	fsys  env.FS
	limit int

	mu   sync.Mutex
	ring []*Handle
	hand int
	over atomic.Bool // the last trim left more than limit
}

// New returns a cache of at most limit files. A limit below 1 selects DefaultLimit, which leaves
// descriptors for sockets.
func New(fsys env.FS, limit int) *Cache {
	if limit < 1 {
		limit = DefaultLimit(fsys.FileLimit())
	}
	return &Cache{fsys: fsys, limit: limit}
}

// DefaultLimit returns the logs' share of a process's open file limit.
func DefaultLimit(fileLimit int) int {
	return max(1, min(defaultOpenFiles, fileLimit/2), min(maxOpenFiles, fileLimit/4))
}

// Exhausted reports whether the files that are in use exceed the limit.
func (c *Cache) Exhausted() bool {
	if c.over.Load() {
		c.mu.Lock()
		c.trimUnlock()
	}
	return c.over.Load()
}

// Count returns the number of open files.
func (c *Cache) Count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.ring)
}

// Handle is a reference-counted open file. It closes when its File and all users have released it.
type Handle struct {
	env.File
	owner *File
	refs  atomic.Int32 // one for the owner, and one per user
	used  atomic.Bool  // since the clock hand last passed
	// unsynced files are evicted last. A reopened file can still be synced, but the kernel may
	// forget a write error that occurs while it is closed.
	unsynced atomic.Bool

	at int // index in Cache.ring; guarded by Cache.mu
}

// WriteAt writes, and marks the file as unsynced.
func (h *Handle) WriteAt(b []byte, at int64) (int, error) {
	h.markUnsynced()
	return h.File.WriteAt(b, at)
}

// Truncate truncates, and marks the file as unsynced.
func (h *Handle) Truncate(size int64) error {
	h.markUnsynced()
	return h.File.Truncate(size)
}

func (h *Handle) markUnsynced() {
	if !h.unsynced.Load() {
		h.unsynced.Store(true)
	}
}

// Sync makes the file durable.
func (h *Handle) Sync() error {
	h.unsynced.Store(false) // first, because the fsync may miss concurrent writes
	return h.File.Sync()
}

// ReadFailed implements env.FileOwner. The mark outlives the handle.
func (h *Handle) ReadFailed() { h.owner.failedRead.Store(true) }

// HasFailedRead reports whether ReadFailed was ever called for the file.
func (h *Handle) HasFailedRead() bool { return h.owner.failedRead.Load() }

// Unpin releases the reference that Acquire took.
func (h *Handle) Unpin() { _ = h.release() }

func (h *Handle) release() error {
	if h.refs.Add(-1) == 0 {
		return h.Close()
	}
	return nil
}

// add registers a newly opened file, and evicts others if the cache is over its limit.
func (c *Cache) add(h *Handle) {
	c.mu.Lock()
	h.at = len(c.ring)
	c.ring = append(c.ring, h)
	c.trimUnlock()
}

// trimUnlock evicts unpinned files down to the limit, and releases mu.
func (c *Cache) trimUnlock() {
	var victims []*Handle
	for len(c.ring) > c.limit {
		v := c.takeVictim()
		if v == nil {
			break
		}
		victims = append(victims, v)
	}
	c.over.Store(len(c.ring) > c.limit)
	c.mu.Unlock()
	for _, v := range victims {
		v.owner.recordCloseError(v.release())
	}
}

// maxDirtySkips is how many unsynced files the clock hand skips in search of a synced one.
const maxDirtySkips = 64

// takeVictim picks a file to evict and detaches it from its owner. It returns nil if all are
// pinned. mu is held.
func (c *Cache) takeVictim() *Handle {
	var fallback *Handle
	skipped := 0
	for range 2 * len(c.ring) {
		c.hand++
		if c.hand >= len(c.ring) {
			c.hand = 0
		}
		h := c.ring[c.hand]
		if h.used.Swap(false) || h.refs.Load() > 1 {
			continue
		}
		if h.unsynced.Load() && skipped < maxDirtySkips {
			skipped++
			if fallback == nil {
				fallback = h
			}
			continue
		}
		if c.take(h) {
			return h
		}
	}
	if fallback != nil && c.take(fallback) {
		return fallback
	}
	return nil
}

// take detaches an unpinned handle from its owner. mu is held. It must not wait for the owner's
// lock, which comes before mu in the lock order.
func (c *Cache) take(h *Handle) bool {
	f := h.owner
	if !f.mu.TryLock() {
		return false
	}
	defer f.mu.Unlock()
	if f.file != h || h.refs.Load() > 1 {
		return false
	}
	f.file = nil
	c.removeLocked(h)
	return true
}

func (c *Cache) remove(h *Handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(h)
}

func (c *Cache) removeLocked(h *Handle) {
	last := c.ring[len(c.ring)-1]
	c.ring[h.at], last.at = last, h.at
	c.ring[len(c.ring)-1] = nil
	c.ring = c.ring[:len(c.ring)-1]
}
