package storage_test

import (
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

// A truncation leaves the active segment among those that await an fsync. While a flush is past that segment, an append
// flushes it too, and the next ones fill and roll it. The first flush must not count as the fsync of that roll.
func TestAnOvertakenFlushLeavesALaterRollUnsynced(t *testing.T) {
	for seed := range uint64(20) {
		node := sim.NewWorld(seed, sim.Options{}).NewNode("n")
		batch := record.Batch(someBatch(t, []byte("value")))
		batch.SetLeaderEpoch(0)
		options := withSegmentsOf(3 * len(batch))
		options.Config.FlushMessages = 1
		if err := errors.Join(node.FS().MkdirAll("/t-0", 0o755), node.FS().SyncDir("/")); err != nil {
			t.Fatal(err)
		}
		fsys := &hookedDirSync{FS: node.FS()}
		l, err := storage.OpenLog(wrappedEnv{node, fsys}, options)
		if err != nil {
			t.Fatal(err)
		}
		next := func() record.Batch {
			batch.SetBaseOffset(l.EndOffset())
			return batch
		}
		for range 4 {
			err = errors.Join(err, l.AppendUnflushed(next()))
		}
		err = errors.Join(err, l.TruncateTo(1))
		var errDuring error
		fsys.once = func() {
			errDuring = errors.Join(l.AppendAsFollower(next()), l.AppendUnflushed(next()), l.AppendUnflushed(next()))
		}
		err = errors.Join(err, l.Flush(), l.GroupFlush())
		if err != nil || errDuring != nil || l.DurableEnd() != 4 {
			t.Fatalf("the log is durable up to %d: %v, %v", l.DurableEnd(), err, errDuring)
		}
		node.Crash()
		if l, err = storage.OpenLog(node.Restart(), options); err != nil {
			t.Fatal(err)
		}
		for offset := range int64(4) {
			if got, err := batchFrom(l, offset); err != nil || got == nil || got.BaseOffset() != offset {
				t.Fatalf("seed %d: offset %d is lost: %v", seed, offset, err)
			}
		}
	}
}

// hookedDirSync calls once before the next fsync of a directory.
type hookedDirSync struct {
	env.FS
	once func()
}

func (f *hookedDirSync) SyncDir(name string) error {
	if hook := f.once; hook != nil {
		f.once = nil
		hook()
	}
	return f.FS.SyncDir(name)
}
