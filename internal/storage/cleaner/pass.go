package cleaner

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/compaction"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// pass is one compaction of one log (Kafka's Cleaner). It has two phases. The first reads the log's
// dirty section, which has not been compacted yet, into an offset map of each key's last offset.
// The second rewrites all segments up to the end of that section, merging each group of small
// segments into one. A pass works in steps of one buffer, so that truncating or closing the log
// never waits long.
type pass struct {
	env     env.Env
	l       *storage.Log
	opts    Options
	dirt    compaction.Dirt
	startMs int64            // the wall-clock time at which the pass began
	rewrite *storage.Rewrite // locked during each step
	cfg     *storage.LogConfig

	segments     []*segment.Segment // the log's segments below the first uncleanable offset
	segmentIndex int                // the index of the segment that is being read
	position     int64              // the file position of the next batch in that segment
	buf          []byte             // the read buffer
	out          []byte             // what remains of buf after filtering

	filter      compaction.Filter
	mapComplete bool             // the first phase is over
	mappedEnd   int64            // the offset after the last mapped record
	groupSizes  []int            // the number of segments in each remaining group
	target      *segment.Segment // the new segment that replaces the current group, or nil
	groupEnd    int              // index of the first segment after the current group

	held  bool // an expired tombstone or marker was kept for a replica that is behind
	stats passStats
}

// passStats describes one pass. The times are monotonic.
type passStats struct {
	compaction.Stats
	begun, ended time.Duration
	utilization  float64 // how full the offset map was, from 0 to 1
}

// stage is how far a pass has got.
type stage int

const (
	stageRunning stage = iota
	stageWritten       // the last new segment is written, but neither durable nor swapped in
	stageEnded         // with or without an error
)

// newPass begins a pass over the selected log. From now on, a truncation of the log aborts it.
func newPass(e env.Env, selected candidate, o Options) *pass {
	l := selected.log
	p := &pass{env: e, l: l, opts: o, dirt: selected.dirt, cfg: l.Config(), startMs: e.Now().UnixMilli()}
	p.rewrite = l.BeginRewrite(p.discard)
	defer p.rewrite.Unlock()
	all := l.Segments()
	for _, s := range all[:len(all)-1] {
		if s.Base < p.dirt.FirstUncleanable {
			p.segments = append(p.segments, s)
		}
	}
	return p
}

// beginMap moves to the first dirty segment and allocates the offset map.
func (p *pass) beginMap() {
	p.stats.begun = p.env.Monotonic()
	for p.segmentIndex < len(p.segments)-1 && p.segments[p.segmentIndex+1].Base <= p.dirt.FirstDirty {
		p.segmentIndex++
	}
	from, to := p.dirt.FirstDirty, p.dirt.FirstUncleanable
	p.env.Logger().Debug("Building offset map", "partition", p.l.TopicPartition(), "fromOffset", from, "toOffset", to-1)
	largest := int64(record.BatchHeaderSize)
	for _, s := range p.segments {
		largest = max(largest, s.Size.Load())
	}
	p.buf = make([]byte, min(int64(p.opts.readBytes()), largest))
	p.filter = compaction.Filter{
		Map:          compaction.NewOffsetMap(p.opts.mapBytes(), p.opts.LoadFactor, to-from),
		Transactions: compaction.NewTransactions(), Decompressor: record.GetDecompressor(), EpochAt: p.l.EpochAt,
		Expiry: compaction.Expiry{NextMs: math.MaxInt64},
	}
	p.filter.Transactions.Expect(p.l.AbortedIn(from, to))
}

// step does the next piece of the pass. It returns the bytes read and written, and the stage that it
// has reached. It fails with storage.ErrCleaningAborted, with *DamageError or *record.Error for damaged
// records, or with an I/O error.
func (p *pass) step() (bytes int64, reached stage, err error) {
	p.rewrite.Lock()
	defer p.rewrite.Unlock()
	if s := p.target; s != nil && p.segmentIndex == p.groupEnd {
		err = p.syncUnlocked(s)
	}
	if !p.rewrite.Valid() {
		return 0, stageEnded, errors.Join(storage.ErrCleaningAborted, p.discard())
	}
	switch {
	case err != nil:
	case !p.mapComplete && p.filter.Map == nil:
		p.beginMap()
	case !p.mapComplete:
		bytes, err = p.readKeys()
	case p.target != nil && p.segmentIndex == p.groupEnd:
		err = p.swap()
	case p.target == nil && len(p.groupSizes) > 0:
		err = p.beginGroup()
	case p.target != nil:
		bytes, err = p.clean()
	default:
		return 0, stageEnded, p.finish()
	}
	if err != nil {
		return bytes, stageEnded, errors.Join(p.abortIfClosed(err), p.discard())
	}
	if p.target != nil && p.segmentIndex == len(p.segments) {
		p.release() // the thread's next pass may start before this one ends
		return bytes, stageWritten, nil
	}
	return bytes, stageRunning, nil
}

// cancel ends a pass before its first step.
func (p *pass) cancel() {
	p.rewrite.Lock()
	defer p.rewrite.Unlock()
	p.rewrite.End()
}

// syncUnlocked seals and fsyncs a finished new segment. That can be slow, so it unlocks the Rewrite
// meanwhile. This is safe because no other code knows the segment's files; if the log is closed
// meanwhile, discard removes them.
func (p *pass) syncUnlocked(s *segment.Segment) error {
	p.rewrite.Unlock()
	defer p.rewrite.Lock()
	return s.Complete()
}

// abortIfClosed turns the error for a closed file into ErrCleaningAborted. It means that retention
// has deleted the segment during the pass, which must not count as a disk failure.
func (p *pass) abortIfClosed(err error) error {
	if errors.Is(err, fs.ErrClosed) {
		return storage.ErrCleaningAborted
	}
	return err
}

// discard abandons the pass and removes its unfinished segment. The Rewrite is locked.
func (p *pass) discard() error {
	p.rewrite.End()
	p.release()
	if p.target == nil {
		return nil
	}
	s := p.target
	p.target = nil
	return s.Remove()
}

func (p *pass) release() {
	if p.filter.Decompressor != nil {
		p.filter.Decompressor.Release()
		p.filter.Decompressor = nil
	}
	p.filter.Map, p.buf, p.out = nil, nil, nil
}

// finish ends a successful pass, and sets the log's new cleaned offset.
func (p *pass) finish() error {
	p.rewrite.End()
	if p.held {
		p.l.Absences().NoteHeld()
	}
	p.stats.Stats = p.filter.Stats
	p.stats.ended = p.env.Monotonic()
	p.release()
	if err := p.rewrite.MarkCleaned(p.dirt.FirstDirty, p.mappedEnd); err != nil {
		return err
	}
	return p.rewrite.NoteExpiry(p.mappedEnd, p.filter.Expiry)
}

// readKeys adds one buffer of the dirty section to the offset map.
func (p *pass) readKeys() (int64, error) {
	if p.segmentIndex == len(p.segments) {
		return 0, p.endMap()
	}
	chunk, err := p.read()
	if err != nil {
		return 0, err
	}
	for rest := chunk; len(rest) > 0; {
		b := record.Batch(rest)
		b, rest = b[:b.Length()], rest[b.Length():]
		full, err := p.filter.MapKeys(b, p.dirt.FirstDirty)
		if err != nil {
			return 0, p.locateError(b, err)
		}
		if full {
			p.env.Logger().Debug("Offset map is full", "partition", p.l.TopicPartition(),
				"baseOffset", p.segments[p.segmentIndex].Base)
			return int64(len(chunk)), p.endMap()
		}
	}
	if p.nextSegment() {
		// The map now covers the whole segment, including any offsets without records after its
		// last batch.
		end := p.dirt.FirstUncleanable
		if p.segmentIndex < len(p.segments) {
			end = p.segments[p.segmentIndex].Base
		}
		p.filter.Map.SetLatest(end - 1)
	}
	return int64(len(chunk)), nil
}

// endMap ends the first phase, and groups the segments for rewriting.
func (p *pass) endMap() error {
	p.mapComplete = true
	p.mappedEnd = p.filter.Map.Latest() + 1
	p.stats.utilization = p.filter.Map.Utilization()
	n := 0
	for n < len(p.segments) && p.segments[n].Base < p.mappedEnd {
		n++
	}
	p.segments, p.segmentIndex, p.position = p.segments[:n], 0, 0
	described := make([]compaction.Segment, n)
	for i, s := range p.segments {
		offsets, err1 := s.Offsets.Bytes()
		times, err2 := s.Times.Bytes()
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		described[i] = compaction.Segment{Base: s.Base, Size: s.Size.Load(), Offsets: offsets, Times: times}
	}
	p.groupSizes = compaction.Group(described, int64(p.cfg.SegmentBytes), int64(p.cfg.IndexBytes), p.dirt.FirstUncleanable)
	f := &p.filter
	f.Transactions = compaction.NewTransactions()
	f.Transactions.Kept = func(a compaction.AbortedTxn) error {
		return p.target.Txns.Append(index.TxnEntry{
			ProducerID: a.ProducerID, First: a.First, Last: a.Last,
			LastStable: a.LastStable,
		})
	}
	f.Now, f.DeleteRetention = p.startMs, p.cfg.DeleteRetentionMs
	f.ClockLead = max(p.startMs-env.ExpiryTime(p.env).UnixMilli(), 0)
	return nil
}

// beginGroup creates the cleaned segment for the next group.
func (p *pass) beginGroup() error {
	group := p.segments[p.segmentIndex : p.segmentIndex+p.groupSizes[0]]
	p.groupEnd = p.segmentIndex + len(group)
	p.target = p.l.NewCleanedSegment(group[0].Base, group[len(group)-1].ModifiedMs)
	p.filter.LastRecords, p.filter.RemovedTo = p.l.LastRecords(), 0
	holdFrom := p.l.Absences().HoldFrom(p.env.Monotonic())
	p.filter.MustKeep = func(offset int64) bool {
		p.held = p.held || offset >= holdFrom
		return offset >= holdFrom
	}
	p.beginSegment()
	return p.target.Create(p.cfg.SegmentLimits())
}

// beginSegment prepares the filter for the next source segment.
func (p *pass) beginSegment() {
	s := p.segments[p.segmentIndex]
	end := p.dirt.FirstUncleanable
	if p.segmentIndex+1 < len(p.segments) {
		end = p.segments[p.segmentIndex+1].Base
	}
	p.filter.HighWatermark = p.l.HighWatermark()
	p.filter.Transactions.Expect(p.l.AbortedIn(s.Base, end))
}

// clean filters the next buffer of the current segment into the new segment.
func (p *pass) clean() (int64, error) {
	chunk, err := p.read()
	if err != nil {
		return 0, err
	}
	p.out = p.out[:0]
	for rest := chunk; len(rest) > 0; {
		b := record.Batch(rest)
		b, rest = b[:b.Length()], rest[b.Length():]
		if p.out, err = p.filter.Batch(p.out, b); err != nil {
			return 0, p.locateError(b, err)
		}
	}
	// The new segment can be larger than the old ones, because small messages of format 0 or 1 grow
	// when they are converted.
	if p.target.Size.Load()+int64(len(p.out)) > math.MaxInt32 {
		return 0, &storage.DamageError{
			File:     p.segments[p.segmentIndex].Path(layout.LogSuffix),
			Position: p.position, Problem: "the compacted segment would be larger than 2 GiB",
		}
	}
	if len(p.out) > 0 {
		if err := p.target.Append(p.out, p.cfg.IndexInterval); err != nil {
			return 0, err
		}
	}
	if p.nextSegment() && p.segmentIndex < p.groupEnd {
		p.beginSegment()
	}
	return int64(len(chunk) + len(p.out)), nil
}

// swap replaces the current group with its cleaned segment.
func (p *pass) swap() error {
	s, group := p.target, p.segments[p.groupEnd-p.groupSizes[0]:p.groupEnd]
	p.env.Logger().Debug("Swapping in cleaned segment", "partition", p.l.TopicPartition(), "baseOffset", s.Base,
		"replacedSegments", len(group))
	// The history must be durable before the swap, so that a crash cannot hide a removal.
	history := storage.CompactionHistory{RemovedTo: p.filter.RemovedTo, GapsTo: p.rewrittenEnd()}
	if err := p.l.ExtendCompactionHistory(history); err != nil {
		return err
	}
	p.l.Absences().BeginRemoval(p.filter.RemovedTo)
	err := p.l.ReplaceSegments(s, group)
	p.l.Absences().EndRemoval()
	if !errors.Is(err, storage.ErrCleaningAborted) {
		// Forget the new segment even after a disk error, so that discard does not remove it: the
		// old segments may already be deleted.
		p.target, p.groupSizes = nil, p.groupSizes[1:]
	}
	return err
}

// rewrittenEnd returns the offset after the last segment that the pass rewrites. That is above
// mappedEnd if the offset map filled up in the middle of a segment.
func (p *pass) rewrittenEnd() int64 {
	for _, s := range p.l.Segments() {
		if s.Base >= p.mappedEnd {
			return s.Base
		}
	}
	return p.mappedEnd
}

// nextSegment advances to the next segment if the current one is fully read, and reports whether it
// did.
func (p *pass) nextSegment() bool {
	if p.position < p.segments[p.segmentIndex].Size.Load() {
		return false
	}
	p.segmentIndex, p.position = p.segmentIndex+1, 0
	if n := p.opts.readBytes(); len(p.buf) > n { // undo any enlargement for a large batch
		p.buf, p.out = p.buf[:n:n], nil
	}
	return true
}

// read returns the next whole batches of the current segment. It verifies their CRCs, because
// rewriting damaged records would give them a valid CRC and so hide the damage.
func (p *pass) read() ([]byte, error) {
	s := p.segments[p.segmentIndex]
	size := s.Size.Load()
	if p.position == 0 && p.l.MayHaveLostEnd(s) { // a new segment would make the loss look like compaction
		return nil, storage.ErrCleaningAborted
	}
	for {
		n := min(size-p.position, int64(len(p.buf)))
		err := s.Log.Use(func(f *filecache.Handle) error {
			if _, err := f.ReadAt(p.buf[:n], p.position); err != nil && !errors.Is(err, io.EOF) {
				return fmt.Errorf("read segment %s at %d: %w", f.Name(), p.position, err)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		whole, err := wholeBatches(p.buf[:n])
		if err != nil {
			return nil, &storage.DamageError{
				File:     s.Path(layout.LogSuffix),
				Position: p.position + int64(len(whole)), Problem: err.Error(),
			}
		}
		if len(whole) > 0 || n == 0 {
			p.position += int64(len(whole))
			return whole, nil
		}
		if err := p.grow(s, size); err != nil {
			return nil, err
		}
	}
}

// wholeBatches returns the prefix of b that consists of whole, valid batches.
func wholeBatches(b []byte) ([]byte, error) {
	n := 0
	for {
		batch, _, err := record.NextStored(b[n:])
		switch {
		case errors.Is(err, record.ErrShort):
			return b[:n], nil
		case err == nil:
			err = batch.CheckCRC()
		}
		if err != nil {
			return b[:n], err
		}
		n += len(batch)
	}
}

// grow enlarges the read buffer to fit the next batch of s. size is the size of the segment.
func (p *pass) grow(s *segment.Segment, size int64) error {
	need := int64(record.HeaderSizeUpToMagic)
	if int64(len(p.buf)) >= need {
		n, err := record.StoredSize(p.buf)
		if err != nil {
			return &storage.DamageError{File: s.Path(layout.LogSuffix), Position: p.position, Problem: err.Error()}
		}
		need = int64(n)
	}
	if need > size-p.position {
		return &storage.DamageError{File: s.Path(layout.LogSuffix), Position: p.position, Problem: layout.EndsInside}
	}
	p.buf = make([]byte, need)
	return nil
}

// locateError adds the batch's offset and file to a record error.
func (p *pass) locateError(b record.Batch, err error) error {
	var e *record.Error
	if !errors.As(err, &e) {
		return err
	}
	return fmt.Errorf("batch at offset %d in %s: %w", b.BaseOffset(), p.segments[p.segmentIndex].Path(layout.LogSuffix), err)
}

// report logs a completed pass.
func (p *pass) report() {
	s, logger := p.stats, p.env.Logger()
	logger.Info("Compacted log", "partition", p.l.TopicPartition(), "cleanedOffset", p.mappedEnd,
		"recordsBefore", s.MessagesRead, "recordsAfter", s.MessagesWritten,
		"bytesBefore", s.BytesRead, "bytesAfter", s.BytesWritten, "elapsed", (s.ended - s.begun).Round(time.Millisecond))
	if s.InvalidMessages > 0 {
		logger.Warn("Compaction deleted records without a key; check the topic's producers",
			"partition", p.l.TopicPartition(), "count", s.InvalidMessages)
	}
}
