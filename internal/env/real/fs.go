package real

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
)

// osFS is the operating system's file system.
type osFS struct {
	disks   *disks
	noFsync bool
}

func (o osFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	d := o.disks.of(name)
	kind := d.lookups
	if flag&(os.O_CREATE|os.O_TRUNC) != 0 {
		kind = d.writes
	}
	defer kind.take().release()
	f, err := openFile(name, flag, env.CreationMode(perm))
	if err != nil {
		return nil, err
	}
	open := &sharedFile{File: f, fd: int(f.Fd()), disk: d, noFsync: o.noFsync}
	d.identify.Do(func() {
		d.writesBlockReads.Store(d != &unlimited && writesBlockReads(open.fd))
		d.canProbe.Store(d != &unlimited && supportsProbe(open.fd))
	})
	for class := range open.byClass {
		open.byClass[class] = osFile{open, env.ReadClass(class)}
	}
	return &open.byClass[env.OwnRead], nil
}

func (o osFS) Mkdir(name string, perm fs.FileMode) error {
	defer o.disks.of(name).writes.take().release()
	return os.Mkdir(name, env.CreationMode(perm))
}

func (o osFS) MkdirAll(name string, perm fs.FileMode) error {
	defer o.disks.of(name).writes.take().release()
	return os.MkdirAll(name, env.CreationMode(perm))
}

func (o osFS) Remove(name string) error {
	defer o.disks.of(name).removals.take().release()
	return os.Remove(name)
}

func (o osFS) RemoveAll(name string) error {
	defer o.disks.of(name).removals.take().release()
	return os.RemoveAll(name)
}

func (o osFS) Rename(oldName, newName string) error {
	defer o.disks.of(oldName).writes.take().release()
	return explainRename(oldName, newName, os.Rename(oldName, newName))
}

func (o osFS) ReadDir(name string) ([]fs.DirEntry, error) {
	defer o.disks.of(name).lookups.take().release()
	return os.ReadDir(name)
}

func (o osFS) Stat(name string) (fs.FileInfo, error) {
	defer o.disks.of(name).lookups.take().release()
	return os.Stat(name)
}

func (o osFS) SyncDir(name string) error {
	if o.noFsync {
		return nil
	}
	defer o.disks.of(name).syncs.take().release()
	d, err := openFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(syncDir(d), d.Close())
}

// FileLimit returns the soft limit, which the Go runtime has raised to the hard limit. Windows has none.
func (osFS) FileLimit() int { return int(cmp.Or(OpenFileLimit(), math.MaxInt32)) }

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, err
	}
	unlock, err := lockFile(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &lock{f, unlock}, nil
}

// lock is a file lock, held as long as its file is open.
type lock struct {
	*os.File
	unlock func()
}

func (l *lock) Close() error {
	err := l.File.Close()
	if err == nil {
		l.unlock()
	}
	return err
}

func (o osFS) Usage(dir string) (total, usable int64, err error) {
	defer o.disks.of(dir).lookups.take().release()
	return usage(dir)
}

// osFile is an open file. sendfile uses the descriptor fd directly, so whoever sends a part of the
// file must keep the file open until the frame's Done callback has run.
type osFile struct {
	*sharedFile
	class env.ReadClass
}

// sharedFile is what the read classes of one open file have in common.
type sharedFile struct {
	*os.File
	fd      int
	disk    *disk
	noFsync bool
	byClass [env.ConsumerReadIfCached + 1]osFile
	// The position and the time of the latest write. The time is 0 before the first.
	writtenFrom, writtenAt atomic.Int64
	// writeMu is held during each write if disk.writesBlockReads is set, so that isCached can ask between two of them.
	writeMu sync.RWMutex
}

// beginWrite takes a slot and, where it is needed, writeMu. It returns f, for use as defer f.beginWrite().endWrite().
func (f *sharedFile) beginWrite() *sharedFile {
	f.disk.writes.take()
	if f.disk.writesBlockReads.Load() {
		f.writeMu.Lock()
	}
	return f
}

func (f *sharedFile) endWrite() {
	if f.disk.writesBlockReads.Load() {
		f.writeMu.Unlock()
	}
	f.disk.writes.release()
}

func (f *osFile) Size() (int64, error) {
	defer f.disk.lookups.take().release()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f *osFile) ReadAt(b []byte, at int64) (int, error) {
	permit, err := f.beginRead(at, int64(len(b)), blocking, nil)
	if err != nil {
		return 0, err
	}
	defer permit.release()
	return f.File.ReadAt(b, at)
}

func (f *osFile) WriteAt(b []byte, at int64) (int, error) {
	defer f.beginWrite().endWrite()
	f.noteWrite(at)
	return f.File.WriteAt(b, at)
}

func (f *osFile) Truncate(size int64) error {
	defer f.beginWrite().endWrite()
	return f.File.Truncate(size)
}

func (f *osFile) Sync() error {
	if f.noFsync {
		return nil
	}
	defer f.disk.syncs.take().release()
	return datasync(f)
}
