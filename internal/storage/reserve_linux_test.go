package storage_test

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// allocated returns the disk space that a file occupies.
func allocated(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Sys().(*syscall.Stat_t).Blocks * 512
}

// A segment's reserved space is released by a clean shutdown, or by the start after a kill.
func TestReservedSpaceIsReleased(t *testing.T) {
	for _, c := range []struct {
		own    map[string]string
		enough int64 // for the log to reserve something
	}{{nil, segment.FirstReserve}, {map[string]string{"preallocate": "true", "segment.bytes": "8000000"}, 0}} {
		for _, killed := range []bool{false, true} {
			dir := t.TempDir()
			path := filepath.Join(dir, "t-0", layout.OffsetName(0, layout.LogSuffix))
			m := openManager(t, dir)
			l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 0}, uuid.UUID{1}, uuid.Zero,
				config.Topic{Layers: config.Layers{Node: storagetest.NodeSettings(t)}, Own: c.own})
			if err != nil {
				t.Fatal(err)
			}
			batch := someBatch(t, make([]byte, 500_000))
			for l.Size() < c.enough+int64(len(batch)) {
				if _, err := l.AppendAsLeader(slices.Clone(batch), 0, storage.AppendOptions{ProduceVersion: 9}); err != nil {
					t.Fatal(err)
				}
			}
			const little = 64 << 10
			size, want := l.Size(), int64(0)
			if c.own != nil {
				want = 8_000_000 - little
			}
			if got := allocated(t, path); got < max(want, size+little) {
				t.Errorf("%v: a segment of %d bytes that is written to takes %d on the disk", c.own, size, got)
			}
			if killed {
				m.Abandon()
				m = openManager(t, dir)
			}
			if err := m.Shutdown(1); err != nil {
				t.Fatal(err)
			}
			if got := allocated(t, path); got > size+little {
				t.Errorf("%v, killed %t: a segment of %d bytes takes %d on the disk", c.own, killed, size, got)
			}
		}
	}
}
