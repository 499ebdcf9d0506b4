package real

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
)

const sharedMemoryDir, sharedMemoryPrefix = "/dev/shm", "ottla-"

// sharedMemory is a mapped file on a tmpfs. Its pages stay mapped until the process exits. They follow
// one page that holds the path of the directory which the memory describes.
type sharedMemory struct {
	file  *os.File
	pages [][]atomic.Int64
}

// OpenMemory implements env.MemoryOpener with a file in /dev/shm.
func (*Env) OpenMemory(name, dir string) (env.Memory, error) {
	var volume unix.Statfs_t
	if err := unix.Statfs(sharedMemoryDir, &volume); err != nil || volume.Type != unix.TMPFS_MAGIC {
		return nil, fmt.Errorf("%s is not a tmpfs: %w", sharedMemoryDir, errors.ErrUnsupported)
	}
	f, err := openOwnFile(filepath.Join(sharedMemoryDir, sharedMemoryPrefix+name), os.O_CREATE)
	if err != nil {
		return nil, err
	}
	m := &sharedMemory{file: f}
	if err := m.load(dir); err != nil {
		return nil, errors.Join(err, m.Close(false))
	}
	go removeOrphanedMemory() // in the background, because another node's directory may be on a hung disk
	return m, nil
}

// openOwnFile opens and locks a file. Anyone can create files in /dev/shm, so it refuses one that another
// user could have written.
func openOwnFile(path string, flag int) (*os.File, error) {
	f, err := os.OpenFile(path, flag|os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o600)
	if err != nil {
		return nil, err
	}
	var stat unix.Stat_t
	switch err = unix.Fstat(int(f.Fd()), &stat); {
	case err != nil:
	case stat.Mode&unix.S_IFMT != unix.S_IFREG || int(stat.Uid) != os.Geteuid() || stat.Mode&0o077 != 0 || stat.Nlink != 1:
		err = errors.New("it is not a regular file that only this user can access")
	default:
		if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
			err = env.ErrLocked
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", path, err), f.Close())
	}
	return f, nil
}

// load stores the directory's path, and maps the pages that the file has.
func (m *sharedMemory) load(dir string) error {
	head := make([]byte, os.Getpagesize())
	copy(head, dir)
	if _, err := m.file.WriteAt(head, 0); err != nil {
		return err
	}
	info, err := m.file.Stat()
	for err == nil && int64((len(m.pages)+2)*len(head)) <= info.Size() {
		_, err = m.Grow()
	}
	return err
}

// removeOrphanedMemory removes what killed nodes have left, once their directories are gone too. It
// locks only such files, so that it never gets in the way of a node that starts.
func removeOrphanedMemory() {
	entries, _ := os.ReadDir(sharedMemoryDir) // the next start tries again
	for _, e := range entries {
		path := filepath.Join(sharedMemoryDir, e.Name())
		if !strings.HasPrefix(e.Name(), sharedMemoryPrefix) || !e.Type().IsRegular() || !isOrphaned(path) {
			continue
		}
		if f, err := openOwnFile(path, 0); err == nil {
			_, _ = os.Remove(path), f.Close()
		}
	}
}

func isOrphaned(path string) bool {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, os.Getpagesize())
	if _, err := f.ReadAt(head, 0); err != nil {
		return false
	}
	dir, _, terminated := strings.Cut(string(head), "\x00")
	if !terminated || !filepath.IsAbs(dir) {
		return false
	}
	_, err = os.Stat(dir)
	return errors.Is(err, os.ErrNotExist)
}

func (m *sharedMemory) Pages() [][]atomic.Int64 { return m.pages }

// Grow allocates the page before it maps it, because a store into a full tmpfs would raise SIGBUS.
func (m *sharedMemory) Grow() ([]atomic.Int64, error) {
	fd, size := int(m.file.Fd()), os.Getpagesize()
	offset := int64(len(m.pages)+1) * int64(size)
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
