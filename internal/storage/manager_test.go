package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A crash may lose a new log's partition.metadata, which is rewritten when the log is opened for
// its topic. A log with another topic id is rejected.
func TestTopicIDs(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"fresh-0", "other-0"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	m := openManager(t, dir)
	defer m.Abandon()
	if err := checkpoint.WritePartitionMetadata(storagetest.RealFS(), filepath.Join(dir, "other-0"), uuid.UUID{9}); err != nil {
		t.Fatal(err)
	}
	m.Abandon()
	m = openManager(t, dir)
	settings := storagetest.TopicSettings(storagetest.NodeSettings(t))("")
	id := uuid.UUID{1, 2, 3}
	l, err := m.Open(storage.TopicPartition{Topic: "fresh", Partition: 0}, id, uuid.Zero, settings)
	if err != nil || l.TopicID() != id {
		t.Fatalf("open: %v", err)
	}
	if got, err := checkpoint.ReadPartitionMetadata(storagetest.RealFS(), filepath.Join(dir, "fresh-0")); err != nil ||
		got != id {
		t.Errorf("the folder says %s, %v", got, err)
	}
	if _, err := m.Open(storage.TopicPartition{Topic: "other", Partition: 0}, id, uuid.Zero,
		settings); !errors.Is(err, kerr.InconsistentTopicId) {
		t.Errorf("open a log of another topic: %v", err)
	}
}
