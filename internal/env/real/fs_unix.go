//go:build darwin || freebsd

package real

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// syncDir ignores the errors of file systems that do not support an fsync of a directory.
func syncDir(d *os.File) error {
	if err := d.Sync(); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOTSUP) {
		return err
	}
	return nil
}

var openFile = os.OpenFile

func datasync(f *osFile) error { return f.File.Sync() }

func lockFile(f *os.File) (unlock func(), err error) { return lockForProcess(f) }

func usage(dir string) (total, usable int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	// On these systems f_bsize is the unit of the counts. FreeBSD's f_bavail is negative once root
	// has used its reserve.
	return int64(s.Blocks) * int64(s.Bsize), max(int64(s.Bavail), 0) * int64(s.Bsize), nil
}

// Reserve does nothing, because preallocation saves little on these systems.
func (f *osFile) Reserve(int64, int64) {}
