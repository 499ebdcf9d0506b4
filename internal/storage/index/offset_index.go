package index

import (
	"encoding/binary"
	"math"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Offsets is Kafka's OffsetIndex. It is a sparse index: for some of a segment's batches, it maps
// the batch's last offset to its position in the file.
type Offsets struct {
	Index
	segmentSize int64 // at load time; an entry in the file that points past it is invalid
}

// OffsetEntry holds a batch's last offset and the position at which the batch starts.
type OffsetEntry struct{ Offset, Position int64 }

// Parse decodes one entry.
func (x *Offsets) Parse(e []byte) OffsetEntry {
	return OffsetEntry{x.File.Base() + int64(binary.BigEndian.Uint32(e)), int64(binary.BigEndian.Uint32(e[4:]))}
}

// ensureCount counts the file's valid entries on first use. Entries are valid while their offsets
// and positions ascend, and the positions are within the segment. An entry of all zeros is
// preallocated space. mu is held.
func (x *Offsets) ensureCount() error {
	if x.counted.Load() {
		return nil
	}
	last := OffsetEntry{-1, -1}
	return x.Index.ensureCount(func(i int, b []byte) bool {
		e := x.Parse(b)
		if e.Position == 0 && e.Offset == x.File.Base() ||
			e.Offset <= last.Offset || e.Position <= last.Position || e.Position >= x.segmentSize {
			return false
		}
		last = e
		return true
	})
}

// MaybeAdd adds an entry, unless the index is full or discarded.
func (x *Offsets) MaybeAdd(offset, position int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ensureCount(); err != nil {
		return err
	}
	if x.discarded || x.Index.full(0) {
		return nil
	}
	var e [OffsetEntrySize]byte
	binary.BigEndian.PutUint32(e[:], uint32(offset-x.File.Base()))
	binary.BigEndian.PutUint32(e[4:], uint32(position))
	return x.append(e[:])
}

// Full reports whether no entry can be added.
func (x *Offsets) Full() (bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.ensureCount()
	return x.Index.full(0), err
}

// Bytes returns the size of the entries.
func (x *Offsets) Bytes() (int64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.ensureCount()
	return int64(x.count) * int64(x.EntrySize), err
}

// Lookup returns the last entry at or below offset, if there is one.
func (x *Offsets) Lookup(offset int64) (OffsetEntry, bool, error) {
	return x.LookupAs(env.OwnRead, offset)
}

// LookupAs is Lookup with reads of a class.
func (x *Offsets) LookupAs(class env.ReadClass, offset int64) (OffsetEntry, bool, error) {
	return x.find(class, 0.5 /* start in the middle */, func(e OffsetEntry) bool { return e.Offset <= offset })
}

// Last returns the last entry; ok is false if there is none. complete is false if damage has made
// later entries unusable.
func (x *Offsets) Last() (e OffsetEntry, ok, complete bool, err error) {
	e, ok, err = x.Lookup(math.MaxInt64)
	x.mu.Lock()
	defer x.mu.Unlock()
	return e, ok, !x.damaged && !x.discarded, err
}

// HasInvalidEntries reports whether the valid entries in the file are followed by invalid ones.
// That is the case, for example, if the segment has lost batches that the index still lists.
func (x *Offsets) HasInvalidEntries() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.damaged
}

// Before returns the last entry at or below a file position, if there is one. size is the size of
// the segment, and is used to guess where in the index that entry is.
func (x *Offsets) Before(class env.ReadClass, position, size int64) (OffsetEntry, bool, error) {
	return x.find(class, float64(position)/float64(size), func(e OffsetEntry) bool { return e.Position <= position })
}

// find returns the last entry for which notAbove is true. fraction, from 0 to 1, says how far into
// the index the search starts.
func (x *Offsets) find(class env.ReadClass, fraction float64, notAbove func(OffsetEntry) bool) (OffsetEntry, bool, error) {
	if class == env.ConsumerReadIfCached && !x.counted.Load() {
		return OffsetEntry{}, false, env.ErrDiskBusy // counting reads the whole file, and holds mu
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ensureCount(); err != nil {
		return OffsetEntry{}, false, err
	}
	var e [OffsetEntrySize]byte
	i, err := x.searchUnlocked(class, e[:], int(fraction*float64(x.written())), func(e []byte) bool { return notAbove(x.Parse(e)) })
	if err != nil || i < 0 {
		return OffsetEntry{}, false, err
	}
	return x.Parse(e[:]), true, nil
}

// Truncate drops the entries at or above offset.
func (x *Offsets) Truncate(offset int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ensureCount(); err != nil {
		return err
	}
	var e [OffsetEntrySize]byte
	i, err := x.search(e[:], x.written()/2, func(e []byte) bool { return x.Parse(e).Offset < offset })
	if err != nil {
		return err
	}
	return x.truncateEntries(i + 1)
}

// Init ties the index to its segment. It precedes every other call.
func (x *Offsets) Init(name *filecache.SegmentName) {
	x.EntrySize = OffsetEntrySize
	x.File.Init(name, layout.OffsetIndexSuffix)
}

// SetSegmentSize sets the size of the segment on disk. When the index file is read, entries that
// point to or past that size are treated as invalid.
func (x *Offsets) SetSegmentSize(size int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.segmentSize = size
}
