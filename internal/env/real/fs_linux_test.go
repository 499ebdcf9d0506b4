package real

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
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
