package storage_test

import (
	"errors"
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
	serialRemovals  int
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
	if w.log != nil && w.log.BlocksUnlinks() {
		w.serialRemovals++
	}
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
	world := sim.NewWorld(1, sim.Options{})
	node := world.NewNode("n")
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
	// Only the last segment, which retention has just rolled, is not flushed.
	if watch.total < 4*segments || watch.blocking != 4 {
		t.Errorf("an append could wait for %d of %d renames and removals", watch.blocking, watch.total)
	}
	world.RunFor(2 * time.Hour)
	if watch.serialRemovals != 4*segments {
		t.Errorf("%d of %d delayed removals have excluded the others", watch.serialRemovals, 4*segments)
	}
}

// Retention deletes flushed and unflushed segments. The power fails at its first rename.
func TestFsyncedAppendDuringRetentionSurvivesACrash(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	errPowerCut := errors.New("power cut")
	batch := someBatch(t, []byte(strings.Repeat("v", 10_000)))
	for seed := range uint64(20) {
		node := sim.NewWorld(seed, sim.Options{}).NewNode("n")
		hook := &renameHook{FS: node.FS()}
		check(errors.Join(hook.MkdirAll("/t-0", 0o755), hook.SyncDir("/")))
		options := storage.LogOptions{Dir: "/t-0", Config: storage.LogConfig{
			SegmentBytes: 2 * len(batch), SegmentMs: math.MaxInt64, IndexBytes: 64, IndexInterval: 4096, MaxMessageBytes: len(batch),
			FlushMessages: 2, FlushMs: math.MaxInt64, Before: math.MaxInt64, After: math.MaxInt64,
			Delete: true, RetentionMs: -1, DeleteDelay: time.Hour,
		}}
		l, err := storage.OpenLog(renameHookEnv{node, hook}, options)
		check(err)
		appendOne := func() {
			_, err := l.AppendAsLeader(slices.Clone(batch), 1, storage.AppendOptions{ProduceVersion: 9})
			check(err)
		}
		for range 5 {
			appendOne()
		}
		l.SetHighWatermark(l.EndOffset())
		hook.before = func() error {
			if l.BlocksAppends() {
				return errors.New("appends wait for the rename of a flushed segment")
			}
			if _, needed := l.StartCheckpoint(); !needed {
				return errors.New("a checkpoint drops the log start offset while the segments below it exist")
			}
			appendOne()
			return errPowerCut
		}
		if err := l.DeleteOldSegments(0); !errors.Is(err, errPowerCut) || l.DurableEnd() != 6 {
			t.Fatalf("retention returned %v, and the log is durable up to offset %d", err, l.DurableEnd())
		}
		node.Crash()
		recovered, err := storage.OpenLog(node.Restart(), options)
		check(err)
		if end := recovered.EndOffset(); end != 6 {
			t.Errorf("seed %d: the log ends at offset %d, but was durable up to 6", seed, end)
		}
	}
}

func TestAPowerCutUndoesNoCheckpointedDeletion(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	batch := someBatch(t, []byte("v"))
	for seed := range uint64(20) {
		node := sim.NewWorld(seed, sim.Options{}).NewNode("n")
		check(errors.Join(node.FS().MkdirAll("/t-0", 0o755), node.FS().SyncDir("/")))
		options := storage.LogOptions{Dir: "/t-0", CheckStart: true, Config: storage.LogConfig{
			SegmentBytes: len(batch), SegmentMs: math.MaxInt64, IndexBytes: 64, IndexInterval: 4096, MaxMessageBytes: len(batch),
			FlushMessages: math.MaxInt64, FlushMs: math.MaxInt64, Before: math.MaxInt64, After: math.MaxInt64, DeleteDelay: time.Hour,
		}}
		l, err := storage.OpenLog(node, options)
		check(err)
		for range 3 {
			_, err := l.AppendAsLeader(slices.Clone(batch), 1, storage.AppendOptions{ProduceVersion: 9})
			check(err)
		}
		l.SetHighWatermark(3)
		check(errors.Join(l.Flush(), l.AdvanceStart(2)))
		l.StartCheckpoint()
		check(l.DeleteOldSegments(0))
		if start, needed := l.StartCheckpoint(); needed {
			options.StartOffset = start
			options.StartKnown = true
		}
		node.Crash()
		recovered, err := storage.OpenLog(node.Restart(), options)
		check(err)
		if start := recovered.StartOffset(); start != 2 {
			t.Errorf("seed %d: the log starts at offset %d, but was deleted up to 2", seed, start)
		}
	}
}
