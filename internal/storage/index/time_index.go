package index

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Times maps the largest timestamp so far, from time to time, to the offset that brought it.
type Times struct {
	Index
	latest TimeEntry // the last entry, once the entries are known
}

// TimeEntry is a time in milliseconds and where it was seen.
type TimeEntry struct{ Timestamp, Offset int64 }

func (x *Times) Parse(e []byte) TimeEntry {
	return TimeEntry{int64(binary.BigEndian.Uint64(e)), x.File.Base() + int64(binary.BigEndian.Uint32(e[8:]))}
}

// ready reads how many entries there are: times must rise. mu is held.
func (x *Times) ready() error {
	if x.known {
		return nil
	}
	base := x.File.Base()
	x.latest = TimeEntry{-1, base}
	return x.Index.ready(func(i int, e []byte) bool {
		t := x.Parse(e)
		if t.Timestamp == 0 && t.Offset == base || t.Timestamp <= x.latest.Timestamp || t.Offset < x.latest.Offset {
			return false
		}
		x.latest = t
		return true
	})
}

// Last is the last entry: time -1 if there is none. sound says that it is the last that was ever added.
func (x *Times) Last() (t TimeEntry, sound bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err = x.ready()
	return x.latest, !x.damaged && !x.discarded, err
}

// Bytes is what the entries take.
func (x *Times) Bytes() (int64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.ready()
	return int64(x.count) * int64(x.EntrySize), err
}

// Full says that only the slot is left that is kept for the last entry.
func (x *Times) Full() (bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.ready()
	return x.Index.full(1), err
}

// MaybeAdd adds an entry if it is later than the last. even says to use the slot that is kept for the last entry.
func (x *Times) MaybeAdd(t TimeEntry, even bool) error {
	if t.Timestamp < 0 { // never later than anything: the file need not be looked at
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ready(); err != nil {
		return err
	}
	if x.discarded || t.Timestamp <= x.latest.Timestamp || !even && x.Index.full(1) || x.Index.full(0) {
		return nil
	}
	var e [TimeEntrySize]byte
	binary.BigEndian.PutUint64(e[:], uint64(t.Timestamp))
	binary.BigEndian.PutUint32(e[8:], uint32(t.Offset-x.File.Base()))
	x.latest = t
	return x.append(e[:])
}

// Lookup finds the last entry whose time is at most ms; false if there is none.
func (x *Times) Lookup(ms int64) (TimeEntry, bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ready(); err != nil {
		return TimeEntry{}, false, err
	}
	var e [TimeEntrySize]byte
	i, err := x.search(e[:], x.written()/2, func(e []byte) bool { return int64(binary.BigEndian.Uint64(e)) <= ms })
	return x.Parse(e[:]), i >= 0, err
}

// Truncate forgets entries of offsets at or above offset.
func (x *Times) Truncate(offset int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ready(); err != nil {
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
	return x.cut(i + 1)
}

// Discard removes the file.
func (x *Times) Discard() error {
	err := x.Index.Discard()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.latest = TimeEntry{-1, x.File.Base()}
	return err
}

// ResetEntries forgets everything.
func (x *Times) ResetEntries() error {
	x.latest = TimeEntry{-1, x.File.Base()}
	return x.Reset()
}

// Init ties the index to its segment. It precedes every other call.
func (x *Times) Init(name *filecache.SegmentName) {
	x.EntrySize = TimeEntrySize
	x.File.Init(name, layout.TimeIndexSuffix)
}
