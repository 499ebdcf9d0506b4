package real

import (
	"sort"
	"sync"
	"sync/atomic"
)

// FUSE does not cache a page that a write has filled only in part, which is true of both ends of nearly every
// append. Live readers would have to fetch those pages from the disk, behind whatever a replay has asked of it.
// While many consumers read from a disk, its latest writes are therefore kept in memory too.

const (
	keptBytes = 8 << 20 // for each disk, from its first use on
	// minKeptBytes is the least room that a write takes, which bounds the number of extents.
	minKeptBytes = 512
)

// keptWrites is a ring of the latest writes to a disk.
type keptWrites struct {
	mu   sync.RWMutex // also guards the keptExtents of the disk's files
	ring []byte
	head int64 // counts the bytes that have passed through the ring
}

// keptExtents says where the ring has the latest writes to one file.
type keptExtents struct {
	isUsed atomic.Bool
	list   []keptExtent // adjacent in the file, and oldest first
}

type keptExtent struct{ from, to, ringAt int64 }

// keep notes a completed write.
func (f *osFile) keep(b []byte, at int64) {
	if !f.disk.hasManyConsumers() || len(b) > keptBytes/4 {
		f.forgetKept()
		return
	}
	k, size := &f.disk.kept, int64(len(b))
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ring == nil {
		k.ring = make([]byte, keptBytes)
	}
	if room := keptBytes - k.head%keptBytes; room < size {
		k.head += room // a write does not wrap around
	}
	added := keptExtent{at, at + size, k.head}
	copy(k.ring[k.head%keptBytes:], b)
	k.head += max(size, minKeptBytes)

	list := f.liveExtents()
	if len(list) > 0 && list[len(list)-1].to != at {
		list = nil
	}
	f.kept.list = append(list, added)
	f.kept.isUsed.Store(true)
}

// forgetKept must accompany every change of the file that keep does not see.
func (f *osFile) forgetKept() {
	if !f.kept.isUsed.Load() {
		return
	}
	f.disk.kept.mu.Lock()
	defer f.disk.kept.mu.Unlock()
	f.kept.list = nil
	f.kept.isUsed.Store(false)
}

// liveExtents leaves out what the ring has overwritten. The caller holds its lock.
func (f *osFile) liveExtents() []keptExtent {
	list, oldest := f.kept.list, f.disk.kept.head-keptBytes
	return list[sort.Search(len(list), func(i int) bool { return list[i].ringAt >= oldest }):]
}

// readKept reports whether the ring has length bytes from a position on. It copies them to b, unless that is nil.
// The bytes of a file that is no longer written come from the disk, so that readers notice its damage.
func (f *osFile) readKept(b []byte, at, length int64) bool {
	if !f.kept.isUsed.Load() || !isWithin(f.writtenAt.Load(), freshFor) {
		return false
	}
	k := &f.disk.kept
	k.mu.RLock()
	defer k.mu.RUnlock()
	list := f.liveExtents()
	if len(list) == 0 || at < list[0].from || at+length > list[len(list)-1].to {
		return false
	}
	for i := sort.Search(len(list), func(i int) bool { return list[i].to > at }); len(b) > 0; i++ {
		e := list[i]
		n := copy(b, k.ring[e.ringAt%keptBytes:][at-e.from:e.to-e.from])
		b = b[n:]
		at += int64(n)
	}
	return true
}
