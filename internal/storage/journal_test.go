package storage_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/check"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/space"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	journalPath      = "/a/" + layout.JournalFile
	journaledSegment = "/a/t-0/00000000000000000000.log"
	// Each of the batches of crashedWithJournal takes one frame of a sector, after the header.
	journaledBatches, firstFrame, frameBytes = 10, 4096, 512
)

var journaledPartition = storage.TopicPartition{Topic: "t"}

func withJournal(o *logdir.ManagerOptions) { o.JournalBytes = 64 << 10 }

func flushedTopic(t *testing.T) config.Topic {
	return config.Topic{Layers: config.Layers{Node: storagetest.NodeSettings(t)}, Own: map[string]string{"flush.messages": "1"}}
}

// crashedWithJournal returns a node that has lost its power, and all records but the journal's.
func crashedWithJournal(t *testing.T) *managed {
	m := newManaged(t, withJournal)
	m.do(func() {
		m.must(checkpoint.WriteMetaProperties(m.node.FS(), "/a",
			checkpoint.MetaProperties{Version: 1, ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", NodeID: 1, DirectoryID: uuid.UUID{1}},
			m.node.Now()))
		l, err := m.Open(journaledPartition, uuid.UUID{9}, uuid.UUID{1}, flushedTopic(t))
		m.must(err)
		m.fill(l, journaledBatches)
	})
	m.node.Crash()
	m.must(m.node.Disk().WriteFile(journaledSegment, nil, 0o644))
	return m
}

func TestBadJournalsAreKeptAndReported(t *testing.T) {
	flip := func(at int) func(*managed, []byte) []byte {
		return func(_ *managed, b []byte) []byte { b[at] ^= 1; return b }
	}
	for name, c := range map[string]struct {
		change  func(m *managed, journal []byte) []byte
		problem string // empty if the journal is good
		records int64
	}{
		"intact":                {func(_ *managed, b []byte) []byte { return b }, "", 10},
		"torn last frame":       {flip(firstFrame + 9*frameBytes + 60), "", 9},
		"damaged unused space":  {flip(40_000), "", 10},
		"damaged first frame":   {flip(firstFrame + 60), "damaged at position 4096", 0},
		"damaged in the middle": {flip(firstFrame + 4*frameBytes + 60), "damaged at position 6144", 4},
		"damaged frame size":    {flip(firstFrame + 4*frameBytes + 12), "damaged at position 6144", 4},
		"zeroed sectors": {func(_ *managed, b []byte) []byte {
			clear(b[firstFrame+2*frameBytes : firstFrame+9*frameBytes])
			return b
		}, "damaged at position 5120", 2},
		"damaged header": {flip(30), "header fails its checksum", 0},
		"unknown version": {func(_ *managed, b []byte) []byte {
			binary.BigEndian.PutUint32(b[8:], 2)
			return b
		}, "unknown version 2", 0},
		"other directory": {func(m *managed, _ []byte) []byte {
			b, err := m.node.Disk().ReadFile("/b/" + layout.JournalFile)
			m.must(err)
			return b
		}, "belongs to the directory with the id", 0},
		"cut short": {func(_ *managed, b []byte) []byte { return b[:firstFrame+4*frameBytes] }, "it has 6144 of its 65536 bytes", 4},
		"empty":     {func(*managed, []byte) []byte { return []byte{} }, "does not start with a journal's header", 0},
		"missing segment": {func(m *managed, b []byte) []byte {
			m.must(m.node.Disk().RemoveFile(journaledSegment))
			return b
		}, "shorter or missing", 0},
		"unknown version after another broker's clean shutdown": {func(m *managed, b []byte) []byte {
			m.must(m.node.Disk().WriteFile("/a/"+layout.CleanShutdownFile, []byte(`{"version":0,"brokerEpoch":7}`), 0o644))
			b[11] = 9
			return b
		}, "unknown version 9", 0},
	} {
		t.Run(name, func(t *testing.T) {
			m := crashedWithJournal(t)
			disk := m.node.Disk()
			b, err := disk.ReadFile(journalPath)
			m.must(err)
			b = c.change(m, b)
			m.must(disk.WriteFile(journalPath, b, 0o644))
			m.node = m.node.Restart()
			m.expectJournalFinding(c.problem)
			conditions := m.openWithConditions()
			if got := m.Log(journaledPartition).EndOffset(); got != c.records {
				t.Errorf("the log has %d records, want %d", got, c.records)
			}
			all, isBad := conditions.All(), c.problem != ""
			if m.LostRecords() != isBad || (len(all) > 0) != isBad || isBad && !strings.Contains(all[0].Detail, c.problem) {
				t.Fatalf("LostRecords is %t, and the conditions are %v", m.LostRecords(), all)
			}
			if isBad {
				m.expectKeptUntilRemoved(b)
			}
		})
	}
}

func (m *managed) openWithConditions() *condition.Set {
	conditions := condition.NewSet(m.node.Now)
	m.open(func(o *logdir.ManagerOptions) { withJournal(o); o.Conditions = conditions })
	return conditions
}

// expectJournalFinding runs the offline check.
func (m *managed) expectJournalFinding(problem string) {
	var found []check.Finding
	m.do(func() {
		_, err := check.Directory(m.node.FS(), "/a", check.Options{Found: func(f check.Finding) {
			if strings.Contains(f.Path, layout.JournalFile) {
				found = append(found, f)
			}
		}})
		m.must(err)
	})
	if len(found) != 1 || found[0].Harmless != (problem == "") || !strings.Contains(found[0].Problem, problem) {
		m.t.Errorf("the offline check finds %v", found)
	}
}

// expectKeptUntilRemoved checks that a bad journal and its condition outlast a restart.
func (m *managed) expectKeptUntilRemoved(contents []byte) {
	m.node.Crash()
	m.node = m.node.Restart()
	conditions, disk := m.openWithConditions(), m.node.Disk()
	kept := slices.DeleteFunc(disk.Files(), func(path string) bool { return !layout.IsKeptJournal(strings.TrimPrefix(path, "/a/")) })
	if len(kept) != 1 {
		m.t.Fatalf("the kept journals are %v", kept)
	}
	m.w.RunFor(time.Minute)
	if b, _ := disk.ReadFile(kept[0]); !bytes.Equal(b, contents) || len(conditions.All()) != 1 {
		m.t.Errorf("the kept journal has %d of %d bytes, and the conditions are %v", len(b), len(contents), conditions.All())
	}
	m.must(disk.RemoveFile(kept[0]))
	if m.w.RunFor(time.Minute); len(conditions.All()) != 0 {
		m.t.Errorf("after its removal, the conditions are %v", conditions.All())
	}
}

func TestOneFsyncCoversAllLogsOfARequest(t *testing.T) {
	m := newManaged(t, withJournal)
	m.do(func() {
		var logs []*storage.Log
		for i := range int32(20) {
			l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: i}, uuid.UUID{9}, uuid.UUID{1}, flushedTopic(t))
			m.must(err)
			m.fill(l, 1)
			logs = append(logs, l)
		}
		for i, l := range logs {
			value := []byte("value")
			if i == 0 {
				value = make([]byte, 20_000)
			}
			_, err := l.AppendAsLeader(someBatch(t, value), 0, storage.AppendOptions{ProduceVersion: 9, DeferFlush: true})
			m.must(err)
		}
		before := m.JournalStats.Syncs.Load()
		storage.GroupFlushAll(m.node, logs, func(_ int, err error) { m.must(err) })
		if n := m.JournalStats.Syncs.Load() - before; n != 1 {
			t.Errorf("the journal was fsynced %d times", n)
		}
		for i, l := range logs { // only the large batch has had its segment fsynced
			if l.DurableEnd() != 2 || (l.RecoveryPoint() == 2) != (i == 0) {
				t.Errorf("log %d is durable up to %d, and its segment up to %d", i, l.DurableEnd(), l.RecoveryPoint())
			}
		}
	})
}

// A directory without room for a journal works without one, and keeps its reserve.
func TestNoSpaceForTheJournal(t *testing.T) {
	for _, reserve := range []bool{true, false} {
		m := newManaged(t, nil)
		m.node.Disk().SetFaults(sim.DiskFaults{Capacity: 1 << 20})
		m.node = m.node.Restart()
		m.open(func(o *logdir.ManagerOptions) {
			if o.JournalBytes = 2 << 20; reserve {
				o.JournalBytes, o.Space = 900<<10, space.NewMonitor(m.node, space.Options{Reserve: -1})
				o.Space.Add("/a", "/a")
				o.Space.Add("/b", "/b")
			}
		})
		m.do(func() {
			l, err := m.Open(journaledPartition, uuid.UUID{9}, uuid.UUID{1}, flushedTopic(t))
			m.must(err)
			if m.fill(l, 3); l.RecoveryPoint() != 3 {
				t.Errorf("the segment is durable up to %d", l.RecoveryPoint())
			}
		})
		if files := m.node.Disk().Files(); strings.Contains(fmt.Sprint(files), layout.JournalFile) {
			t.Errorf("the files are %v", files)
		}
	}
}

// Goroutines append, flush and truncate through one small journal, on a real disk. Whatever their
// interleaving was, a replay then changes no log.
func TestConcurrentUseOfAJournal(t *testing.T) {
	e, n, settings := real.New(real.Options{Logger: slog.New(slog.DiscardHandler)}), storagetest.NodeSettings(t), flushedTopic(t)
	settings.Own["internal.segment.bytes"] = "4000"
	o := logdir.ManagerOptionsFrom(n)
	o.Directories, o.Settings = []logdir.DirectoryOptions{{Path: t.TempDir(), ID: uuid.UUID{1}}}, storagetest.TopicSettings(n)
	o.JournalBytes, o.Conditions = journal.MinBytes, condition.NewSet(time.Now)
	open := func() (*logdir.Manager, []*storage.Log) {
		m, err := logdir.OpenManager(e, o)
		if err == nil {
			loaded := make(chan error)
			m.Load(func(err error) { loaded <- err })
			err = <-loaded
		}
		logs := make([]*storage.Log, 4)
		for i := 0; i < len(logs) && err == nil; i++ {
			logs[i], err = m.Open(storage.TopicPartition{Topic: "t", Partition: int32(i)}, uuid.UUID{9}, uuid.UUID{1}, settings)
		}
		if err != nil {
			t.Fatal(err)
		}
		return m, logs
	}
	contents := func(logs []*storage.Log) (all string) {
		for _, l := range logs {
			batches, err := (&history{l: l}).readAll()
			all += fmt.Sprintf("%x %v\n", bytes.Join(asBytes(batches), nil), err)
		}
		return all
	}
	m, logs := open()
	var writers sync.WaitGroup
	for w := range 8 {
		writers.Go(func() {
			for i := range 40 {
				l := logs[(w+i)%len(logs)]
				options := storage.AppendOptions{ProduceVersion: 9, DeferFlush: w > 1}
				_, err := l.AppendAsLeader(someBatch(t, fmt.Append(nil, w, i)), 0, options)
				if err == nil && w == 0 && i%10 == 9 {
					err = l.TruncateTo(l.EndOffset() - 1)
				}
				if err != nil {
					t.Error(err)
				}
				storage.GroupFlushAll(e, logs, func(_ int, err error) { t.Error(err) })
			}
		})
	}
	writers.Wait()
	before := contents(logs)
	m.Abandon()
	m, logs = open()
	// Eight writers can fill the smallest journal.
	faults := slices.DeleteFunc(o.Conditions.All(), func(c condition.Condition) bool { return c.Kind == condition.JournalFull })
	if after := contents(logs); after != before || len(faults) > 0 {
		t.Errorf("the replay has changed the logs: %t; the conditions are %v", after != before, faults)
	}
	if err := m.Shutdown(1); err != nil {
		t.Error(err)
	}
}

func asBytes[B ~[]byte](list []B) (out [][]byte) {
	for _, b := range list {
		out = append(out, b)
	}
	return out
}

func TestADirectoryGetsItsJournalOnceItHasSpace(t *testing.T) {
	m := newManaged(t, nil)
	m.node.Disk().SetFaults(sim.DiskFaults{Capacity: 1 << 20})
	m.node = m.node.Restart()
	m.open(func(o *logdir.ManagerOptions) { o.JournalBytes = 2 << 20 })
	var l *storage.Log
	m.do(func() {
		var err error
		l, err = m.Open(journaledPartition, uuid.UUID{9}, uuid.UUID{1}, flushedTopic(t))
		m.must(err)
		m.fill(l, 3)
	})
	m.w.RunFor(3 * time.Minute)
	m.node.Disk().SetFaults(sim.DiskFaults{Capacity: 1 << 30})
	m.w.RunFor(time.Minute)
	m.do(func() { m.fill(l, 3) })
	if entries := m.JournalStats.Entries.Load(); entries != 3 {
		t.Errorf("the journal has %d entries", entries)
	}
	m.again()
	if end := m.Log(journaledPartition).EndOffset(); end != 6 {
		t.Errorf("after a power cut, the log ends at %d", end)
	}
}
