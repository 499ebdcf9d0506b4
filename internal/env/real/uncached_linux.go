package real

import (
	"errors"
	"io"
	"io/fs"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
)

// directAlignment is a multiple of the block size of common disks, to which O_DIRECT must be aligned.
const directAlignment = 4096

// ReadUncached implements env.UncachedReader with O_DIRECT. It falls back to an ordinary read on a
// file system that does not support that.
func (f *osFile) ReadUncached(b []byte, at int64) (int, error) {
	defer f.disk.reads.take().release()
	direct := -1
	err := f.control(func(fd int) (err error) {
		// Opening the descriptor reaches the same file even if it has been renamed.
		direct, err = unix.Open("/proc/self/fd/"+strconv.Itoa(fd), unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil || len(b) == 0 {
		if direct >= 0 {
			_ = unix.Close(direct)
		}
		return f.File.ReadAt(b, at)
	}
	defer func() { _ = unix.Close(direct) }()
	skip := int(at % directAlignment)
	size := (skip + len(b) + directAlignment - 1) / directAlignment * directAlignment
	// A pooled buffer has its pages already. Mapping new ones would cost several times as much as the read.
	buf := env.NewBuffer(size + directAlignment)
	defer buf.Release()
	aligned := buf.B[-uintptr(unsafe.Pointer(&buf.B[0]))%directAlignment:][:size]
	n, err := unix.Pread(direct, aligned, at-int64(skip))
	switch {
	case errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EINTR):
		return f.File.ReadAt(b, at)
	case err != nil:
		return 0, &fs.PathError{Op: "read", Path: f.Name(), Err: err}
	case n < skip+len(b):
		return copy(b, aligned[min(skip, n):n]), io.EOF
	}
	return copy(b, aligned[skip:]), nil
}
