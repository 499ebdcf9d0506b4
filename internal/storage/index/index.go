package index

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"
	"sync"

	"github.com/ottla-io/ottla/internal/storage/filecache"
)

// Sizes of index entries: offset - base and position; time and offset - base.
const (
	OffsetEntrySize = 8
	TimeEntrySize   = 12
)

// keptEntries is how many new entries an index keeps in memory until it writes them. After a crash the index of a segment that was
// written to is made again, whatever is in the file.
const keptEntries = 64

// Index is the file of an offset or time index: entries of one size, rising by their first field. An index that is written to is
// preallocated with zeros, and cut to its entries when its segment is rolled or closed in order. Entries are found by reading the
// file; nothing of it is kept in memory but the last few entries.
type Index struct {
	File      filecache.File
	EntrySize int
	maxBytes  int // 0: read only

	mu       sync.Mutex
	known    bool   // count is; else it is found out from the file
	count    int    // entries
	kept     []byte // the last of them, if they are not in the file yet
	reserved bool   // the file was preallocated
	unsynced bool
	// discarded: the file was removed because it was wrong, and the next life makes it. Until then the index is empty and stays so.
	discarded bool
	// damaged: behind the entries that count there is something that is no preallocated space.
	damaged bool
}

// ready finds out how many entries the file has, if nobody knows. mu is held.
func (x *Index) ready(valid func(i int, entry []byte) bool) error {
	if x.known {
		return nil
	}
	n, err := x.countEntries(valid)
	if err != nil {
		return err
	}
	x.count, x.known = n, true
	return nil
}

// countEntries counts the entries up to the first that is zero, where preallocated space begins, or that cannot be right.
func (x *Index) countEntries(valid func(i int, entry []byte) bool) (n int, err error) {
	err = x.File.Use(func(f *filecache.Handle) error {
		size, err := f.Size()
		if err != nil {
			return fmt.Errorf("size of index %s: %w", f.Name(), err)
		}
		buf := make([]byte, 512*x.EntrySize)
		for pos := int64(0); pos < size; pos += int64(len(buf)) {
			want := min(int64(len(buf)), size-pos)
			got, err := f.ReadAt(buf[:want], pos)
			if err != nil && !errors.Is(err, io.EOF) {
				return fmt.Errorf("read index %s at %d: %w", f.Name(), pos, err)
			}
			for b := buf[:got]; len(b) >= x.EntrySize; b = b[x.EntrySize:] {
				if e := b[:x.EntrySize]; !valid(n, e) {
					x.damaged = slices.ContainsFunc(e, func(c byte) bool { return c != 0 })
					return nil
				}
				n++
			}
			if int64(got) < want {
				return nil
			}
		}
		return nil
	})
	return n, err
}

// written is how many entries are in the file. mu is held.
func (x *Index) written() int { return x.count - len(x.kept)/x.EntrySize }

// full says that there is no room for another entry, slots of which stay free. mu is held.
func (x *Index) full(slots int) bool {
	return !x.discarded && (x.count+slots)*x.EntrySize >= x.maxBytes-x.maxBytes%x.EntrySize
}

// append adds an entry behind the last. mu is held.
func (x *Index) append(entry []byte) error {
	if err := x.reserve(); err != nil {
		return err
	}
	if x.kept == nil {
		x.kept = make([]byte, 0, keptEntries*x.EntrySize)
	}
	if len(x.kept)+x.EntrySize > cap(x.kept) {
		if err := x.writeKept(); err != nil {
			return err
		}
	}
	x.kept = append(x.kept, entry...)
	x.count++
	return nil
}

// writeKept brings all entries into the file. mu is held.
func (x *Index) writeKept() error {
	if len(x.kept) == 0 {
		return nil
	}
	x.unsynced = true
	err := x.File.Use(func(f *filecache.Handle) error {
		_, err := f.WriteAt(x.kept, int64(x.written())*int64(x.EntrySize))
		return err
	})
	if err != nil {
		return fmt.Errorf("write index: %w", err)
	}
	x.kept = x.kept[:0]
	return nil
}

// searchBlock is how many entries a search reads at once.
const searchBlock = 64

// searchBuffers hold entries while they are searched.
var searchBuffers = sync.Pool{New: func() any { b := make([]byte, searchBlock*TimeEntrySize); return &b }}

// search finds the last entry for which notAbove holds and gives its number; -1 if there is none. buf has it. It looks first where
// somebody guesses that it is. mu is held.
func (x *Index) search(buf []byte, guess int, notAbove func(entry []byte) bool) (int, error) {
	n := x.written()
	if len(x.kept) > 0 && notAbove(x.kept[:x.EntrySize]) {
		return n + x.searchEntries(x.kept, buf, notAbove), nil
	}
	if n == 0 {
		return -1, nil
	}
	pooled := searchBuffers.Get().(*[]byte)
	defer searchBuffers.Put(pooled)
	low := -1
	err := x.File.Use(func(f *filecache.Handle) error {
		high := n // notAbove(low) && !notAbove(high)
		for high-low > 1 {
			from := max(low+1, min(guess-searchBlock/2, high-searchBlock))
			block := (*pooled)[:min(searchBlock, high-from)*x.EntrySize]
			if _, err := f.ReadAt(block, int64(from)*int64(x.EntrySize)); err != nil {
				return fmt.Errorf("read index %s from entry %d on: %w", f.Name(), from, err)
			}
			last := x.searchEntries(block, buf, notAbove)
			if last >= 0 {
				low = from + last
			}
			if (last+1)*x.EntrySize < len(block) {
				high = from + last + 1
			}
			guess = int(uint(low+high) / 2)
		}
		return nil
	})
	return low, err
}

// searchEntries is search among some entries.
func (x *Index) searchEntries(entries, buf []byte, notAbove func(entry []byte) bool) int {
	entry := func(i int) []byte { return entries[i*x.EntrySize : (i+1)*x.EntrySize] }
	above := sort.Search(len(entries)/x.EntrySize, func(i int) bool { return !notAbove(entry(i)) })
	if above > 0 {
		copy(buf, entry(above-1))
	}
	return above - 1
}

// reserve makes the file as large as it may grow, as Kafka's are that are written to. mu is held.
func (x *Index) reserve() error {
	if x.reserved || x.maxBytes == 0 {
		return nil
	}
	x.reserved = true
	return x.resize(int64(max(x.maxBytes, x.count*x.EntrySize)))
}

// Limit says how large the file may grow.
func (x *Index) Limit(maxBytes int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.maxBytes = maxBytes - maxBytes%x.EntrySize
}

// Trim cuts the file to its entries. Where nobody looked for them nothing was added, and the file is as the last life left it.
func (x *Index) Trim() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.known || x.discarded || x.maxBytes == 0 {
		return nil
	}
	if err := x.writeKept(); err != nil {
		return err
	}
	x.kept, x.reserved = nil, false
	return x.resize(int64(x.count) * int64(x.EntrySize))
}

// resize changes the size of the file if that is another one. mu is held.
func (x *Index) resize(size int64) error {
	return x.File.Use(func(f *filecache.Handle) error {
		if have, err := f.Size(); err == nil && have == size {
			return nil
		}
		x.unsynced = true
		if err := f.Truncate(size); err != nil {
			return fmt.Errorf("resize index %s: %w", f.Name(), err)
		}
		return nil
	})
}

// cut forgets all entries from n on. What was preallocated is zero again. mu is held.
func (x *Index) cut(n int) error {
	if n >= x.count {
		return nil
	}
	if w := x.written(); n >= w {
		x.kept, x.count = x.kept[:(n-w)*x.EntrySize], n
		return nil
	}
	x.kept, x.count = nil, n
	if err := x.resize(int64(n) * int64(x.EntrySize)); err != nil {
		return err
	}
	if x.reserved {
		x.reserved = false
		return x.reserve()
	}
	return nil
}

// Reset forgets everything, also what the file holds.
func (x *Index) Reset() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.known, x.count, x.kept, x.reserved, x.discarded, x.damaged = true, 0, nil, false, false, false
	x.unsynced = true // even if the file is empty now: what a life before has cut off may come back
	return x.resize(0)
}

// Discard removes an index that cannot be right: positions are found without it, and the next life makes it again.
func (x *Index) Discard() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.known, x.count, x.kept, x.reserved, x.unsynced, x.discarded, x.damaged = true, 0, nil, false, false, true, false
	err := x.File.Evict()
	if err2 := x.File.FS().Remove(x.File.Path()); err2 != nil && !errors.Is(err2, fs.ErrNotExist) {
		err = errors.Join(err, err2)
	}
	return err
}

func (x *Index) Sync() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.writeKept(); err != nil {
		return err
	}
	if !x.unsynced {
		return nil
	}
	x.unsynced = false
	if err := x.File.Use((*filecache.Handle).Sync); err != nil {
		return fmt.Errorf("sync index: %w", err)
	}
	return nil
}

func (x *Index) Close() error { return x.File.End() }
