package real

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
)

// An operation on a closed file must not affect the next file that gets the same descriptor.
func TestClosedFileDoesNotTouchReusedDescriptor(t *testing.T) {
	open := func(name string) *osFile {
		f, err := osFS{}.Open(filepath.Join(t.TempDir(), name), os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		return f.(*osFile)
	}
	var closed, next *osFile
	for next == nil || next.fd != closed.fd { // unless another goroutine was faster
		closed = open("closed")
		if err := closed.Close(); err != nil {
			t.Fatal(err)
		}
		next = open("next")
		defer next.Close()
	}
	blocks := func() int64 {
		var s unix.Stat_t
		if err := unix.Fstat(next.fd, &s); err != nil {
			t.Fatal(err)
		}
		return s.Blocks
	}
	before := blocks()
	closed.Reserve(0, 1<<20)
	if after := blocks(); after != before {
		t.Errorf("room was reserved for another file: it had %d blocks, and has %d", before, after)
	}
	if err := closed.Sync(); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("sync of a closed file: %v", err)
	}
	next.Reserve(0, 1<<20)
	if blocks() == before {
		t.Error("nothing was reserved for an open file")
	}
}

func TestLockOnAKernelWithoutOFDLocks(t *testing.T) {
	const unknownCommand = 9999 // fails with EINVAL, as F_OFD_SETLK does there
	f, err := os.Create(filepath.Join(t.TempDir(), ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unlock, err := lockWith(f, unknownCommand)
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	if _, err := lockWith(f, unknownCommand); !errors.Is(err, env.ErrLocked) {
		t.Errorf("a second node in this process: %v", err)
	}
	if _, err := lockFile(f); !errors.Is(err, env.ErrLocked) { // an OFD lock conflicts as another process would
		t.Errorf("another owner: %v", err)
	}
}
