package real

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestMemoryOutlivesItsUser(t *testing.T) {
	e := New(Options{})
	name := fmt.Sprint("test-", e.Rand().Uint64())
	dir := t.TempDir()
	path := filepath.Join(sharedMemoryDir, sharedMemoryPrefix+name)
	t.Cleanup(func() { _ = os.Remove(path) })
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m, err := e.OpenMemory(name, dir)
	if errors.Is(err, errors.ErrUnsupported) {
		thorough.Lacks(t, "this machine has no usable /dev/shm: %v", err)
	}
	must(err)
	for i := range int64(2) {
		page, err := m.Grow()
		must(err)
		page[len(page)-1].Store(7 + i)
	}
	if _, err := e.OpenMemory(name, dir); !errors.Is(err, env.ErrLocked) {
		t.Errorf("a second open returns %v, want ErrLocked", err)
	}
	must(m.Close(true))
	removeOrphanedMemory()

	must(os.Chmod(path, 0o666))
	if _, err := e.OpenMemory(name, dir); err == nil {
		t.Error("a file that other users can write was accepted")
	}
	must(os.Chmod(path, 0o600))

	m, err = e.OpenMemory(name, dir)
	must(err)
	if pages := m.Pages(); len(pages) != 2 || pages[1][len(pages[1])-1].Load() != 8 {
		t.Errorf("the %d pages do not have what was stored", len(pages))
	}
	must(m.Close(false))
	if _, err := os.Stat(path); err == nil {
		t.Error("the file remains")
	}

	m, err = e.OpenMemory(name, filepath.Join(dir, "gone"))
	must(err)
	removeOrphanedMemory()
	_, err = os.Stat(path) // it is in use
	must(errors.Join(err, m.Close(true)))
	// The sweep that OpenMemory has started may hold the file's lock for a moment.
	for deadline := time.Now().Add(5 * time.Second); err == nil && time.Now().Before(deadline); _, err = os.Stat(path) {
		removeOrphanedMemory()
	}
	if err == nil {
		t.Error("the file has outlived its directory")
	}
}
