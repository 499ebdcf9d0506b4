package storage_test

import (
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// lockWatch counts the files that are renamed or removed while appends to a log have to wait.
type lockWatch struct {
	env.FS
	log             *storage.Log
	total, blocking int
}

func (w *lockWatch) count() {
	if w.log == nil {
		return
	}
	w.total++
	if w.log.BlocksAppends() {
		w.blocking++
	}
}

func (w *lockWatch) Rename(from, to string) error {
	w.count()
	return w.FS.Rename(from, to)
}

func (w *lockWatch) Remove(name string) error {
	w.count()
	return w.FS.Remove(name)
}

type lockWatchEnv struct {
	env.Env
	watch *lockWatch
}

func (e lockWatchEnv) FS() env.FS { return e.watch }

func TestRetentionOfManySegmentsLetsAppendsThrough(t *testing.T) {
	const segments = 320
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	node := sim.NewWorld(1, sim.Options{}).NewNode("n")
	watch := &lockWatch{FS: node.FS()}
	check(watch.MkdirAll("/t-0", 0o755))
	batch := someBatch(t, []byte(strings.Repeat("v", 100)))
	l, err := storage.OpenLog(lockWatchEnv{node, watch}, storage.LogOptions{Dir: "/t-0", Config: storage.LogConfig{
		SegmentBytes: len(batch), SegmentMs: math.MaxInt64, IndexBytes: 64, IndexInterval: 4096, MaxMessageBytes: 4096,
		FlushMessages: math.MaxInt64, FlushMs: math.MaxInt64, Before: math.MaxInt64, After: math.MaxInt64,
		Delete: true, RetentionMs: -1, DeleteDelay: time.Hour,
	}})
	check(err)
	for range segments {
		_, err := l.AppendAsLeader(slices.Clone(batch), 1, storage.AppendOptions{ProduceVersion: 9})
		check(err)
	}
	check(l.Flush())
	l.SetHighWatermark(l.EndOffset())
	watch.log = l
	check(l.DeleteOldSegments(0))
	check(l.Flush())
	files, err := watch.ReadDir("/t-0")
	check(err)
	left := map[string]int{}
	for _, f := range files {
		left[filepath.Ext(f.Name())]++
	}
	if l.StartOffset() != l.EndOffset() || left[layout.LogSuffix] != 1 || left[layout.SnapshotSuffix] > 1 {
		t.Errorf("the log starts at %d of %d, and has the files %v", l.StartOffset(), l.EndOffset(), left)
	}
	if watch.total < 4*segments || watch.blocking > 0 {
		t.Errorf("an append could wait for %d of %d renames and removals", watch.blocking, watch.total)
	}
}
