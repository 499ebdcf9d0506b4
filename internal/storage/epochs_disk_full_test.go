package storage_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// fillingDisk has room for small files, and for only the first batch of a segment.
type fillingDisk struct{ env.FS }

func (d fillingDisk) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	f, err := d.FS.Open(name, flag, perm)
	if err == nil && filepath.Ext(name) == layout.LogSuffix {
		f = fillingFile{f}
	}
	return f, err
}

type fillingFile struct{ env.File }

func (f fillingFile) WriteAt(b []byte, position int64) (int, error) {
	if position > 0 {
		return 0, storage.ErrDiskFull
	}
	return f.File.WriteAt(b, position)
}

// The log stays in service after a full disk. With an epoch above its end, it would count the next leader's earlier
// records of that epoch as the previous epoch's.
func TestAFullDiskLeavesNoEpochAboveTheEnd(t *testing.T) {
	r := &recoveredLog{node: sim.NewWorld(1, sim.Options{}).NewNode("n"), batch: someBatch(t, []byte("value"))}
	err := r.node.FS().MkdirAll("/t-0", 0o755)
	r.open(t, renameHookEnv{r.node, &renameHook{FS: fillingDisk{r.node.FS()}}})
	if err := errors.Join(err, r.append(0, 0)); err != nil {
		t.Fatal(err)
	}
	r.batch.SetBaseOffset(10)
	r.batch.SetLeaderEpoch(2)
	if err := r.AppendUnflushed(r.batch, checkpoint.EpochStart{Epoch: 2, Start: 7}); !errors.Is(err, storage.ErrDiskFull) {
		t.Fatalf("the append returns %v", err)
	}
	if epoch := r.LatestEpoch(); epoch != 0 {
		t.Errorf("the log ends at %d, and its latest epoch is %d", r.EndOffset(), epoch)
	}
}
