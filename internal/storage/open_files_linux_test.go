package storage_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// descriptors counts the process's open files in a directory.
func descriptors(t testing.TB, dir string) int {
	t.Helper()
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, fd := range fds {
		if path, err := os.Readlink("/proc/self/fd/" + fd.Name()); err == nil &&
			strings.HasPrefix(path, dir+"/") && filepath.Base(path) != layout.LockFile {
			n++
		}
	}
	return n
}

// Many logs work with few open files. Only pinned files exceed the limit, and their contents stay
// intact.
func TestOpenFilesAreBounded(t *testing.T) {
	const logs, limit = 40, 7
	dir := t.TempDir()
	m := openManagerWith(t, dir, func(o *logdir.ManagerOptions) { o.OpenFiles = limit })
	settings := storagetest.TopicSettings(storagetest.NodeSettings(t))("")
	var all []*storage.Log
	for i := range logs {
		l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: int32(i)}, uuid.UUID{1}, uuid.Zero, settings)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, l)
	}
	if n := descriptors(t, dir); n != 0 {
		t.Errorf("%d files of logs that nobody uses are open", n)
	}
	for round := range 3 {
		for i, l := range all {
			if _, err := l.AppendAsLeader(someBatch(t, fmt.Appendf(nil, "%d/%d", round, i)), 0,
				storage.AppendOptions{ProduceVersion: 9}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n := descriptors(t, dir); n > limit || n != m.OpenFileCount() {
		t.Errorf("%d files are open, %d are counted, the limit is %d", n, m.OpenFileCount(), limit)
	}
	var pins []storage.Slice
	for _, l := range all {
		s, err := l.Read(0, 1<<20, true, l.EndOffset())
		if err != nil {
			t.Fatal(err)
		}
		pins = append(pins, s)
	}
	if n := descriptors(t, dir); n < logs {
		t.Errorf("%d files are open, %d are held", n, logs)
	}
	for i, s := range pins {
		b, err := s.Bytes()
		for round := range 3 {
			if err != nil || !bytes.Contains(b, fmt.Appendf(nil, "%d/%d", round, i)) {
				t.Fatalf("log %d has %q, %v", i, b, err)
			}
		}
		s.Release()
	}
	if _, err := all[0].AppendAsLeader(someBatch(t, nil), 0, storage.AppendOptions{ProduceVersion: 9}); err != nil {
		t.Fatal(err)
	}
	if err := m.Shutdown(1); err != nil {
		t.Fatal(err)
	}
	if n := descriptors(t, dir); n != 0 || m.OpenFileCount() != 0 {
		t.Errorf("%d files are open after the shutdown, %d are counted", n, m.OpenFileCount())
	}
}
