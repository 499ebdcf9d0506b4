package index

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/filecache"
)

// The sizes of index entries in bytes.
const (
	OffsetEntrySize = 8  // a 4-byte relative offset and a 4-byte position
	TimeEntrySize   = 12 // an 8-byte timestamp and a 4-byte relative offset
)

// bufferedEntries is how many new entries an index holds in memory before it writes them. Losing
// them is harmless, because recovery rebuilds the active segment's indexes.
const bufferedEntries = 64

// Index is Kafka's AbstractIndex: a file of fixed-size entries in ascending order. The file of the
// active segment's index is preallocated with zeros, and is trimmed to its entries when the segment
// rolls. Unlike in Kafka, the file is not memory-mapped: lookups read it.
type Index struct {
	File      filecache.File
	EntrySize int
	maxBytes  int // the limit on the file's size; 0 if the index is only read

	mu           sync.Mutex
	counted      atomic.Bool // count is valid; otherwise it must be read from the file
	count        int         // the number of entries, including the buffered ones
	buffered     []byte      // the last entries, not yet written to the file
	preallocated bool        // the file has been extended to maxBytes
	unsynced     bool
	// discarded is set once the file has been removed because it did not match the segment. The
	// index then stays empty until the next start rebuilds it.
	discarded bool
	// damaged is set if the valid entries are followed by something other than zeros.
	damaged bool
	// removals counts the changes that take entries out of the file.
	removals uint32
}

// ensureCount counts the file's entries on first use. mu is held.
func (x *Index) ensureCount(valid func(i int, entry []byte) bool) error {
	if x.counted.Load() {
		return nil
	}
	n, err := x.countEntries(valid)
	if err != nil {
		return err
	}
	x.count = n
	x.counted.Store(true)
	return nil
}

// countEntries counts the entries up to the first invalid one, which is normally preallocated
// zeros.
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

// written returns the number of entries in the file. mu is held.
func (x *Index) written() int { return x.count - len(x.buffered)/x.EntrySize }

// full reports whether the index has no space for another entry, if keepFree slots must stay
// unused. mu is held.
func (x *Index) full(keepFree int) bool {
	return !x.discarded && (x.count+keepFree)*x.EntrySize >= x.maxBytes-x.maxBytes%x.EntrySize
}

// append adds an entry. mu is held.
func (x *Index) append(entry []byte) error {
	if err := x.preallocate(); err != nil {
		return err
	}
	if x.buffered == nil {
		x.buffered = make([]byte, 0, bufferedEntries*x.EntrySize)
	}
	if len(x.buffered)+x.EntrySize > cap(x.buffered) {
		if err := x.writeBuffered(); err != nil {
			return err
		}
	}
	x.buffered = append(x.buffered, entry...)
	x.count++
	return nil
}

// writeBuffered writes the buffered entries to the file. mu is held.
func (x *Index) writeBuffered() error {
	if len(x.buffered) == 0 {
		return nil
	}
	x.unsynced = true
	err := x.File.Use(func(f *filecache.Handle) error {
		_, err := f.WriteAt(x.buffered, int64(x.written())*int64(x.EntrySize))
		return err
	})
	if err != nil {
		return fmt.Errorf("write index: %w", err)
	}
	x.buffered = x.buffered[:0]
	return nil
}

// searchBlock is how many entries a search reads at once.
const searchBlock = 64

// searchBuffers hold entries while they are searched.
var searchBuffers = sync.Pool{New: func() any { b := make([]byte, searchBlock*TimeEntrySize); return &b }}

// search finds the last entry for which notAbove is true; notAbove must be true for a prefix of the
// entries. It returns that entry's index, or -1, and copies the entry to buf. It is a binary search
// over blocks of entries, starting with the block around index guess. mu is held.
func (x *Index) search(buf []byte, guess int, notAbove func(entry []byte) bool) (i int, err error) {
	n := x.written()
	if !x.needsFile(notAbove) {
		return n + x.searchEntries(x.buffered, buf, notAbove), nil
	}
	err = x.File.Use(func(f *filecache.Handle) (err error) {
		i, err = x.searchFile(f, n, buf, guess, notAbove)
		return err
	})
	return i, err
}

// needsFile reports whether a search cannot end among the buffered entries. mu is held.
func (x *Index) needsFile(notAbove func(entry []byte) bool) bool {
	return x.written() > 0 && (len(x.buffered) == 0 || !notAbove(x.buffered[:x.EntrySize]))
}

// searchUnlocked is search for a reader that may queue for the disk. It releases mu meanwhile, which
// appends and other readers need.
func (x *Index) searchUnlocked(class env.ReadClass, buf []byte, guess int, notAbove func(entry []byte) bool) (int, error) {
	for x.needsFile(notAbove) {
		f, err := x.File.Acquire()
		if err != nil {
			return -1, err
		}
		n, removals := x.written(), x.removals
		x.mu.Unlock()
		i, err := x.searchFile(env.WithReadClass(f.File, class), n, buf, guess, notAbove)
		f.Unpin()
		x.mu.Lock()
		if x.removals == removals {
			return i, err
		}
	}
	return x.search(buf, guess, notAbove)
}

// searchFile is search over the first n entries of the file. It needs no lock.
func (x *Index) searchFile(f env.File, n int, buf []byte, guess int, notAbove func(entry []byte) bool) (int, error) {
	pooled := searchBuffers.Get().(*[]byte)
	defer searchBuffers.Put(pooled)
	low, high := -1, n // invariant: notAbove is true for entry low, and false for entry high
	for high-low > 1 {
		from := max(low+1, min(guess-searchBlock/2, high-searchBlock))
		block := (*pooled)[:min(searchBlock, high-from)*x.EntrySize]
		if _, err := f.ReadAt(block, int64(from)*int64(x.EntrySize)); err != nil {
			return -1, fmt.Errorf("read index %s from entry %d on: %w", f.Name(), from, err)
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
	return low, nil
}

// searchEntries is search over entries in memory.
func (x *Index) searchEntries(entries, buf []byte, notAbove func(entry []byte) bool) int {
	entry := func(i int) []byte { return entries[i*x.EntrySize : (i+1)*x.EntrySize] }
	above := sort.Search(len(entries)/x.EntrySize, func(i int) bool { return !notAbove(entry(i)) })
	if above > 0 {
		copy(buf, entry(above-1))
	}
	return above - 1
}

// preallocate extends the file to its maximum size, as Kafka does. mu is held.
func (x *Index) preallocate() error {
	if x.preallocated || x.maxBytes == 0 {
		return nil
	}
	x.preallocated = true
	return x.resize(int64(max(x.maxBytes, x.count*x.EntrySize)))
}

// Limit sets the file's maximum size.
func (x *Index) Limit(maxBytes int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.maxBytes = maxBytes - maxBytes%x.EntrySize
}

// Seal writes the last entries, so that the file has them all before its zeros.
func (x *Index) Seal() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.writeBuffered()
}

// Trim cuts off the preallocated space. It does nothing if the index has not been used since it was
// loaded, because its file is then unchanged.
func (x *Index) Trim() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.counted.Load() || x.discarded || x.maxBytes == 0 {
		return nil
	}
	if err := x.writeBuffered(); err != nil {
		return err
	}
	x.buffered, x.preallocated = nil, false
	return x.resize(int64(x.count) * int64(x.EntrySize))
}

// resize sets the file's size, if it differs. mu is held.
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

// truncateEntries keeps the first n entries, and leaves zeros in place of the others. mu is held.
func (x *Index) truncateEntries(n int) error {
	if n >= x.count {
		return nil
	}
	if w := x.written(); n >= w {
		x.buffered, x.count = x.buffered[:(n-w)*x.EntrySize], n
		return nil
	}
	x.removals++
	x.buffered, x.count = nil, n
	if err := x.resize(int64(n) * int64(x.EntrySize)); err != nil {
		return err
	}
	if x.preallocated {
		x.preallocated = false
		return x.preallocate()
	}
	return nil
}

// Reset empties the index and its file.
func (x *Index) Reset() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.counted.Store(true)
	x.removals++
	x.count, x.buffered = 0, nil
	x.preallocated, x.discarded, x.damaged = false, false, false
	x.unsynced = true // sync even a file that is already empty, because its truncation may not be durable
	return x.resize(0)
}

// Discard removes the file of an index that does not match its segment. Lookups then scan the
// segment, until the next start rebuilds the index.
func (x *Index) Discard() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.counted.Store(true)
	x.removals++
	x.count, x.buffered = 0, nil
	x.preallocated, x.unsynced, x.damaged = false, false, false
	x.discarded = true
	err := x.File.Evict()
	if removeErr := x.File.FS().Remove(x.File.Path()); removeErr != nil && !errors.Is(removeErr, fs.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	return err
}

// Sync writes the buffered entries, and fsyncs the file if it has changed.
func (x *Index) Sync() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.writeBuffered(); err != nil {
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

// Close closes the file permanently.
func (x *Index) Close() error { return x.File.End() }
