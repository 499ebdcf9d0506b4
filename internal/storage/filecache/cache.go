package filecache

import (
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
)

// defaultOpenFiles is the number of files that the logs may keep open on a typical system; see
// DefaultLimit.
const defaultOpenFiles = 4096

// maxOpenFiles caps the logs' share of a very high open file limit. The cap is generous, because
// with fewer open files than busy partitions, every append has to reopen a file.
const maxOpenFiles = 65536

// Cache holds the open files of logs, and opens them on demand. Above its limit it closes files
// that have not been used recently, which it finds with the clock algorithm. A file that is pinned,
// which means in use, stays open even above the limit. The hand takes such a file out of the ring, or parks it, so
// that one Fetch which pins thousands of files does not pass them all again for each file that it opens.
type Cache struct {
	fsys  env.FS
	limit int

	mu        sync.Mutex
	ring      []*Handle   // the open files that are not parked
	parked    int         // the number of the others
	hand      int         // the clock hand: the index in ring that was last considered for eviction
	overLimit atomic.Bool // after the last eviction, more than limit files were still open
}

// New returns a cache of at most limit files. A limit below 1 selects DefaultLimit, which leaves
// descriptors for sockets.
func New(fsys env.FS, limit int) *Cache {
	if limit < 1 {
		limit = DefaultLimit(fsys.FileLimit())
	}
	return &Cache{fsys: fsys, limit: limit}
}

// DefaultLimit returns the logs' share of a process's open file limit: half of it, up to
// defaultOpenFiles, or a quarter of it, up to maxOpenFiles, whichever is more.
func DefaultLimit(fileLimit int) int {
	return max(1, min(defaultOpenFiles, fileLimit/2), min(maxOpenFiles, fileLimit/4))
}

// Exhausted reports whether more files are pinned than the limit allows. If the cache is over its
// limit, Exhausted first evicts the files that are no longer pinned.
func (c *Cache) Exhausted() bool {
	if c.overLimit.Load() {
		c.mu.Lock()
		c.evictAndUnlock()
	}
	return c.overLimit.Load()
}

// Count returns the number of open files.
func (c *Cache) Count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.countLocked()
}

func (c *Cache) countLocked() int { return len(c.ring) + c.parked }

// Handle is a reference-counted open file. It is closed when its owner and all its users have
// released it.
type Handle struct {
	env.File
	owner *File
	refs  atomic.Int32 // one for the owner, and one per user
	used  atomic.Bool  // the file has been used since the clock hand last passed it
	// unsynced is set if the file has writes that are not fsynced yet. Such files are evicted last:
	// a file can be fsynced after it is reopened, but the kernel may forget a write error that
	// occurs while the file is closed.
	unsynced atomic.Bool
	isParked atomic.Bool // written under Cache.mu

	ringIndex int // guarded by Cache.mu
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
	// Clear the flag before the fsync, so that a concurrent write, which the fsync may miss, sets
	// it again.
	h.unsynced.Store(false)
	return h.File.Sync()
}

// ReadFailed implements env.FileOwner. It notes that sending from the file has failed, and the File
// remembers that even after this Handle is closed.
func (h *Handle) ReadFailed() { h.owner.failedRead.Store(true) }

// HasFailedRead reports whether ReadFailed was ever called for the file.
func (h *Handle) HasFailedRead() bool { return h.owner.failedRead.Load() }

// Unpin releases the reference that Acquire took.
func (h *Handle) Unpin() { _ = h.release() }

func (h *Handle) release() error {
	refs := h.refs.Add(-1)
	if refs == 0 {
		return h.Close()
	}
	if refs == 1 && h.isParked.Load() {
		h.owner.name.Files.unpark(h)
	}
	return nil
}

// add registers a newly opened file, and evicts others if the cache is over its limit.
func (c *Cache) add(h *Handle) {
	c.mu.Lock()
	c.appendToRing(h)
	c.evictAndUnlock()
}

// parkIfPinned reports whether it has parked a file of the ring. mu is held.
func (c *Cache) parkIfPinned(h *Handle) bool {
	if h.refs.Load() <= 1 {
		return false
	}
	h.isParked.Store(true)
	if h.refs.Load() <= 1 { // the last user may have left without seeing the flag
		h.isParked.Store(false)
		return false
	}
	c.removeFromRing(h)
	c.parked++
	return true
}

func (c *Cache) unpark(h *Handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.isParked.Load() {
		c.removeLocked(h)
		c.appendToRing(h)
	}
}

// evictAndUnlock evicts unpinned files until the cache is within its limit. The caller holds mu,
// which is unlocked before the files are closed.
func (c *Cache) evictAndUnlock() {
	var victims []*Handle
	for c.countLocked() > c.limit {
		v := c.takeVictim()
		if v == nil {
			break
		}
		victims = append(victims, v)
	}
	c.overLimit.Store(c.countLocked() > c.limit)
	c.mu.Unlock()
	for _, v := range victims {
		v.owner.recordCloseError(v.release())
	}
}

// maxUnsyncedSkips is how many unsynced files the clock hand skips in search of a synced one.
const maxUnsyncedSkips = 64

// takeVictim picks a file to evict and detaches it from its owner. It returns nil if all are
// pinned. mu is held.
func (c *Cache) takeVictim() *Handle {
	var fallback *Handle // the first unsynced file that was skipped
	skipped := 0
	for range 2 * len(c.ring) {
		h := c.nextUnpinned()
		if h == nil {
			break
		}
		if h.used.Swap(false) {
			continue
		}
		if h.unsynced.Load() && skipped < maxUnsyncedSkips {
			skipped++
			if fallback == nil {
				fallback = h
			}
			continue
		}
		if c.tryDetach(h) {
			return h
		}
	}
	if fallback != nil && c.tryDetach(fallback) {
		return fallback
	}
	return nil
}

// nextUnpinned moves the hand to the next file that is not pinned, and returns that file or nil. mu is held.
func (c *Cache) nextUnpinned() *Handle {
	c.hand++
	for len(c.ring) > 0 {
		if c.hand >= len(c.ring) {
			c.hand = 0
		}
		h := c.ring[c.hand]
		if !c.parkIfPinned(h) { // which puts another file under the hand
			return h
		}
	}
	return nil
}

// tryDetach detaches an unpinned handle from its owner, and reports whether it did. mu is held. The
// owner's lock comes before mu in the lock order, so waiting for it could deadlock; tryDetach gives
// up instead if that lock is taken.
func (c *Cache) tryDetach(h *Handle) bool {
	f := h.owner
	if !f.mu.TryLock() {
		return false
	}
	defer f.mu.Unlock()
	if f.handle != h || h.refs.Load() > 1 {
		return false
	}
	f.handle = nil
	c.removeLocked(h)
	return true
}

func (c *Cache) remove(h *Handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(h)
}

func (c *Cache) removeLocked(h *Handle) {
	if !h.isParked.Load() {
		c.removeFromRing(h)
		return
	}
	h.isParked.Store(false)
	c.parked--
}

func (c *Cache) appendToRing(h *Handle) {
	h.ringIndex = len(c.ring)
	c.ring = append(c.ring, h)
}

func (c *Cache) removeFromRing(h *Handle) {
	last := c.ring[len(c.ring)-1]
	c.ring[h.ringIndex], last.ringIndex = last, h.ringIndex
	c.ring[len(c.ring)-1] = nil
	c.ring = c.ring[:len(c.ring)-1]
}
