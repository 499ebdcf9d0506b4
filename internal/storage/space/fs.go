package space

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// retryInterval is the pause of a write that waits for space.
const retryInterval = 100 * time.Millisecond

// FS returns a file system that counts the bytes written to the Monitor's directories, and that
// handles a lack of space in them. A write to a segment of a partition, or to a segment that the
// cleaner builds, fails with ErrFull, and its caller must undo it. Every other change is repeated
// until it succeeds, so that to its caller the disk is only slow.
func (m *Monitor) FS() env.FS { return fileSystem{m.env.FS(), m} }

type fileSystem struct {
	env.FS
	m *Monitor
}

// persist repeats a change while it fails for lack of space. It frees what it can, and then waits.
// It returns the error only if the node is not running, or cannot wait as in the simulator.
func (v *Volume) persist(change func() error) error {
	for {
		err := change()
		if v == nil || !v.isNoSpace(err) {
			return err
		}
		v.noteNoSpace()
		if v.removeDeleted() || v.dropBallast() {
			continue
		}
		sleeper := v.m.opts.Sleeper
		if sleeper == nil || !v.m.running.Load() {
			return err
		}
		sleeper.Sleep(retryInterval)
	}
}

func (f fileSystem) Open(name string, flag int, perm fs.FileMode) (opened env.File, err error) {
	v := f.m.Volume(name)
	if v == nil || flag&(os.O_WRONLY|os.O_RDWR) == 0 {
		return f.FS.Open(name, flag, perm)
	}
	if err := v.persist(func() error { opened, err = f.FS.Open(name, flag, perm); return err }); err != nil {
		return nil, err
	}
	return &file{
		File: opened, v: v, compacted: strings.HasSuffix(name, layout.LogSuffix+layout.CleanedSuffix),
		segment: strings.HasSuffix(name, layout.LogSuffix) && filepath.Base(filepath.Dir(name)) != layout.MetadataDir,
	}, nil
}

func (f fileSystem) Mkdir(name string, perm fs.FileMode) error {
	return f.m.Volume(name).persist(func() error { return f.FS.Mkdir(name, perm) })
}

func (f fileSystem) MkdirAll(name string, perm fs.FileMode) error {
	return f.m.Volume(name).persist(func() error { return f.FS.MkdirAll(name, perm) })
}

func (f fileSystem) Rename(oldName, newName string) error {
	return f.m.Volume(newName).persist(func() error { return f.FS.Rename(oldName, newName) })
}

func (f fileSystem) Lock(name string) (lock io.Closer, err error) {
	err = f.m.Volume(name).persist(func() error { lock, err = f.FS.Lock(name); return err })
	return lock, err
}

// file is a file that is open for writing.
type file struct {
	env.File
	v         *Volume
	segment   bool // it holds the records of a partition
	compacted bool // the cleaner is writing it
}

// Unwrap implements env.FileWrapper.
func (f *file) Unwrap() env.File { return f.File }

func (f *file) WriteAt(p []byte, off int64) (n int, err error) {
	if f.compacted && !f.v.Allows(Compacted) {
		return 0, ErrFull
	}
	n, err = f.File.WriteAt(p, off)
	if f.v.isNoSpace(err) {
		n, err = f.retryWrite(p, off)
	}
	f.v.charge(int64(n))
	return n, err
}

// retryWrite repeats a write that has failed for lack of space.
func (f *file) retryWrite(p []byte, off int64) (n int, err error) {
	write := func() error { n, err = f.File.WriteAt(p, off); return err }
	if !f.segment && !f.compacted {
		err = f.v.persist(write)
		return n, err
	}
	// An append that was admitted to a full volume is essential, and may have the ballast's space.
	essential := f.v.noteNoSpace() && f.segment
	for f.v.removeDeleted() || essential && f.v.dropBallast() {
		if !f.v.isNoSpace(write()) {
			return n, err
		}
	}
	return 0, ErrFull
}

// Truncate needs space on file systems without sparse files, where indexes are preallocated with it.
func (f *file) Truncate(size int64) error {
	return f.v.persist(func() error { return f.File.Truncate(size) })
}

// Reserve never preallocates the reserve, nor more than a quarter of the space above it.
func (f *file) Reserve(from, to int64) {
	if n := to - from; n <= (f.v.free()-f.v.reserve.Load())/4 {
		f.File.Reserve(from, to)
		f.v.charge(n)
	}
}
