package index

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Times is Kafka's TimeIndex. Each entry holds the largest timestamp of the segment up to some
// point, and the offset of the batch that has this timestamp.
type Times struct {
	Index
	latest TimeEntry // the last entry, valid once the entries are counted
}

// TimeEntry holds a timestamp in milliseconds and its offset.
type TimeEntry struct{ Timestamp, Offset int64 }

// Parse decodes one entry.
func (x *Times) Parse(e []byte) TimeEntry {
	return TimeEntry{int64(binary.BigEndian.Uint64(e)), x.File.Base() + int64(binary.BigEndian.Uint32(e[8:]))}
}

// ensureCount counts the file's valid entries on first use. Entries are valid while their
// timestamps ascend. An entry of all zeros is preallocated space. mu is held.
func (x *Times) ensureCount() error {
	if x.counted.Load() {
		return nil
	}
	base := x.File.Base()
	x.latest = TimeEntry{-1, base}
	return x.Index.ensureCount(func(i int, e []byte) bool {
		t := x.Parse(e)
		if t.Timestamp == 0 && t.Offset == base || t.Timestamp <= x.latest.Timestamp || t.Offset < x.latest.Offset {
			return false
		}
		x.latest = t
		return true
	})
}

// Last returns the last entry, which has timestamp -1 if the index is empty. complete is false if
// damage has made later entries unusable.
func (x *Times) Last() (t TimeEntry, complete bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err = x.ensureCount()
	return x.latest, !x.damaged && !x.discarded, err
}

// Bytes returns the size of the entries.
func (x *Times) Bytes() (int64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.ensureCount()
	return int64(x.count) * int64(x.EntrySize), err
}

// Full reports whether the index has at most one free slot. That slot is reserved for the final
// entry, which is added when the segment rolls.
func (x *Times) Full() (bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.ensureCount()
	return x.Index.full(1), err
}

// MaybeAdd adds an entry if its timestamp is above that of the last entry, and there is space.
// final marks the entry that is added when the segment rolls; only that entry may use the last
// slot.
func (x *Times) MaybeAdd(t TimeEntry, final bool) error {
	if t.Timestamp < 0 { // the records have no timestamps; return without opening the file
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ensureCount(); err != nil {
		return err
	}
	if x.discarded || t.Timestamp <= x.latest.Timestamp || !final && x.Index.full(1) || x.Index.full(0) {
		return nil
	}
	var e [TimeEntrySize]byte
	binary.BigEndian.PutUint64(e[:], uint64(t.Timestamp))
	binary.BigEndian.PutUint32(e[8:], uint32(t.Offset-x.File.Base()))
	x.latest = t
	return x.append(e[:])
}

// Lookup returns the last entry whose timestamp is at most ms, if there is one.
func (x *Times) Lookup(ms int64) (TimeEntry, bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ensureCount(); err != nil {
		return TimeEntry{}, false, err
	}
	var e [TimeEntrySize]byte
	i, err := x.search(e[:], x.written()/2, func(e []byte) bool { return int64(binary.BigEndian.Uint64(e)) <= ms })
	return x.Parse(e[:]), i >= 0, err
}

// Truncate drops the entries at or above offset.
func (x *Times) Truncate(offset int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ensureCount(); err != nil {
		return err
	}
	var e [TimeEntrySize]byte
	i, err := x.search(e[:], x.written()/2, func(e []byte) bool { return x.Parse(e).Offset < offset })
	if err != nil {
		return err
	}
	x.latest = TimeEntry{-1, x.File.Base()}
	if i >= 0 {
		x.latest = x.Parse(e[:])
	}
	return x.truncateEntries(i + 1)
}

// Discard removes the file.
func (x *Times) Discard() error {
	err := x.Index.Discard()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.latest = TimeEntry{-1, x.File.Base()}
	return err
}

// ResetEntries empties the index and its file.
func (x *Times) ResetEntries() error {
	x.latest = TimeEntry{-1, x.File.Base()}
	return x.Reset()
}

// Init ties the index to its segment. It precedes every other call.
func (x *Times) Init(name *filecache.SegmentName) {
	x.EntrySize = TimeEntrySize
	x.File.Init(name, layout.TimeIndexSuffix)
}
