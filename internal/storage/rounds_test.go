package storage_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// countingEnv counts the writes of a directory's checkpoint files, and the fsyncs that follow one another.
type countingEnv struct {
	env.Env
	writes      map[string]int // by path
	serialSyncs int
}

func (e *countingEnv) FS() env.FS {
	return countingFS{siteFS{e.Env.FS(), func() bool {
		e.serialSyncs++
		return false
	}}, e}
}

// Each counts only the fsyncs of the job that has the most, since a real node runs the jobs side by side.
func (e *countingEnv) Each(name string, threads, n int, fn func(int)) {
	before, most := e.serialSyncs, 0
	e.Env.Each(name, threads, n, func(i int) {
		e.serialSyncs = 0
		fn(i)
		most = max(most, e.serialSyncs)
	})
	e.serialSyncs = before + most*((n+threads-1)/max(threads, 1))
}

type countingFS struct {
	env.FS
	e *countingEnv
}

func (f countingFS) Rename(from, to string) error {
	if strings.HasSuffix(to, "-offset-checkpoint") {
		f.e.writes[to]++
	}
	return f.FS.Rename(from, to)
}

// wideTopic has many logs in /a, whose periodic checkpoints never come.
type wideTopic struct {
	*managed
	counts   *countingEnv
	settings config.Topic
	logs     []*storage.Log
}

const widePartitions, wideRecords = 64, 4

// newWideTopic gives each record a segment of its own. All records have the same key.
func newWideTopic(t *testing.T, own map[string]string, adjust func(*logdir.ManagerOptions)) *wideTopic {
	w := &wideTopic{managed: newManaged(t, nil), counts: &countingEnv{writes: map[string]int{}}}
	w.wrap = func(e env.Env) env.Env {
		w.counts.Env = e
		return w.counts
	}
	w.node.Kill()
	w.node = w.node.Restart()
	w.open(func(o *logdir.ManagerOptions) {
		o.RecoveryPointInterval, o.LogStartInterval = 0, 0
		if adjust != nil {
			adjust(o)
		}
	})
	w.w.RunFor(time.Millisecond) // the cleaner finds no log, and sleeps
	w.settings = storagetest.TopicSettings(storagetest.NodeSettings(t))("t")
	w.settings.Own = map[string]string{"retention.ms": "-1", "internal.segment.bytes": "100"}
	maps.Copy(w.settings.Own, own)
	w.do(func() {
		for p := range int32(widePartitions) {
			l, err := w.Open(storage.TopicPartition{Topic: "t", Partition: p}, uuid.UUID{1}, uuid.UUID{1}, w.settings)
			w.must(err)
			w.appendRecords(l)
			w.logs = append(w.logs, l)
		}
	})
	w.w.RunFor(time.Second) // for the flushes of the rolls
	w.resetCounts()
	return w
}

func (w *wideTopic) appendRecords(l *storage.Log) {
	for range wideRecords {
		b := record.NewBuilder(0, record.None)
		b.Append(w.node.Now().UnixMilli(), []byte("key"), []byte("value"))
		batch, err := b.Build()
		w.must(err)
		_, err = l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
		w.must(err)
	}
	l.SetHighWatermark(l.EndOffset())
}

func (w *wideTopic) resetCounts() {
	clear(w.counts.writes)
	w.counts.serialSyncs = 0
}

// expectOneWriteOf fails if any other checkpoint file has been written.
func (w *wideTopic) expectOneWriteOf(paths ...string) {
	w.t.Helper()
	want := map[string]int{}
	for _, path := range paths {
		want[path] = 1
	}
	if !maps.Equal(w.counts.writes, want) {
		w.t.Errorf("the writes are %v, not %v", w.counts.writes, want)
	}
}

func (w *wideTopic) entries(path string) map[storage.TopicPartition]int64 {
	offsets, err := checkpoint.ReadOffsets(w.node.FS(), path)
	w.must(err)
	return offsets
}

// move moves a log to /b. Its copy has the same records, because it gets them at the same time.
func (w *wideTopic) move(l *storage.Log) {
	future, err := w.OpenFuture(l.TopicPartition(), "/b", w.settings)
	w.must(err)
	w.appendRecords(future)
	w.must(future.AdvanceStart(l.StartOffset()))
	_, err = w.Replace(l.TopicPartition())
	w.must(err)
}

var (
	compactPolicy     = map[string]string{"cleanup.policy": "compact"}
	cleanerCheckpoint = "/a/" + layout.CleanerCheckpoint
)

func TestARoundOfPassesSharesItsSearchItsCheckpointsAndItsWaits(t *testing.T) {
	w := newWideTopic(t, compactPolicy, nil)
	w.settings.Own["internal.segment.bytes"] = "1000" // so that one segment replaces all
	w.Configure("t", widePartitions, w.settings)
	searches := map[time.Duration]bool{}
	w.w.RunUntil(20*time.Second, func() bool {
		if stats := w.CleanerStats(); stats.DirtyRatio > 0 {
			searches[stats.Searched] = true
		}
		return false
	})
	w.expectOneWriteOf(cleanerCheckpoint, "/a/"+layout.RecoveryPointCheckpoint)
	if n := len(w.entries(cleanerCheckpoint)); n != widePartitions || len(searches) != 1 || w.counts.serialSyncs > widePartitions {
		t.Errorf("%d logs are compacted after %d searches and %d fsyncs in a row", n, len(searches), w.counts.serialSyncs)
	}
}

// The throttle makes the round last for minutes.
func TestTheCleanersCheckpointIsNotLateForLong(t *testing.T) {
	for name, end := range map[string]func(*wideTopic){
		"the cleaner goes on": func(w *wideTopic) { w.w.RunFor(11 * time.Second) },
		"the node shuts down": func(w *wideTopic) { w.do(func() { w.must(w.Shutdown(1)) }) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWideTopic(t, compactPolicy, func(o *logdir.ManagerOptions) { o.Cleaner.MaxBytesPerSecond = 1000 })
			w.w.RunUntil(time.Minute, func() bool { return w.CleanerStats().Passes == 3 })
			if got := w.entries(cleanerCheckpoint); len(got) > 0 {
				t.Fatalf("the checkpoint is not late: %v", got)
			}
			end(w)
			if n := len(w.entries(cleanerCheckpoint)); n < 3 || w.CleanerStats().Passes == widePartitions {
				t.Errorf("the checkpoint has %d entries after %d passes", n, w.CleanerStats().Passes)
			}
		})
	}
}

// The node crashes before a late checkpoint. Kafka repeats the pass, may remove tombstones, and writes the very entry
// that was late. Followers that were away must hear of that, also from a release that knows no marks.
func TestKafkaRepeatsAPassWhoseCheckpointWasLate(t *testing.T) {
	w := newWideTopic(t, compactPolicy, func(o *logdir.ManagerOptions) { o.Cleaner.MaxBytesPerSecond = 1000 })
	w.w.RunUntil(time.Minute, func() bool { return w.CleanerStats().Passes == 2 })
	byKafka, byOttla := w.logs[0], w.logs[1]
	cleaned := byKafka.CleanedOffset()
	if h := byKafka.CompactionHistory(); h.CleanedTo >= cleaned || h.RemovedTo > 0 || len(w.entries(cleanerCheckpoint)) > 0 {
		t.Errorf("the history is %+v after a pass to %d, and the checkpoint %v", h, cleaned, w.entries(cleanerCheckpoint))
	}
	w.node.Kill()
	for _, name := range w.node.Disk().Files() {
		if filepath.Dir(name) == byKafka.Dir() && strings.HasSuffix(name, layout.DeletedSuffix) {
			w.must(w.node.Disk().RemoveFile(name))
		}
	}
	w.must(w.node.Disk().WriteFile(cleanerCheckpoint, fmt.Appendf(nil, "0\n2\nt 0 %d\nt 1 %[1]d\n", cleaned), 0o644))
	w.node = w.node.Restart()
	w.open(nil)
	if h := w.Log(byKafka.TopicPartition()).CompactionHistory(); h.RemovedTo != cleaned {
		t.Errorf("Kafka has compacted a log to %d, and its history is %+v", cleaned, h)
	}
	if l := w.Log(byOttla.TopicPartition()); l.CompactionHistory().RemovedTo > 0 || l.CleanedOffset() != cleaned {
		t.Errorf("a log with its marks is compacted to %d, and has the history %+v", l.CleanedOffset(), l.CompactionHistory())
	}
}

func TestDeletingACompactedTopicWritesOneCheckpoint(t *testing.T) {
	w := newWideTopic(t, compactPolicy, nil)
	w.w.RunFor(20 * time.Second)
	w.resetCounts()
	for _, l := range w.logs {
		w.do(func() { w.must(w.Delete(l.TopicPartition())) })
	}
	w.w.RunFor(2 * time.Second)
	w.expectOneWriteOf(cleanerCheckpoint)
	if got := w.entries(cleanerCheckpoint); len(got) > 0 {
		t.Errorf("the checkpoint still has %v", got)
	}
}

// Kafka would take the deleted log's entry for that of the new log, and remove tombstones without their values.
func TestANewLogDoesNotWaitForALateCheckpoint(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		w := newWideTopic(t, compactPolicy, nil)
		w.w.RunFor(20 * time.Second)
		tp := w.logs[0].TopicPartition()
		w.do(func() { w.must(w.Delete(tp)) })
		if crashes {
			w.again()
		}
		w.do(func() {
			before := w.entries(cleanerCheckpoint)[tp]
			w.create(tp, 2, 1)
			if after, isListed := w.entries(cleanerCheckpoint)[tp]; before == 0 || isListed {
				t.Errorf("with a crash %t: the entry was %d, and is %d", crashes, before, after)
			}
		})
	}
}

func TestARoundOfMovesWritesEachCheckpointOnce(t *testing.T) {
	w := newWideTopic(t, nil, nil)
	for _, l := range w.logs {
		w.do(func() { w.move(l) })
	}
	if l := w.Log(w.logs[0].TopicPartition()); l.CheckpointedRecoveryPoint() > 0 {
		t.Errorf("a moved log takes recovery point %d for checkpointed", l.CheckpointedRecoveryPoint())
	}
	w.w.RunFor(2 * time.Second)
	var all []string
	for _, name := range []string{layout.RecoveryPointCheckpoint, layout.LogStartCheckpoint, layout.HighWatermarkCheckpoint, layout.CleanerCheckpoint} {
		all = append(all, "/a/"+name, "/b/"+name)
	}
	w.expectOneWriteOf(all...)
	if left, moved := w.entries(all[0]), w.entries(all[1]); len(left) > 0 || len(moved) != widePartitions {
		t.Errorf("/a lists %d logs, and /b %d", len(left), len(moved))
	}
}

func TestMovesThatHaveCaughtUpShareOneCheckpointOfTheirHighWatermarks(t *testing.T) {
	w := newWideTopic(t, nil, nil)
	w.do(func() {
		for _, l := range w.logs {
			future, err := w.OpenFuture(l.TopicPartition(), "/b", w.settings)
			w.must(err)
			w.appendRecords(future)
		}
		for _, l := range w.logs {
			w.must(w.CheckpointFuture(l.TopicPartition(), wideRecords))
			_, err := w.Replace(l.TopicPartition())
			w.must(err)
		}
	})
	w.expectOneWriteOf("/b/" + layout.HighWatermarkCheckpoint)
	w.again()
	for _, l := range w.logs {
		if got := w.Log(l.TopicPartition()).HighWatermark(); got != wideRecords {
			t.Fatalf("%s has high watermark %d", l.TopicPartition(), got)
		}
	}
}

func TestACheckpointDuringTheEndOfAMoveListsTheLog(t *testing.T) {
	m, tp := newManaged(t, nil), storage.TopicPartition{Topic: "t"}
	onSync := func() {}
	m.wrap = func(e env.Env) env.Env { return syncHookEnv{e, func() { onSync() }} }
	m.again()
	m.do(func() {
		m.fill(m.create(tp, 1, 1), 3)
		future, err := m.OpenFuture(tp, "/b", storagetest.TopicSettings(storagetest.NodeSettings(t))("t"))
		m.must(err)
		m.fill(future, 3)
		onSync = func() {
			if m.Log(tp) == nil && m.Future(tp) == nil {
				onSync = func() {}
				m.must(m.CheckpointHighWatermarks())
			}
		}
		_, err = m.Replace(tp)
		m.must(err)
	})
	m.again()
	if got := m.Log(tp).HighWatermark(); got != 3 {
		t.Errorf("the high watermark is %d", got)
	}
}

// syncHookEnv calls onSync before each fsync.
type syncHookEnv struct {
	env.Env
	onSync func()
}

func (e syncHookEnv) FS() env.FS {
	return siteFS{e.Env.FS(), func() bool {
		e.onSync()
		return false
	}}
}

func TestDeletedRecordsStayDeletedAfterAMoveAndACrash(t *testing.T) {
	w := newWideTopic(t, nil, nil)
	tp := w.logs[0].TopicPartition()
	w.do(func() {
		w.must(w.logs[0].AdvanceStart(2))
		w.move(w.logs[0])
	})
	w.w.RunFor(10 * time.Millisecond)
	if got := w.entries("/b/" + layout.LogStartCheckpoint)[tp]; got != 2 {
		t.Errorf("the checkpoint has start offset %d", got)
	}
	w.again()
	if got := w.Log(tp).StartOffset(); got != 2 {
		t.Errorf("the log starts at %d", got)
	}
}

// The segments below the start offset were never uploaded, so each round must first make the new offsets durable.
func TestARoundOfRetentionOnTieredLogsWritesOneCheckpoint(t *testing.T) {
	w := newWideTopic(t, nil, nil)
	for _, start := range []int64{1, 3} {
		w.resetCounts()
		w.do(func() {
			for _, l := range w.logs {
				cfg := *l.Config()
				cfg.Tier = &storage.TierConfig{LocalRetentionMs: -1, LocalRetentionBytes: -1}
				l.Configure(cfg)
				w.must(l.AdvanceStart(start))
			}
			w.ApplyRetention()
		})
		w.w.RunFor(5 * time.Second)
		w.expectOneWriteOf("/a/" + layout.LogStartCheckpoint)
		listed := w.entries("/a/" + layout.LogStartCheckpoint)
		if slices.ContainsFunc(w.logs, func(l *storage.Log) bool { return l.Segments()[0].Base != start || listed[l.TopicPartition()] != start }) {
			t.Errorf("the first log has the segments %v, and the checkpoint is %v", w.logs[0].Segments(), listed)
		}
	}
}

// Views are immutable, but a roll need not copy the list of segments for that.
func TestRollsShareTheListOfSegments(t *testing.T) {
	w := newWideTopic(t, nil, nil)
	l, copies := w.logs[0], 0
	w.do(func() {
		for range 50 {
			before := l.Segments()
			w.appendRecords(l)
			if &l.Segments()[0] != &before[0] {
				copies++
			}
		}
	})
	if copies > 8 {
		t.Errorf("the list of %d segments was copied %d times", len(l.Segments()), copies)
	}
}
