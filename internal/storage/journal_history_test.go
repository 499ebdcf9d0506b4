package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// useJournal gives a history of one log a small journal, and makes most of its appends owe an fsync.
func (h *history) useJournal() {
	adjust, size := h.adjust, int64(journal.MinBytes<<h.w.Workload.IntN(3))
	h.adjust = func(o *logdir.ManagerOptions) {
		if o.JournalBytes = size; adjust != nil {
			adjust(o)
		}
	}
	h.own["flush.messages"] = fmt.Sprint(1 + h.w.Workload.IntN(2)*h.w.Workload.IntN(8))
}

// With a journal, the histories of one log still find its records, leader epochs, producer state and
// transaction indexes intact, also under retention and compaction.
func TestHistoriesWithAJournal(t *testing.T) {
	node := storagetest.NodeSettings(t)
	for seed := range seeds(40) {
		h := historyOf(seed, node, func(e env.Env) env.Env { return e })
		h.kills = seed%2 == 0
		h.useJournal()
		if err := h.run(historySteps); err != nil {
			h.w.Report(t.Output(), 60)
			t.Fatal(err)
		}
		c := newCompactHistory(seed, node, func(e env.Env) env.Env { return e })
		c.useJournal()
		if err := c.run(historySteps); err != nil {
			c.w.Report(t.Output(), 60)
			t.Fatal("compacted: ", err)
		}
	}
}

// Several logs share the journals of two directories. After any crash, each has all acknowledged
// batches and none that was removed, and no journal is reported as damaged.
func TestSharedJournalHistories(t *testing.T) {
	node := storagetest.NodeSettings(t)
	counts := map[string]int{}
	marks := []string{
		"truncation", "recreation", "start over", "move", "full journal", "other broker", "journal off", "clean shutdown",
		"disk error", "crash while loading", "page torn at a crash", "page garbled at a crash", "kill at sync", "crash at sync",
		"hole punched",
	}
	for seed := range seeds(100) {
		h := newSharedHistory(seed, node, func(e env.Env) env.Env { return e })
		if err := h.run(historySteps); err != nil {
			h.w.Report(t.Output(), 60)
			t.Fatal(err)
		}
		for _, what := range marks {
			counts[what] += h.w.Counted(what)
		}
	}
	t.Log(counts)
	for _, what := range marks {
		if counts[what] == 0 && !isSingleSeed() {
			t.Errorf("no history had this: %s", what)
		}
	}
}

// sharedHistory pairs the logs of a node with their models.
type sharedHistory struct {
	w        *sim.World
	node     *sim.Node
	wrap     func(env.Env) env.Env
	settings *config.Node
	m        *logdir.Manager
	logs     []*modelLog
	// hidden holds the journals by path while a broker runs that does not know them.
	hidden  map[string][]byte
	offline bool // a disk error has occurred
	broken  error
}

// modelLog says what a partition's log may hold after a crash.
type modelLog struct {
	tp           storage.TopicPartition
	id           uuid.UUID
	own          map[string]string
	batches      []record.Batch // all that may be in the log
	acknowledged int            // how many of the first must be
	epoch        int32
}

var sharedDirs = []logdir.DirectoryOptions{{Path: "/a", ID: uuid.UUID{1}}, {Path: "/b", ID: uuid.UUID{2}}}

func newSharedHistory(seed uint64, node *config.Node, wrap func(env.Env) env.Env) *sharedHistory {
	faults := sim.DiskFaults{Torn: 0.3, Garbled: 0.3}
	if seed%4 == 3 {
		faults.WriteError, faults.ShortWrite, faults.SyncError = 0.001, 0.001, 0.003
	}
	w := sim.NewWorld(seed, sim.Options{Disk: faults, LogLevel: slog.LevelInfo})
	h := &sharedHistory{w: w, node: w.NewNode("n1"), wrap: wrap, settings: node}
	for i := range 4 {
		h.logs = append(h.logs, &modelLog{
			tp: storage.TopicPartition{Topic: "t", Partition: int32(i)}, id: uuid.UUID{9},
			own: map[string]string{
				"flush.messages": "1", "internal.segment.bytes": fmt.Sprint(8000 + w.Workload.IntN(40_000)), "retention.ms": "-1",
			},
		})
	}
	return h
}

func (h *sharedHistory) topic(l *modelLog) config.Topic {
	return config.Topic{Layers: config.Layers{Node: h.settings}, Own: l.own}
}

func (h *sharedHistory) fail(format string, args ...any) {
	if h.broken == nil {
		h.broken = fmt.Errorf("seed %d: %w", h.w.Seed(), fmt.Errorf(format, args...))
	}
}

// ok reports whether err is nil. An error is a violation unless the disk has faults.
func (h *sharedHistory) ok(err error) bool {
	if err != nil && h.node.Disk().Faults().SyncError == 0 {
		h.fail("%w", err)
	}
	h.offline = h.offline || err != nil
	return !h.offline
}

func (h *sharedHistory) do(fn func()) {
	done := false
	h.node.Do("step", func() { fn(); done = true })
	h.w.RunUntil(time.Hour, func() bool { return done || !h.node.Alive() })
}

func (h *sharedHistory) run(steps int) error {
	h.restart()
	for i := 0; i < steps && h.broken == nil; i++ {
		if h.step(); h.offline || !h.node.Alive() {
			h.restart()
		}
	}
	return h.broken
}

func (h *sharedHistory) step() {
	w := h.w.Workload
	l := h.logs[w.IntN(len(h.logs))]
	switch p := w.IntN(100); {
	case p < 60:
		h.do(h.request)
	case p < 64:
		h.do(h.burst)
	case p < 72:
		h.do(func() { h.truncate(l) })
	case p < 74:
		h.do(func() { h.recreate(l) })
	case p < 76:
		h.do(func() { h.startOver(l) })
	case p < 79:
		h.do(func() { h.move(l) })
	case p < 84:
		l.own["flush.messages"] = []string{"1", "1", "5", "9223372036854775807"}[w.IntN(4)]
		h.do(func() { h.open(l) })
	case p < 88:
		h.w.RunFor(time.Duration(w.IntN(70_000)) * time.Millisecond)
	case p < 89:
		h.shutdown()
	case p < 91:
		h.node.Crash()
	case p < 92:
		h.node.Kill()
	default:
		h.endAfter(1 + w.IntN(60))
	}
}

func (h *sharedHistory) endAfter(operations int) {
	if h.w.Workload.Chance(0.3) {
		h.node.KillAfter(operations)
	} else {
		h.node.CrashAfter(operations)
	}
}

// request appends to some logs, and flushes those that need it, as a Produce request does.
func (h *sharedHistory) request() {
	w := h.w.Workload
	var due []*modelLog
	var logs []*storage.Log
	for _, l := range h.logs {
		log := h.m.Log(l.tp)
		if log == nil || h.offline || w.Chance(0.5) {
			continue
		}
		value := make([]byte, 1+w.IntN(500))
		if w.Chance(0.03) { // too large for an entry
			value = make([]byte, 5000)
		}
		w.Read(value)
		builder := record.NewBuilder(log.EndOffset(), record.None)
		builder.SetLeaderEpoch(l.epoch)
		builder.Append(h.node.Now().UnixMilli(), nil, value)
		b, _ := builder.Build()
		if l.batches = append(l.batches, b); h.ok(log.AppendUnflushed(b)) && log.NeedsFlush() {
			due, logs = append(due, l), append(logs, log)
		}
	}
	errs := make([]error, len(logs))
	storage.GroupFlushAll(h.node, logs, func(i int, err error) { errs[i] = err })
	for i, l := range due {
		if h.ok(errs[i]); errs[i] != nil {
			continue
		}
		if l.acknowledged = len(l.batches); logs[i].NeedsFlush() {
			h.fail("%s still needs a flush", l.tp)
		}
	}
}

// burst leaves the background job no time to free half of the journal.
func (h *sharedHistory) burst() {
	before := h.m.JournalStats.Overflows.Load()
	for range 30 {
		h.request()
	}
	if h.m.JournalStats.Overflows.Load() > before {
		h.w.Count("full journal")
	}
}

// remove runs fn, which removes all but the first keep batches of a log.
func (h *sharedHistory) remove(l *modelLog, keep int, what string, fn func() error) {
	h.w.Count(what)
	l.acknowledged = min(l.acknowledged, keep)
	if l.epoch++; h.m.Log(l.tp) != nil && h.ok(fn()) {
		l.batches = l.batches[:keep]
	}
}

func (h *sharedHistory) truncate(l *modelLog) {
	if n := len(l.batches); n > 0 {
		keep := n - 1 - h.w.Workload.IntN(min(n, 8))
		h.remove(l, keep, "truncation", func() error { return h.m.Log(l.tp).TruncateTo(l.batches[keep].BaseOffset()) })
	}
}

func (h *sharedHistory) recreate(l *modelLog) {
	if h.remove(l, 0, "recreation", func() error { return h.m.Delete(l.tp) }); !h.offline {
		l.id[1]++
		h.open(l)
	}
}

func (h *sharedHistory) startOver(l *modelLog) {
	h.remove(l, 0, "start over", func() error {
		_, err := h.m.StartOver(l.tp, 0, "a test")
		return err
	})
}

// move copies a log to the other directory.
func (h *sharedHistory) move(l *modelLog) {
	to := sharedDirs[0].Path
	if h.m.PathOf(l.tp, false) == to {
		to = sharedDirs[1].Path
	}
	future, err := h.m.OpenFuture(l.tp, to, h.topic(l))
	for i := 0; i < len(l.batches) && err == nil; i++ {
		err = future.AppendAsFollower(l.batches[i])
	}
	if h.ok(err) {
		_, err = h.m.Replace(l.tp)
		h.ok(err)
		h.w.Count("move")
	}
}

func (h *sharedHistory) open(l *modelLog) {
	_, err := h.m.Open(l.tp, l.id, uuid.DirUnassigned, h.topic(l))
	h.ok(err)
}

func (h *sharedHistory) shutdown() {
	h.do(func() {
		if !h.ok(h.m.Shutdown(1)) || h.node.Disk().Faults().SyncError > 0 { // a directory may be offline
			return
		}
		h.w.Count("clean shutdown")
		for _, path := range h.node.Disk().Files() {
			if _, _, marker := layout.ParseJournalMarker(filepath.Base(path)); marker || filepath.Base(path) == layout.JournalFile {
				h.fail("a clean shutdown has left %s", path)
			}
		}
	})
	h.node.Crash()
}

// restart starts the node until it has loaded its logs, and compares them with the models.
func (h *sharedHistory) restart() {
	for h.broken == nil {
		if h.offline { // what a failed fsync has left in the page cache is not durable, and never will be
			h.w.Count("disk error")
			h.node = h.node.Restart()
			h.node.Crash()
		}
		h.node, h.offline = h.node.Restart(), false
		h.node.CrashAfter(0)
		h.swapBroker()
		if h.w.Workload.Chance(0.3) {
			h.endAfter(1 + h.w.Workload.IntN(60))
		}
		h.load()
		if h.node.CrashAfter(0); h.node.Alive() && !h.offline {
			h.do(h.compare)
			return
		}
		h.w.Count("crash while loading")
	}
}

// swapBroker sometimes lets the next process stand for Kafka, which ignores the journals and removes
// their markers. The records that only a journal had are then lost. The process after that finds the
// old journals again.
func (h *sharedHistory) swapBroker() {
	disk := h.node.Disk()
	for _, d := range sharedDirs {
		if path := filepath.Join(d.Path, layout.JournalFile); h.hidden[path] != nil {
			h.ok(disk.WriteFile(path, h.hidden[path], 0o644))
		}
	}
	if h.hidden = nil; h.w.Workload.Chance(0.9) {
		return
	}
	h.w.Count("other broker")
	h.hidden = map[string][]byte{}
	for _, path := range disk.Files() {
		_, _, marker := layout.ParseJournalMarker(filepath.Base(path))
		if filepath.Base(path) == layout.JournalFile {
			h.hidden[path], _ = disk.ReadFile(path)
		}
		if marker || h.hidden[path] != nil {
			h.ok(disk.RemoveFile(path))
		}
	}
	for _, l := range h.logs {
		l.acknowledged = 0
	}
}

func (h *sharedHistory) load() {
	e, loaded := h.wrap(h.node), false
	o := logdir.ManagerOptionsFrom(h.settings)
	o.Directories, o.Settings, o.OpenFiles = sharedDirs, storagetest.TopicSettings(h.settings), 2+int(h.w.Seed()%20)
	o.OnOffline = func(_ uuid.UUID, _, _ []storage.TopicPartition, err error) { h.ok(err) }
	o.Conditions = condition.NewSet(h.node.Now)
	if h.hidden == nil && h.w.Workload.Chance(0.9) {
		o.JournalBytes = journal.MinBytes << (h.w.Seed() % 3)
		if h.w.Seed()%5 < 2 { // a journal that can grow
			o.JournalBytes, o.JournalFixedBytes = 3*o.JournalBytes, o.JournalBytes
		}
	} else if h.hidden == nil {
		h.w.Count("journal off")
	}
	h.do(func() {
		err := errors.Join(e.FS().MkdirAll("/a", 0o755), e.FS().MkdirAll("/b", 0o755), e.FS().SyncDir("/"))
		if err == nil {
			h.m, err = logdir.OpenManager(e, o)
		}
		if h.ok(err) {
			h.m.Load(func(err error) { loaded = h.ok(err) })
		}
	})
	h.w.RunUntil(time.Hour, func() bool { return loaded || h.offline || !h.node.Alive() })
	isOfACrash := func(c condition.Condition) bool { return c.Kind == condition.SegmentsSetAside }
	if all := slices.DeleteFunc(o.Conditions.All(), isOfACrash); len(all) > 0 {
		h.fail("a crash is taken for damage: %v", all)
	}
	if !loaded {
		return
	}
	h.do(func() {
		for _, d := range h.m.Directories() {
			h.ok(d.Err)
		}
		for _, l := range h.logs {
			if !h.offline && h.m.Log(l.tp) != nil {
				h.ok(h.m.DropFuture(l.tp))
			}
		}
		if !h.offline {
			h.m.FinishMoves(func(storage.TopicPartition) uuid.UUID { return uuid.DirUnassigned })
			h.ok(h.m.RenameStrays(func(storage.TopicPartition, uuid.UUID) bool { return true },
				func(storage.TopicPartition) logdir.Assignment {
					return logdir.Assignment{Directory: uuid.DirUnassigned}
				}))
		}
		for _, l := range h.logs {
			if !h.offline {
				h.open(l)
			}
		}
	})
}

// compare checks the recovered logs, and makes them the models.
func (h *sharedHistory) compare() {
	for _, l := range h.logs {
		log := h.m.Log(l.tp)
		if log == nil {
			h.ok(errors.New("a log is offline"))
			return
		}
		got, err := (&history{l: log}).readAll()
		if err != nil {
			h.fail("read %s: %w", l.tp, err)
		}
		same := func(a, b record.Batch) bool { return bytes.Equal(a, b) }
		if n := l.acknowledged; len(got) < n || !slices.EqualFunc(got[:n], l.batches[:n], same) {
			h.fail("%s has %s, and %s were acknowledged", l.tp, summary(got), summary(l.batches[:n]))
		}
		for _, g := range got {
			if !slices.ContainsFunc(l.batches, func(b record.Batch) bool { return same(g, b) }) {
				h.fail("%s has a removed batch at offset %d", l.tp, g.BaseOffset())
			}
		}
		l.batches, l.epoch = got, l.epoch+1
		if log.DurableEnd() == log.EndOffset() { // a follower would confirm them without an fsync
			l.acknowledged = len(got)
		}
	}
}
