package storage_test

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/uuid"
)

// These tests cut the power where a roll, a start or a deletion does its fsyncs beside those of other logs.

// flushedNode is a node with a journal, and one log that fsyncs every write.
type flushedNode struct {
	*managed
	topic config.Topic
}

func newFlushedNode(t *testing.T, seed uint64) flushedNode {
	w := sim.NewWorld(seed, sim.Options{})
	n := flushedNode{&managed{t: t, w: w, node: w.NewNode("n")}, flushedTopic(t)}
	n.topic.Own["internal.segment.bytes"] = "50000"
	n.topic.Own["retention.ms"] = "-1"
	n.start()
	return n
}

func (n flushedNode) start() {
	n.open(func(o *logdir.ManagerOptions) {
		withJournal(o)
		o.Settings = func(string) config.Topic { return n.topic }
	})
	if n.LostRecords() {
		n.t.Fatalf("seed %d: the journal counts as damaged", n.w.Seed())
	}
	n.do(func() {
		_, err := n.Open(journaledPartition, uuid.UUID{9}, uuid.UUID{1}, n.topic)
		n.must(err)
	})
}

func (n flushedNode) restartAfter(end func()) *storage.Log {
	end()
	n.node = n.node.Restart()
	n.start()
	return n.Log(journaledPartition)
}

func (n flushedNode) batchAt(offset int64, size int) record.Batch {
	b := record.Batch(someBatch(n.t, bytes.Repeat([]byte{byte(offset)}, size)))
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(0)
	return b
}

// rolledNode has the offsets 0 and 1 in the journal, and a roll for offset 2 whose flush has not begun.
func rolledNode(t *testing.T, seed uint64) (flushedNode, *storage.Log) {
	n := newFlushedNode(t, seed)
	l := n.Log(journaledPartition)
	n.node.HoldJobs("flush-log")
	n.do(func() {
		n.must(l.AppendAsFollower(n.batchAt(0, 1000)))
		n.must(l.AppendAsFollower(n.batchAt(1, 1000)))
		n.must(l.AppendUnflushed(n.batchAt(2, 49_000)))
		l.SetHighWatermark(2)
	})
	if len(l.Segments()) != 2 || l.RecoveryPoint() != 0 || l.DurableEnd() != 2 {
		t.Fatalf("after the roll: %d segments, durable up to %d in them and to %d in all", len(l.Segments()), l.RecoveryPoint(), l.DurableEnd())
	}
	return n, l
}

func TestAPowerCutBeforeTheFlushOfARoll(t *testing.T) {
	for name, c := range map[string]struct {
		before             func(flushedNode, *storage.Log)
		wantFirst, wantEnd int64
	}{
		"nothing":                         {func(flushedNode, *storage.Log) {}, 0, 2},
		"a flush":                         {func(n flushedNode, l *storage.Log) { n.must(l.GroupFlush()) }, 0, 3},
		"a truncation of nothing":         {func(n flushedNode, l *storage.Log) { n.must(l.TruncateTo(3)) }, 0, 2},
		"a truncation of the new segment": {func(n flushedNode, l *storage.Log) { n.must(l.TruncateTo(2)) }, 0, 2},
		"a truncation": {func(n flushedNode, l *storage.Log) {
			l.SetHighWatermark(1)
			n.must(l.TruncateTo(1))
		}, 0, 1},
		"retention": {func(n flushedNode, l *storage.Log) {
			n.must(l.AdvanceStart(2))
			n.must(l.DeleteOldSegments(0))
			n.must(l.Flush())
		}, 2, 3},
		"compaction": {func(n flushedNode, l *storage.Log) {
			n.must(l.Flush())
			s := l.NewCleanedSegment(0, 0)
			n.must(s.Create(l.Config().SegmentLimits()))
			n.must(s.Append(n.batchAt(1, 1000), 4096))
			n.must(s.Complete())
			n.must(l.ReplaceSegments(s, []*segment.Segment{l.Segments()[0]}))
		}, 1, 3},
	} {
		for seed := range uint64(10) {
			n, l := rolledNode(t, seed)
			n.do(func() { c.before(n, l) })
			l = n.restartAfter(n.node.Crash)
			first, err := batchFrom(l, l.StartOffset())
			if err != nil || first == nil || first.BaseOffset() != c.wantFirst || l.EndOffset() < c.wantEnd {
				t.Fatalf("%s, seed %d: the log ends at %d, and its first batch is %.40x (%v)", name, seed, l.EndOffset(), first, err)
			}
		}
	}
}

// A killed process leaves records and a gap mark in the page cache. Its successor vouches for them without a flush.
func TestRecoveredRecordsSurviveAPowerCut(t *testing.T) {
	for name, before := range map[string]func(flushedNode, *storage.Log){
		"without the journal": func(flushedNode, *storage.Log) {},
		"with entries":        func(n flushedNode, l *storage.Log) { n.do(func() { n.must(l.AppendAsFollower(n.batchAt(0, 10))) }) },
		"with a marker and no entries": func(n flushedNode, l *storage.Log) {
			n.do(func() { n.must(l.AppendAsFollower(n.batchAt(0, 10))) })
			n.w.RunFor(3 * time.Minute)
		},
	} {
		for seed := range uint64(10) {
			n := newFlushedNode(t, seed)
			l := n.Log(journaledPartition)
			before(n, l)
			n.do(func() { n.must(l.AppendUnflushed(n.batchAt(5, 20_000))) })
			l = n.restartAfter(n.node.Kill)
			if l.DurableEnd() != 6 {
				t.Fatalf("%s: the recovered log is durable up to %d", name, l.DurableEnd())
			}
			n.node.Crash()
			files := n.node.Disk().Files()
			if slices.ContainsFunc(files, isJournalMarker) || !slices.Contains(files, "/a/t-0/"+layout.GapMark{}.Name()) {
				t.Fatalf("%s, seed %d: a power cut leaves %v", name, seed, files)
			}
			l = n.restartAfter(func() {})
			if l.EndOffset() != 6 {
				t.Fatalf("%s, seed %d: after a power cut, the log ends at %d", name, seed, l.EndOffset())
			}
		}
	}
}

func TestACheckpointedDeletionSurvivesAPowerCutWithItsMark(t *testing.T) {
	for seed := range uint64(10) {
		n := newFlushedNode(t, seed)
		l := n.Log(journaledPartition)
		n.do(func() {
			n.fill(l, 3)
			n.must(l.AdvanceStart(2))
			n.CheckpointLogStarts([]storage.TopicPartition{journaledPartition})
		})
		l = n.restartAfter(n.node.Crash)
		if l.StartOffset() != 2 || !l.IsStartConfirmed() {
			t.Fatalf("seed %d: the log starts at %d; confirmed: %t", seed, l.StartOffset(), l.IsStartConfirmed())
		}
	}
}

func isJournalMarker(path string) bool {
	_, _, isMarker := layout.ParseJournalMarker(filepath.Base(path))
	return isMarker
}
