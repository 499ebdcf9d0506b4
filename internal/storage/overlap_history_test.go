package storage_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/structures/latency"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A log appends, rolls, truncates and is asked for further flushes while its fsyncs run, and then loses its power.
// It must come back as a prefix of what it had, with all that a flush has promised, and with the right leader epochs.
//
// These run beside appends: flushExclusively, also after a roll; the changes of advancePrefix and
// changeDirBesideAppends; FlushEpochs; and the journal's commit, free and upkeep.
func TestOverlapHistories(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for seed := range seeds(20_000) {
		if err := newOverlapHistory(t, seed).run(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

type overlapHistory struct {
	*interleaving
	t       *testing.T
	options storage.LogOptions
	log     *storage.Log
	// hasJournal is set in half of the seeds. Each seed also has its own share of truncations, gaps and new epochs.
	hasJournal                          bool
	truncateOneIn, gapOneIn, epochOneIn int

	// writesLeft ends the writes early in most seeds, because the fsyncs of a later roll would hide a missing one.
	writesLeft int

	checkpointMu sync.Mutex

	// interleaving.mu guards these, and they stay as they are once the power is cut.
	written       []record.Batch // includes an append, and what a truncation removes, while that is in progress
	start         int64
	promised      int64 // the records below it must survive
	truncatingTo  int64 // math.MaxInt64 between truncations
	truncations   int
	recoveryPoint int64 // as in the directory's checkpoint
	failure       error
}

func newOverlapHistory(t *testing.T, seed uint64) *overlapHistory {
	w := sim.NewWorld(seed, sim.Options{Disk: sim.DiskFaults{Torn: 0.3, Garbled: 0.2}})
	oneOf := func(values ...int) int { return values[w.Workload.IntN(len(values))] }
	h := &overlapHistory{
		interleaving: &interleaving{Node: w.NewNode("n"), world: w}, t: t, hasJournal: seed%2 == 0, truncatingTo: math.MaxInt64,
		truncateOneIn: oneOf(5, 20, 1000), gapOneIn: oneOf(4, 1000), writesLeft: math.MaxInt,
	}
	if h.hasJournal { // its laps need many writes
		h.epochOneIn = oneOf(3, 20)
	} else {
		h.epochOneIn = oneOf(3, 20, 1000)
		h.writesLeft = 1 + w.Workload.IntN(oneOf(10, 25, 1000))
	}
	h.options = withSegmentsOf(oneOf(1500, 4000))
	if h.hasJournal {
		h.options = withSegmentsOf(oneOf(4000, 1<<20, 1<<20))
	}
	h.options.Dir, h.options.Compacted = "/d/t-0", true
	h.options.OnCheckpointsStale = h.checkpoint
	h.options.Config.IndexBytes, h.options.Config.DeleteDelay = 4096, 10*time.Second
	if h.hasJournal || w.Workload.Chance(0.3) {
		h.options.Config.FlushMessages = 1
	}
	h.Disk().SetWholeFileCrashes(0.5)
	return h
}

func (h *overlapHistory) run() error {
	if err := h.open(); err != nil {
		return err
	}
	h.repeat(h.write)
	h.repeat(func() error { return h.flush(h.log.GroupFlush) })
	h.repeat(func() error { return h.flush(h.log.GroupFlush) })
	h.repeat(h.keepHouse)
	errRun := h.interleaving.run(10 + h.intN(400))
	errCut := h.cutPower(func() { h.promised = min(max(h.promised, h.log.DurableEnd()), h.truncatingTo) })
	if err := cmp.Or(h.failure, errRun, errCut); err != nil {
		return err
	}
	return h.check()
}

func (h *overlapHistory) open() (err error) {
	h.isOver = true // nothing pauses yet
	defer func() { h.isOver = false }()
	fsys := h.Node.FS()
	if err := errors.Join(fsys.MkdirAll(h.options.Dir, 0o755), fsys.SyncDir("/"), fsys.SyncDir("/d")); err != nil {
		return err
	}
	if h.log, err = storage.OpenLog(h.interleaving, h.options); err != nil || !h.hasJournal {
		return err
	}
	j, err := journal.Create(h.interleaving, journal.Options{
		Dir: "/d", DirectoryID: uuid.UUID{1}, Bytes: journal.MinBytes << h.intN(3), FixedBytes: journal.MinBytes,
		HasRoomFor: func(int64) bool { return true }, FlushTimes: new(latency.Histogram), Stats: new(journal.Stats),
		OnFailure: func(error) {}, OnFull: func(string) {},
	})
	h.log.UseJournal(j)
	return err
}

// note changes what the history knows, unless the power is cut. It reports whether it has.
func (h *overlapHistory) note(change func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isOver {
		change()
	}
	return !h.isOver
}

// repeat starts a job that takes a step again and again.
func (h *overlapHistory) repeat(step func() error) {
	h.Go("repeat", func() {
		for isPowered := true; isPowered; h.pause() {
			err := step()
			isPowered = h.note(func() { h.failure = cmp.Or(h.failure, err) })
		}
	})
}

// write acts as a replica's fetcher, which is the only one to change the log's end.
func (h *overlapHistory) write() error {
	if h.writesLeft == 0 {
		return nil
	}
	h.writesLeft--
	if h.intN(h.truncateOneIn) == 0 {
		return h.truncate()
	}
	for range 1 + h.intN(3) {
		if err := h.append(); err != nil {
			return err
		}
	}
	return nil
}

func (h *overlapHistory) append() error {
	size := 1 + h.intN(1200)
	if h.options.Config.SegmentBytes > 1500 && h.intN(15) == 0 {
		size = 3500 // too large for the journal
	}
	b := record.Batch(someBatch(h.t, bytes.Repeat([]byte{byte(h.intN(256))}, size)))
	b.SetBaseOffset(h.log.EndOffset())
	b.SetLeaderEpoch(max(h.log.LatestEpoch(), 0))
	if h.intN(h.gapOneIn) == 0 {
		b.SetBaseOffset(b.BaseOffset() + 3)
	}
	if h.intN(h.epochOneIn) == 0 {
		b.SetLeaderEpoch(b.LeaderEpoch() + 1)
	}
	h.note(func() { h.written = append(h.written, b) })
	if h.intN(8) == 0 {
		return h.log.AppendAsFollower(b) // with flush.messages=1, it flushes under the log's lock
	}
	return h.log.AppendUnflushed(b)
}

// truncate removes some of the last batches.
func (h *overlapHistory) truncate() error {
	n, to := 1+h.intN(4), int64(0)
	h.note(func() {
		if first := len(h.written) - n; first > 0 && h.written[first-1].BaseOffset() >= h.start {
			to = h.written[first-1].NextOffset()
			h.truncatingTo = to
			h.truncations++
		}
	})
	if to == 0 {
		return nil
	}
	err := h.log.TruncateTo(to)
	h.note(func() {
		h.written = h.written[:len(h.written)-n]
		h.promised = min(h.promised, to)
		h.truncatingTo = math.MaxInt64
		h.truncations++
	})
	return err
}

// flush notes the promise of a flush: all that the log had before it, unless a truncation has come between.
func (h *overlapHistory) flush(flush func() error) error {
	before := locked(h.interleaving, func() int { return h.truncations })
	end := h.log.EndOffset()
	if h.options.Config.FlushMessages > 1 && h.intN(6) > 0 { // so that rolls pile up
		return nil
	}
	err := flush()
	h.note(func() {
		if h.truncations == before {
			h.promised = max(h.promised, end)
		}
	})
	return err
}

func (h *overlapHistory) keepHouse() error {
	switch n := h.intN(10); {
	case n < 3:
		return h.log.FlushEpochs()
	case n < 7:
		return h.checkpoint()
	case n < 9 || h.hasJournal:
		return h.deleteOldSegments()
	}
	return h.flush(h.log.Flush)
}

func (h *overlapHistory) checkpoint() error {
	h.checkpointMu.Lock()
	defer h.checkpointMu.Unlock()
	offset := h.log.CheckpointRecoveryPoint()
	h.note(func() { h.recoveryPoint = offset })
	return nil
}

// deleteOldSegments commits and deletes all but the last eight batches.
func (h *overlapHistory) deleteOldSegments() error {
	var start int64
	h.note(func() {
		if n := len(h.written); n > 8 {
			h.start = max(h.start, h.written[n-8].BaseOffset())
		}
		start = h.start
	})
	h.log.SetHighWatermark(start)
	return errors.Join(h.log.AdvanceStart(start), h.log.DeleteOldSegments(0))
}

// check recovers the log, and compares it with the history from the log start offset on.
func (h *overlapHistory) check() error {
	node := h.Restart()
	if report, err := journal.Replay(node, "/d", uuid.UUID{1}); err != nil || report.Problem != "" {
		return errors.Join(err, fmt.Errorf("the journal is not whole: %s", report.Problem))
	}
	h.options.RecoveryPoint, h.options.OnCheckpointsStale = h.recoveryPoint, nil
	l, err := storage.OpenLog(node, h.options)
	if err != nil {
		return err
	}
	offset := max(h.start, l.StartOffset())
	for _, want := range slices.DeleteFunc(h.written, func(b record.Batch) bool { return b.BaseOffset() < h.start }) {
		got, err := batchFrom(l, offset)
		switch {
		case err != nil:
			return err
		case got == nil && want.BaseOffset() < h.promised:
			return fmt.Errorf("offset %d is lost, although the log was durable up to %d", want.BaseOffset(), h.promised)
		case got == nil && l.EndOffset() > max(want.BaseOffset(), h.start):
			return fmt.Errorf("offset %d is missing in a log that ends at %d", want.BaseOffset(), l.EndOffset())
		case got == nil:
			return nil
		case !bytes.Equal(got, want):
			return fmt.Errorf("the batch at offset %d is followed by another one than before, at %d", offset-1, got.BaseOffset())
		case l.EpochAt(got.BaseOffset()) != got.LeaderEpoch():
			return fmt.Errorf("offset %d of leader epoch %d counts as one of %d", got.BaseOffset(), got.LeaderEpoch(), l.EpochAt(got.BaseOffset()))
		}
		offset = got.NextOffset()
	}
	if got, err := batchFrom(l, offset); err != nil || got != nil {
		return errors.Join(err, fmt.Errorf("truncated records have returned after offset %d", offset))
	}
	return nil
}

// batchFrom returns the first batch at or above an offset, or nil.
func batchFrom(l *storage.Log, offset int64) (record.Batch, error) {
	if offset >= l.EndOffset() {
		return nil, nil
	}
	region, err := l.Read(offset, 1, true /* minOne */, l.EndOffset())
	if err != nil || region.Len == 0 {
		return nil, err
	}
	defer region.Release()
	b, err := region.Bytes()
	if err != nil {
		return nil, err
	}
	batch, _, err := record.Next(b)
	return batch, err
}
