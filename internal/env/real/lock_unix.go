//go:build linux || darwin || freebsd

package real

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
)

// locked holds the paths of the files that this process has locked. An fcntl lock belongs to the
// whole process, so by itself it would not exclude a second node in the same process.
var (
	lockedMu sync.Mutex
	locked   = map[string]bool{}
)

// lockForProcess takes a classic fcntl lock, as Kafka does.
func lockForProcess(f *os.File) (unlock func(), err error) {
	name, err := filepath.Abs(f.Name())
	if err != nil {
		return nil, err
	}
	lockedMu.Lock()
	defer lockedMu.Unlock()
	if locked[name] {
		return nil, env.ErrLocked
	}
	err = unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Whence: 0})
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return nil, env.ErrLocked
	}
	if err != nil {
		return nil, &fs.PathError{Op: "lock", Path: f.Name(), Err: err}
	}
	locked[name] = true
	return func() {
		lockedMu.Lock()
		defer lockedMu.Unlock()
		delete(locked, name)
	}, nil
}
