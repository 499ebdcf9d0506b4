package real

import (
	"cmp"
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
)

// openFile turns access times off, because by default the first read after each append would update
// the inode. Only a file's owner may do that, and some volumes, such as NFS with all_squash, show
// another owner even for a new file. The flag is therefore set after the open: open(2) would create
// the file and then fail.
//
// os.OpenFile would offer each file to the network poller, which takes five more system calls.
func openFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	fd, err := unix.Open(name, flag|unix.O_CLOEXEC, uint32(perm.Perm()))
	for errors.Is(err, unix.EINTR) {
		fd, err = unix.Open(name, flag|unix.O_CLOEXEC, uint32(perm.Perm()))
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	// F_SETFL ignores the access mode and the creation flags. After EPERM the file works as usual.
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETFL, flag|unix.O_NOATIME)
	return os.NewFile(uintptr(fd), name), nil
}

func syncDir(d *os.File) error { return d.Sync() }

// datasync makes a file's contents and size durable with fdatasync. A partition log does not depend
// on other attributes, such as the modification time.
func datasync(f *osFile) error {
	err := f.control(unix.Fdatasync)
	for errors.Is(err, unix.EINTR) {
		err = f.control(unix.Fdatasync)
	}
	if err != nil {
		return &fs.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

// Reserve allocates blocks past the end of the file. They are invisible to readers.
func (f *osFile) Reserve(from, to int64) {
	defer f.beginWrite().endWrite()
	// An error is ignored. If the disk is full, the later write reports that.
	_ = f.control(func(fd int) error {
		return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, from, to-from)
	})
}

func (f *osFile) Punch(from, to int64) error {
	defer f.beginWrite().endWrite()
	return f.control(func(fd int) error {
		return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE|unix.FALLOC_FL_PUNCH_HOLE, from, to-from)
	})
}

// NextData moves the descriptor's position, which no other method uses.
func (f *osFile) NextData(from int64) int64 {
	next, err := f.Seek(from, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) { // only a hole follows
		next, err = f.Size()
	}
	if err != nil {
		return from
	}
	return max(next, from)
}

// control runs a system call on the descriptor, which stays valid even if another goroutine closes
// the file meanwhile.
func (f *osFile) control(call func(fd int) error) error {
	c, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var callErr error
	if err := c.Control(func(fd uintptr) { callErr = call(int(fd)) }); err != nil {
		return fs.ErrClosed
	}
	return callErr
}

// lockFile takes an open file description (OFD) lock. Such a lock conflicts with the classic fcntl
// lock that Kafka takes, so it keeps Kafka out. Unlike a classic lock, it also excludes a second
// node in the same process. A kernel or a sandbox without OFD locks gets the classic lock.
func lockFile(f *os.File) (unlock func(), err error) { return lockWith(f, unix.F_OFD_SETLK) }

func lockWith(f *os.File, command int) (unlock func(), err error) {
	err = unix.FcntlFlock(f.Fd(), command, &unix.Flock_t{Type: unix.F_WRLCK, Whence: 0})
	if errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return lockForProcess(f)
	}
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return nil, env.ErrLocked
	}
	if err != nil {
		return nil, &fs.PathError{Op: "lock", Path: f.Name(), Err: err}
	}
	return func() {}, nil
}

func usage(dir string) (total, usable int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	total, usable = sizesOf(&s)
	return total, usable, nil
}

// sizesOf converts block counts to bytes. Their unit is f_frsize. f_bsize is the preferred size of a
// transfer, which is 256 times larger on virtiofs.
func sizesOf(s *unix.Statfs_t) (total, usable int64) {
	unit := int64(cmp.Or(s.Frsize, s.Bsize))
	return int64(s.Blocks) * unit, int64(s.Bavail) * unit
}
