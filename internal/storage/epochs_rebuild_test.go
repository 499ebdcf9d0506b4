package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Rebuilding one segment's indexes keeps the leader epochs of the later segments.
func TestRebuiltIndexesKeepLeaderEpochs(t *testing.T) {
	dir := unpack(t, "clean")
	path := filepath.Join(dir, "txn-0", layout.LeaderEpochFile) // the log has segments at 0 and 5
	if err := os.WriteFile(path, []byte("0\n2\n0 0\n3 9\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	index := filepath.Join(dir, "txn-0", layout.OffsetName(0, layout.OffsetIndexSuffix))
	if err := os.Remove(index); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	m := openManager(t, dir)
	defer m.Abandon()
	if got := m.Log(storage.TopicPartition{Topic: "txn", Partition: 0}).LatestEpoch(); got != 3 {
		t.Errorf("the latest epoch is %d, want 3", got)
	}
}
