package filecache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// defaultOpenFiles is how many files logs keep open if nothing is said about it, and the process may have twice as many.
const defaultOpenFiles = 4096

// maxOpenFiles bounds the quarter of a higher descriptor limit that logs take. With fewer files than
// busy partitions, every append opens one.
const maxOpenFiles = 65536

// Cache are the files that logs have open: opened when they are needed, and closed again, those first that were not used for long,
// when there are more than a limit. Files that somebody uses at the moment stay open, even above it.
type Cache struct {
	fsys  env.FS
	limit int

	mu   sync.Mutex
	ring []*Handle
	hand int
	over atomic.Bool // the last trim left more than limit
}

// New bounds the open files of some logs. A limit below 1 leaves as many to others, sockets above all.
func New(fsys env.FS, limit int) *Cache {
	if limit < 1 {
		limit = DefaultLimit(fsys.FileLimit())
	}
	return &Cache{fsys: fsys, limit: limit}
}

// DefaultLimit is the share of a process's open file limit that logs take.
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

// Count is how many are open now.
func (c *Cache) Count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.ring)
}

// Handle is an open file that is closed when neither its lazyFile nor anybody else needs it any more.
type Handle struct {
	env.File
	owner *File
	refs  atomic.Int32 // the owner's, and those of who uses it
	used  atomic.Bool  // since the hand was here last
	// unsynced: closed files are synced all the same, but an error of the disk that comes meanwhile might be lost with the
	// file's place in the system's memory. So files with nothing to sync are closed first.
	unsynced atomic.Bool

	at int // in the ring; guarded by OpenFiles.mu
}

// WriteAt notes that there is something to sync.
func (o *Handle) WriteAt(b []byte, at int64) (int, error) {
	o.noteChange()
	return o.File.WriteAt(b, at)
}

// Truncate notes that there is something to sync.
func (o *Handle) Truncate(size int64) error {
	o.noteChange()
	return o.File.Truncate(size)
}

func (o *Handle) noteChange() {
	if !o.unsynced.Load() {
		o.unsynced.Store(true)
	}
}

// Sync makes the file durable.
func (o *Handle) Sync() error {
	o.unsynced.Store(false) // before: what is written meanwhile may not be covered
	return o.File.Sync()
}

// ReadFailed implements env.FileOwner. The mark outlives the handle.
func (o *Handle) ReadFailed() { o.owner.failedRead.Store(true) }

// HasFailedRead reports whether ReadFailed was ever called for the file.
func (o *Handle) HasFailedRead() bool { return o.owner.failedRead.Load() }

// Unpin is how a reader gives it up.
func (o *Handle) Unpin() { _ = o.release() }

func (o *Handle) release() error {
	if o.refs.Add(-1) == 0 {
		return o.Close()
	}
	return nil
}

// add takes a file that was just opened, and closes another if there are too many.
func (c *Cache) add(o *Handle) {
	c.mu.Lock()
	o.at = len(c.ring)
	c.ring = append(c.ring, o)
	c.trimUnlock()
}

// trimUnlock closes the files above the limit that nobody uses, and releases mu.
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
		v.owner.noteClosed(v.release())
	}
}

// looks is how many files that could be closed are looked at to find one with nothing to sync.
const looks = 64

// takeVictim finds a file to be closed and takes it from its owner; nil if all are in use. mu is held.
func (c *Cache) takeVictim() *Handle {
	var second *Handle
	seen := 0
	for range 2 * len(c.ring) {
		c.hand++
		if c.hand >= len(c.ring) {
			c.hand = 0
		}
		o := c.ring[c.hand]
		if o.used.Swap(false) || o.refs.Load() > 1 {
			continue
		}
		if o.unsynced.Load() && seen < looks {
			seen++
			if second == nil {
				second = o
			}
			continue
		}
		if c.take(o) {
			return o
		}
	}
	if second != nil && c.take(second) {
		return second
	}
	return nil
}

// take closes o for its owner if nobody uses it. mu is held; the owner, who locks first itself and mu then, is not waited for.
func (c *Cache) take(o *Handle) bool {
	f := o.owner
	if !f.mu.TryLock() {
		return false
	}
	defer f.mu.Unlock()
	if f.file != o || o.refs.Load() > 1 {
		return false
	}
	f.file = nil
	c.removeLocked(o)
	return true
}

func (c *Cache) remove(o *Handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(o)
}

func (c *Cache) removeLocked(o *Handle) {
	last := c.ring[len(c.ring)-1]
	c.ring[o.at], last.at = last, o.at
	c.ring[len(c.ring)-1] = nil
	c.ring = c.ring[:len(c.ring)-1]
}

// SegmentName says where the files of a segment are.
type SegmentName struct {
	Files *Cache
	Dir   string
	Base  int64
}

func (n *SegmentName) Path(suffix string) string {
	return filepath.Join(n.Dir, layout.OffsetName(n.Base, suffix))
}

// File is one of the files of a segment, open or not.
type File struct {
	name   *SegmentName
	suffix string
	mark   atomic.Pointer[string] // behind the name: of a file that does not belong to the log yet

	mu    sync.Mutex
	file  *Handle
	ended bool

	failedRead atomic.Bool
	err        atomic.Pointer[error] // of closing the file when others were needed
}

func (f *File) Path() string {
	if mark := f.mark.Load(); mark != nil {
		return f.name.Path(f.suffix) + *mark
	}
	return f.name.Path(f.suffix)
}

// Rename gives the file another mark. It need not be there.
func (f *File) Rename(mark string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.Path()
	f.mark.Store(&mark)
	if err := f.name.Files.fsys.Rename(from, f.Path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rename %s: %w", from, err)
	}
	return nil
}

// Acquire opens the file if it is not open, and keeps it open until release.
func (f *File) Acquire() (*Handle, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.acquireLocked()
}

func (f *File) acquireLocked() (*Handle, error) {
	if o := f.file; o != nil {
		o.refs.Add(1)
		if !o.used.Load() {
			o.used.Store(true)
		}
		return o, nil
	}
	if f.ended {
		return nil, fmt.Errorf("%s: %w", f.Path(), fs.ErrClosed)
	}
	if err := f.err.Load(); err != nil {
		return nil, *err
	}
	flags := os.O_RDWR
	if f.suffix != layout.LogSuffix { // an index may be missing and be written to again; a segment without records is none
		flags |= os.O_CREATE
	}
	file, err := f.name.Files.fsys.Open(f.Path(), flags, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", f.Path(), err)
	}
	f.setLocked(file)
	f.file.refs.Add(1)
	return f.file, nil
}

// setLocked makes an open file this one.
func (f *File) setLocked(file env.File) {
	o := &Handle{File: file, owner: f}
	o.refs.Store(1)
	o.used.Store(true)
	f.file = o
	f.name.Files.add(o)
}

// noteClosed keeps an error of closing for who uses the file next.
func (f *File) noteClosed(err error) {
	if err == nil {
		return
	}
	err = fmt.Errorf("close %s: %w", f.Path(), err)
	f.err.Store(&err)
}

// Touch makes the file if it is not there.
func (f *File) Touch() error {
	file, err := f.name.Files.fsys.Open(f.Path(), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return fmt.Errorf("create %s: %w", f.Path(), err)
	}
	return file.Close()
}

// Use runs fn with the open file.
func (f *File) Use(fn func(o *Handle) error) error {
	o, err := f.Acquire()
	if err != nil {
		return err
	}
	return errors.Join(fn(o), o.release())
}

// End closes the file for good, once the last who uses it is done.
func (f *File) End() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ended = true
	return f.closeLocked()
}

// closeLocked closes the file until it is needed again.
func (f *File) closeLocked() error {
	o := f.file
	if o == nil {
		if err := f.err.Load(); err != nil {
			return *err
		}
		return nil
	}
	f.file = nil
	f.name.Files.remove(o)
	return o.release()
}

func CopyFile(fsys env.FS, from env.File, path string, size int64) (env.File, error) {
	to, err := fsys.Open(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, 1<<20)
	for at := int64(0); at < size; {
		n := min(size-at, int64(len(buf)))
		if _, err := from.ReadAt(buf[:n], at); err != nil {
			return nil, errors.Join(err, to.Close())
		}
		if _, err := to.WriteAt(buf[:n], at); err != nil {
			return nil, errors.Join(err, to.Close())
		}
		at += n
	}
	if err := to.Sync(); err != nil {
		return nil, errors.Join(err, to.Close())
	}
	return to, nil
}

// Cut shortens the file of the records for good. Where somebody reads it, a copy takes its place.
func (f *File) Cut(size int64) (copied bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	o, err := f.acquireLocked()
	if err != nil {
		return false, err
	}
	defer o.Unpin()
	if o.refs.Load() == 2 { // the segment's and ours
		if err := o.Truncate(size); err != nil {
			return false, fmt.Errorf("truncate segment %s to %d: %w", o.Name(), size, err)
		}
		if err := o.Sync(); err != nil {
			return false, fmt.Errorf("sync segment %s: %w", o.Name(), err)
		}
		return false, nil
	}
	path, fsys := f.Path(), f.name.Files.fsys
	next, err := CopyFile(fsys, o, path+layout.TruncatedSuffix, size)
	if err != nil {
		return false, fmt.Errorf("copy segment %s: %w", path, err)
	}
	if err := fsys.Rename(path+layout.TruncatedSuffix, path); err != nil {
		return false, errors.Join(err, next.Close())
	}
	if err := f.closeLocked(); err != nil {
		return false, errors.Join(err, next.Close())
	}
	f.setLocked(next)
	return true, nil
}

// Init names the file. It precedes every other call.
func (f *File) Init(name *SegmentName, suffix string) { f.name, f.suffix = name, suffix }

// Base returns the base offset of the file's segment.
func (f *File) Base() int64 { return f.name.Base }

// FS returns the file system that holds the file.
func (f *File) FS() env.FS { return f.name.Files.fsys }

// SetMark sets the extra suffix of a file that has not been created yet.
func (f *File) SetMark(mark string) { f.mark.Store(&mark) }

// Evict closes the file until it is needed again.
func (f *File) Evict() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closeLocked()
}
