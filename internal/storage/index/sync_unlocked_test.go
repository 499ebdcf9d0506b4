package index

import (
	"log/slog"
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/storage/filecache"
)

func (f interruptedFile) Sync() error {
	if meanwhile := f.fsys.duringSync; meanwhile != nil {
		f.fsys.duringSync = nil
		meanwhile()
	}
	return f.File.Sync()
}

func TestATransactionIndexGrowsDuringItsFsync(t *testing.T) {
	fsys, x := &interruptedFS{FS: real.New(real.Options{Logger: slog.New(slog.DiscardHandler)}).FS()}, new(Txns)
	x.Init(&filecache.SegmentName{Files: filecache.New(fsys, 10), Dir: t.TempDir()})
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	must(x.Append(TxnEntry{Last: 1}))
	fsys.duringSync = func() {
		if !x.mu.TryLock() {
			t.Fatal("the fsync runs under the lock, so consumers and appends wait for it")
		}
		x.mu.Unlock()
		must(x.Append(TxnEntry{First: 2, Last: 3}))
	}
	must(x.Sync())
	if x.Len() != 2 || !x.unsynced {
		t.Errorf("the index has %d entries, and owes another fsync: %t", x.Len(), x.unsynced)
	}
	must(x.Close())
}
