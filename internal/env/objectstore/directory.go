package objectstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// directory is the backend that keeps each object in the file root/key. Put writes that file directly,
// which is safe because tiered storage reads an object only after it has recorded the upload as
// finished. PutIfAbsent writes a file in uploadsDir, and renames it while it holds a file lock.
type directory struct {
	fsys env.FS
	root string

	cleanup, lockCreated sync.Once
	renaming             sync.Mutex // spares the writers of one process the polling for the file lock

	mu       sync.Mutex
	isClosed bool
	uploads  sync.WaitGroup
}

// closeTimeout is how long close waits for a system call of an upload, which may hang.
const closeTimeout = 5 * time.Second

// The keys that a directory keeps for itself, and never lists.
const (
	uploadsDir  = ".uploads"
	uploadsLock = uploadsDir + "/lock"
)

func (d *directory) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

func (d *directory) put(r request, body *io.SectionReader, ifAbsent bool) (err error) {
	if err := d.admitUpload(); err != nil {
		return err
	}
	defer d.uploads.Done()
	if ifAbsent {
		d.cleanup.Do(d.removeAbandonedUploads)
		temporary := path.Join(uploadsDir, rand.Text())
		if err = d.write(r, temporary, body); err == nil {
			err = r.call(func(a attempt) error { return fileError(d.renameIfAbsent(a.ctx, temporary, r.key)) })
		}
		if err != nil {
			_ = d.fsys.Remove(d.path(temporary)) // it may not exist, and nothing reads it
		}
	} else {
		err = d.write(r, r.key, body)
	}
	if err != nil && !errors.Is(err, env.ErrObjectExists) {
		return err
	}
	// fsync each directory up to the root, also for an existing object: its writer may have died before that.
	return cmp.Or(r.call(func(attempt) (err error) {
		for dir := r.key; err == nil && dir != path.Dir(dir); {
			dir = path.Dir(dir)
			err = d.fsys.SyncDir(d.path(dir))
		}
		return err
	}), err)
}

// removeAbandonedUploads removes the temporary files of killed writers. An upload that still runs
// after so long without a write fails at its rename.
func (d *directory) removeAbandonedUploads() {
	entries, _ := d.fsys.ReadDir(d.path(uploadsDir)) // the upload reports a broken directory
	for _, e := range entries {
		key := path.Join(uploadsDir, e.Name())
		if info, err := e.Info(); err == nil && key != uploadsLock && time.Since(info.ModTime()) > keepAliveTimeout {
			_ = d.fsys.Remove(d.path(key)) // the next process tries again
		}
	}
}

// write writes and fsyncs the file of a key.
func (d *directory) write(r request, key string, body *io.SectionReader) error {
	var f env.File
	err := r.call(func(attempt) (err error) {
		if err = d.fsys.MkdirAll(d.path(path.Dir(key)), 0o755); err == nil {
			f, err = d.fsys.Open(d.path(key), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
		}
		return fileError(err)
	})
	if err != nil {
		return err
	}
	if err := writePieces(r, f, body); err != nil {
		return errors.Join(err, f.Close())
	}
	return r.call(func(attempt) error { return errors.Join(f.Sync(), f.Close()) })
}

func (d *directory) renameIfAbsent(ctx context.Context, temporary, key string) error {
	d.renaming.Lock()
	defer d.renaming.Unlock()
	d.lockCreated.Do(d.createLock)
	lock, err := d.fsys.Lock(d.path(uploadsLock))
	for errors.Is(err, env.ErrLocked) {
		if err = sleep(ctx, time.Millisecond); err == nil { // the stall timer ends the wait
			lock, err = d.fsys.Lock(d.path(uploadsLock))
		}
	}
	if err != nil {
		return err
	}
	defer lock.Close()
	if _, err := d.fsys.Stat(d.path(key)); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, env.ErrObjectExists)
	}
	if err := d.fsys.MkdirAll(d.path(path.Dir(key)), 0o755); err != nil {
		return err
	}
	return d.fsys.Rename(d.path(temporary), d.path(key))
}

// createLock gives the lock file the mode of the objects.
func (d *directory) createLock() {
	if f, err := d.fsys.Open(d.path(uploadsLock), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644); err == nil {
		_ = f.Close() // it is empty, and Lock reports a broken directory
	}
}

func writePieces(r request, f env.File, body *io.SectionReader) error {
	buf, w := env.NewBuffer(pieceBytes), io.NewOffsetWriter(f, 0)
	defer buf.Release()
	for _, piece := range pieces(body, pieceBytes) {
		if err := r.pace(piece.Size()); err != nil {
			return err
		}
		err := r.call(func(a attempt) error {
			n, err := io.ReadFull(a.watch(piece), buf.B[:piece.Size()])
			if err == nil {
				_, err = w.Write(buf.B[:n])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *directory) open(_ context.Context, key string, offset, length int64) (io.ReadCloser, int64, error) {
	f, err := d.fsys.Open(d.path(key), os.O_RDONLY, 0)
	if err != nil {
		return nil, 0, fileError(err)
	}
	size, err := f.Size()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	if length >= 0 {
		size = min(length, max(size-offset, 0))
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, offset, size), f}, size, nil
}

func (d *directory) delete(_ context.Context, key string) error {
	return fileError(d.fsys.Remove(d.path(key)))
}

func (d *directory) list(_ context.Context, l listing, found func(env.ObjectInfo) bool) error {
	_, err := d.walk(l.prefix[:strings.LastIndex(l.prefix, "/")+1], l, found)
	return fileError(err)
}

// walk lists the keys below dir, which is empty or ends with a slash, and reports whether found wants more.
func (d *directory) walk(dir string, l listing, found func(env.ObjectInfo) bool) (wantsMore bool, err error) {
	entries, err := d.fsys.ReadDir(d.path(dir))
	if err != nil {
		return true, unlessMissing(err)
	}
	keys := make([]string, len(entries))
	for i, e := range entries {
		if keys[i] = dir + e.Name(); e.IsDir() && l.isRecursive {
			keys[i] += "/"
		}
	}
	slices.Sort(keys) // "a/b" sorts after "a-b", although "a" does not
	for _, key := range keys {
		switch wantsMore = true; {
		case !strings.HasPrefix(key, l.prefix), strings.TrimSuffix(key, "/") == uploadsDir:
		case strings.HasSuffix(key, "/") && (key > l.after || strings.HasPrefix(l.after, key)):
			wantsMore, err = d.walk(key, l, found)
		case key <= l.after:
		case !l.isRecursive:
			wantsMore = found(env.ObjectInfo{Key: key})
		default:
			var info fs.FileInfo
			if info, err = d.fsys.Stat(d.path(key)); err == nil {
				wantsMore = found(env.ObjectInfo{Key: key, Size: info.Size()})
			}
		}
		if err = unlessMissing(err); err != nil || !wantsMore {
			return false, err
		}
	}
	return true, nil
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (*directory) abortUploads(request) error { return nil }

func (*directory) transient(error) bool { return false }

// admitUpload counts an upload, unless the store has been closed.
func (d *directory) admitUpload() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isClosed {
		return context.Canceled
	}
	d.uploads.Add(1)
	return nil
}

// close waits for the cancelled uploads. They remove their temporary files, and the caller may then
// remove the directory.
func (d *directory) close() {
	d.mu.Lock()
	d.isClosed = true
	d.mu.Unlock()
	ended := make(chan struct{})
	go func() {
		d.uploads.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(closeTimeout):
	}
}

// fileError converts a file system error to the matching error of env.ObjectStore.
func fileError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return env.ErrObjectMissing
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w", env.ErrStoreDenied, err)
	}
	return err
}
