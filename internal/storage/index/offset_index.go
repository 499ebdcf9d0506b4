package index

import (
	"encoding/binary"
	"math"

	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Offsets maps the last offset of some batches to where they begin.
type Offsets struct {
	Index
	size int64 // of the segment when it was opened: no entry that the file has then leads behind it
}

// OffsetEntry is an entry: a batch with an offset, its last one, begins at position.
type OffsetEntry struct{ Offset, Position int64 }

func (x *Offsets) Parse(e []byte) OffsetEntry {
	return OffsetEntry{x.File.Base() + int64(binary.BigEndian.Uint32(e)), int64(binary.BigEndian.Uint32(e[4:]))}
}

// ready reads how many entries there are: offsets and positions must rise, positions below the size of the segment. mu is held.
func (x *Offsets) ready() error {
	if x.known {
		return nil
	}
	last := OffsetEntry{-1, -1}
	return x.Index.ready(func(i int, b []byte) bool {
		e := x.Parse(b)
		if e.Position == 0 && e.Offset == x.File.Base() || e.Offset <= last.Offset || e.Position <= last.Position || e.Position >= x.size {
			return false
		}
		last = e
		return true
	})
}

func (x *Offsets) MaybeAdd(offset, position int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ready(); err != nil {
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

func (x *Offsets) Full() (bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.ready()
	return x.Index.full(0), err
}

// Bytes is what the entries take.
func (x *Offsets) Bytes() (int64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.ready()
	return int64(x.count) * int64(x.EntrySize), err
}

// Lookup finds the last entry at or below offset; false if there is none.
func (x *Offsets) Lookup(offset int64) (OffsetEntry, bool, error) {
	return x.find(0.5, func(e OffsetEntry) bool { return e.Offset <= offset })
}

// Last is the last entry. sound says that it is the last that was ever added.
func (x *Offsets) Last() (e OffsetEntry, ok, sound bool, err error) {
	e, ok, err = x.Lookup(math.MaxInt64)
	x.mu.Lock()
	defer x.mu.Unlock()
	return e, ok, !x.damaged && !x.discarded, err
}

// LeadsBehind says that there was an entry of a batch that is not in the file of the records.
func (x *Offsets) LeadsBehind() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.damaged
}

// Before finds the entry with the largest position that is at most position, in a segment of some size.
func (x *Offsets) Before(position, size int64) (OffsetEntry, bool, error) {
	return x.find(float64(position)/float64(size), func(e OffsetEntry) bool { return e.Position <= position })
}

// find looks first at a part of the entries: 0 is the first, 1 the last.
func (x *Offsets) find(part float64, notAbove func(OffsetEntry) bool) (OffsetEntry, bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ready(); err != nil {
		return OffsetEntry{}, false, err
	}
	var e [OffsetEntrySize]byte
	i, err := x.search(e[:], int(part*float64(x.written())), func(e []byte) bool { return notAbove(x.Parse(e)) })
	if err != nil || i < 0 {
		return OffsetEntry{}, false, err
	}
	return x.Parse(e[:]), true, nil
}

// Truncate forgets entries of offsets at or above offset.
func (x *Offsets) Truncate(offset int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.ready(); err != nil {
		return err
	}
	var e [OffsetEntrySize]byte
	i, err := x.search(e[:], x.written()/2, func(e []byte) bool { return x.Parse(e).Offset < offset })
	if err != nil {
		return err
	}
	return x.cut(i + 1)
}

// Init ties the index to its segment. It precedes every other call.
func (x *Offsets) Init(name *filecache.SegmentName) {
	x.EntrySize = OffsetEntrySize
	x.File.Init(name, layout.OffsetIndexSuffix)
}

// SetSegmentSize sets the position that no entry read from the file may reach.
func (x *Offsets) SetSegmentSize(size int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.size = size
}
