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

// SegmentName locates the files of a segment.
type SegmentName struct {
	Files *Cache
	Dir   string
	Base  int64
}

// Path returns the path of the segment's file with the given suffix.
func (n *SegmentName) Path(suffix string) string {
	return filepath.Join(n.Dir, layout.OffsetName(n.Base, suffix))
}

// File is one of the files of a segment, open or not.
type File struct {
	name        *SegmentName
	suffix      string
	extraSuffix atomic.Pointer[string] // such as .cleaned or .swap, while the file is not yet part of the log

	mu            sync.Mutex
	handle        *Handle // nil while the file is not open
	closedForGood bool    // End has been called

	failedRead atomic.Bool           // see Handle.ReadFailed
	closeErr   atomic.Pointer[error] // the error from closing the file when it was evicted
}

// Init names the file. It precedes every other call.
func (f *File) Init(name *SegmentName, suffix string) { f.name, f.suffix = name, suffix }

// Base returns the base offset of the file's segment.
func (f *File) Base() int64 { return f.name.Base }

// FS returns the file system that holds the file.
func (f *File) FS() env.FS { return f.name.Files.fsys }

// Path returns the file's current path.
func (f *File) Path() string {
	if mark := f.extraSuffix.Load(); mark != nil {
		return f.name.Path(f.suffix) + *mark
	}
	return f.name.Path(f.suffix)
}

// SetMark sets an extra suffix, such as .cleaned, for a file that has not been created yet.
func (f *File) SetMark(mark string) { f.extraSuffix.Store(&mark) }

// Rename renames the file so that it has mark as its extra suffix; "" removes the extra suffix. A
// missing file is not an error.
func (f *File) Rename(mark string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.Path()
	f.extraSuffix.Store(&mark)
	if err := f.name.Files.fsys.Rename(from, f.Path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rename %s: %w", from, err)
	}
	return nil
}

// Acquire opens the file if necessary, and pins it: the file stays open until Handle.Unpin.
func (f *File) Acquire() (*Handle, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.acquireLocked()
}

func (f *File) acquireLocked() (*Handle, error) {
	if h := f.handle; h != nil {
		h.refs.Add(1)
		if !h.used.Load() {
			h.used.Store(true)
		}
		return h, nil
	}
	if f.closedForGood {
		return nil, fmt.Errorf("%s: %w", f.Path(), fs.ErrClosed)
	}
	if err := f.closeErr.Load(); err != nil {
		return nil, *err
	}
	flags := os.O_RDWR
	if f.suffix != layout.LogSuffix { // create a missing index, but never hide a missing records file
		flags |= os.O_CREATE
	}
	file, err := f.name.Files.fsys.Open(f.Path(), flags, 0o644)
	if err != nil {
		return nil, err
	}
	f.setLocked(file)
	f.handle.refs.Add(1)
	return f.handle, nil
}

// setLocked makes file the open handle. f.mu is held.
func (f *File) setLocked(file env.File) {
	h := &Handle{File: file, owner: f}
	h.refs.Store(1)
	h.used.Store(true)
	f.handle = h
	f.name.Files.add(h)
}

// recordCloseError keeps an error from closing an evicted file, so that the file's next user gets
// it.
func (f *File) recordCloseError(err error) {
	if err == nil {
		return
	}
	err = fmt.Errorf("close %s: %w", f.Path(), err)
	f.closeErr.Store(&err)
}

// Touch creates the file if it does not exist.
func (f *File) Touch() error {
	file, err := f.name.Files.fsys.Open(f.Path(), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return file.Close()
}

// Use runs fn with the open file.
func (f *File) Use(fn func(h *Handle) error) error {
	h, err := f.Acquire()
	if err != nil {
		return err
	}
	return errors.Join(fn(h), h.release())
}

// Evict closes the file until it is needed again.
func (f *File) Evict() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closeLocked()
}

// End closes the file permanently, once its last user has unpinned it.
func (f *File) End() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closedForGood = true
	return f.closeLocked()
}

// closeLocked closes the file until it is needed again. f.mu is held.
func (f *File) closeLocked() error {
	h := f.handle
	if h == nil {
		if err := f.closeErr.Load(); err != nil {
			return *err
		}
		return nil
	}
	f.handle = nil
	f.name.Files.remove(h)
	return h.release()
}

// Cut durably truncates a segment's records file to size bytes. If a reader has the file pinned,
// Cut renames a truncated copy over it instead, so that the bytes that the reader is sending stay
// intact. copied is then true, and the caller must sync the directory.
func (f *File) Cut(size int64) (copied bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h, err := f.acquireLocked()
	if err != nil {
		return false, err
	}
	defer h.Unpin()
	if h.refs.Load() == 2 { // no reader: the only references are the owner's and this call's
		if err := h.Truncate(size); err != nil {
			return false, fmt.Errorf("truncate segment %s to %d: %w", h.Name(), size, err)
		}
		if err := h.Sync(); err != nil {
			return false, fmt.Errorf("sync segment %s: %w", h.Name(), err)
		}
		return false, nil
	}
	path, fsys := f.Path(), f.name.Files.fsys
	truncatedCopy, err := CopyFile(fsys, h, path+layout.TruncatedSuffix, size)
	if err != nil {
		return false, fmt.Errorf("copy segment %s: %w", path, err)
	}
	if err := fsys.Rename(path+layout.TruncatedSuffix, path); err != nil {
		return false, errors.Join(err, truncatedCopy.Close())
	}
	if err := f.closeLocked(); err != nil {
		return false, errors.Join(err, truncatedCopy.Close())
	}
	f.setLocked(truncatedCopy)
	return true, nil
}

// CopyFile durably copies the first size bytes of from to a new file, which it returns open.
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
