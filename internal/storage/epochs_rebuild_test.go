package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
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

// No batch of a compacted copy shows where these epochs began, and epoch 3 has no batch at all. A leader that dated
// them later would let a follower keep uncommitted records in the gaps.
func TestRecoveryKeepsTheEpochsThatBeginInGaps(t *testing.T) {
	starts := []checkpoint.EpochStart{{Epoch: 1, Start: 0}, {Epoch: 2, Start: 1}, {Epoch: 3, Start: 7}, {Epoch: 4, Start: 8}}
	batches := []checkpoint.EpochStart{{Epoch: 1, Start: 0}, {Epoch: 2, Start: 5}, {Epoch: 4, Start: 9}}
	batch := record.Batch(someBatch(t, []byte("v")))
	for _, segments := range []int{1, len(batches)} {
		g := &gappedLog{t: t, node: sim.NewWorld(1, sim.Options{}).NewNode("n"), options: withSegmentsOf(len(batches) * len(batch) / segments)}
		g.must(g.node.FS().MkdirAll("/t-0", 0o755))
		g.open()
		for _, b := range batches {
			batch.SetBaseOffset(b.Start)
			batch.SetLeaderEpoch(b.Epoch)
			g.must(g.AppendUnflushed(batch, starts...))
		}
		g.node.Kill()
		g.node = g.node.Restart()
		if bases := g.open(); len(bases) != segments {
			t.Fatalf("inconclusive: the segments begin at %v, want %d of them", bases, segments)
		}
		if got := g.EpochsBetween(0, g.EndOffset()); !slices.Equal(got, starts) {
			t.Errorf("a log of %d segments recovers the epochs %v, want %v", segments, got, starts)
		}
	}
}
