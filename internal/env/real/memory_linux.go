package real

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
)

const sharedMemoryDir = "/dev/shm"

// sharedMemory is a mapped file on a tmpfs. Its pages stay mapped until the process exits.
type sharedMemory struct {
	file  *os.File
	pages [][]atomic.Int64
}

// OpenMemory implements env.MemoryOpener with a file in /dev/shm.
func (*Env) OpenMemory(name string) (env.Memory, error) {
	var volume unix.Statfs_t
	if err := unix.Statfs(sharedMemoryDir, &volume); err != nil || volume.Type != unix.TMPFS_MAGIC {
		return nil, fmt.Errorf("%s is not a tmpfs: %w", sharedMemoryDir, errors.ErrUnsupported)
	}
	f, err := os.OpenFile(filepath.Join(sharedMemoryDir, name), os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	m := &sharedMemory{file: f}
	if err := m.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", f.Name(), err), f.Close())
	}
	return m, nil
}

// load locks the file and maps its pages. Anyone can create files in /dev/shm, so it refuses one that
// another user could have written.
func (m *sharedMemory) load() error {
	fd := int(m.file.Fd())
	switch err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		return env.ErrLocked
	case err != nil:
		return err
	}
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFREG || int(stat.Uid) != os.Geteuid() || stat.Mode&0o077 != 0 || stat.Nlink != 1 {
		return errors.New("it is not a regular file that only this user can access")
	}
	for range stat.Size / int64(os.Getpagesize()) {
		if _, err := m.Grow(); err != nil {
			return err
		}
	}
	return nil
}

func (m *sharedMemory) Pages() [][]atomic.Int64 { return m.pages }

// Grow allocates the page before it maps it, because a store into a full tmpfs would raise SIGBUS.
func (m *sharedMemory) Grow() ([]atomic.Int64, error) {
	fd, size := int(m.file.Fd()), os.Getpagesize()
	offset := int64(len(m.pages)) * int64(size)
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.Fallocate(fd, 0, offset, int64(size))
	}
	if err != nil {
		return nil, &os.PathError{Op: "fallocate", Path: m.file.Name(), Err: err}
	}
	b, err := unix.Mmap(fd, offset, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, &os.PathError{Op: "mmap", Path: m.file.Name(), Err: err}
	}
	page := unsafe.Slice((*atomic.Int64)(unsafe.Pointer(&b[0])), size/int(unsafe.Sizeof(atomic.Int64{})))
	m.pages = append(m.pages, page)
	return page, nil
}

// Close unlocks the file explicitly, because the mappings keep it open.
func (m *sharedMemory) Close(keep bool) (err error) {
	if !keep {
		err = os.Remove(m.file.Name())
	}
	return errors.Join(err, unix.Flock(int(m.file.Fd()), unix.LOCK_UN), m.file.Close())
}
