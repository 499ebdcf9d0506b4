package storage_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A follower copies a compacted log with gaps, and a crash tears the offset of the last batch. The
// durable batch before it stays, although the torn offset conflicts with it.
func TestTornOffsetAfterDurableBatch(t *testing.T) {
	dir := t.TempDir()
	m := openManager(t, dir)
	l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 0}, uuid.UUID{1}, uuid.Zero,
		storagetest.TopicSettings(storagetest.NodeSettings(t))(""))
	if err != nil {
		t.Fatal(err)
	}
	add := func(offset int64, value []byte) {
		t.Helper()
		b := record.Batch(someBatch(t, value))
		b.SetBaseOffset(offset)
		if err := l.AppendAsFollower(b); err != nil {
			t.Fatal(err)
		}
	}
	value := []byte("value")
	for len(someBatch(t, value)) != 512-7 { // the next batch starts 7 bytes before a sector boundary
		value = append(value, '.')
	}
	add(300, value)
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	size := l.Size()
	add(301, value)
	m.Abandon()
	f, err := os.OpenFile(filepath.Join(dir, "t-0", layout.OffsetName(0, layout.LogSuffix)), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, 7), size); err != nil { // that sector was not written: of 0x12d only 0x2d is left
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, dir)
	defer m.Abandon()
	if end := m.Log(storage.TopicPartition{Topic: "t", Partition: 0}).EndOffset(); end != 301 {
		t.Errorf("the log ends at %d, though it was durable up to 301", end)
	}
}
