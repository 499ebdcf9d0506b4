package segment

import (
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Segment is a run of batches in a file, with its indexes. Its log's lock guards changes.
type Segment struct {
	filecache.SegmentName
	Log     filecache.File
	Offsets index.Offsets
	Times   index.Times
	Txns    index.Txns

	// Suspect is an entry of the offset index that led to a place where no batch began; or the segment was truncated meanwhile.
	Suspect atomic.Pointer[index.OffsetEntry]
	// Told: that something of it cannot be read.
	Told atomic.Bool

	// Size is how many bytes of the file are batches. Readers of the active segment take the size that the log published.
	Size atomic.Int64

	// What appends and retention need to know, once it is known (see ensure). Guarded by the log's lock.
	Known          bool
	CutShort       bool            // sealed, and ends inside a batch
	MaxTimestamp   index.TimeEntry // largest timestamp and the last offset of the batch that brought it; -1 if empty
	FirstTimestamp int64           // largest timestamp of the first batch, -1 if it is empty
	SinceIndexed   int             // bytes since the last index entry
	Reserved       int64           // up to here the disk keeps room; 0: it was not asked
	expected       int64           // the size for which room is reserved at once, if the topic wants that
	roomy          bool            // the indexes have room, and got no entry since that was looked at
	CreatedMs      int64
	ModifiedMs     int64 // of the last append; stands in for the timestamp of records that have none
}

// New names the files of a segment, which is empty until a size says something else.
func New(files *filecache.Cache, dir string, base int64, nowMs int64) *Segment {
	s := &Segment{
		SegmentName: filecache.SegmentName{Files: files, Dir: dir, Base: base}, CreatedMs: nowMs, ModifiedMs: nowMs,
		Known: true, MaxTimestamp: index.TimeEntry{Timestamp: -1, Offset: base}, FirstTimestamp: -1,
	}
	s.Log.Init(&s.SegmentName, layout.LogSuffix)
	s.Offsets.Init(&s.SegmentName)
	s.Times.Init(&s.SegmentName)
	s.Txns.Init(&s.SegmentName)
	return s
}

// String is for the log of the node.
func (s *Segment) String() string {
	return fmt.Sprintf("LogSegment(baseOffset=%d, size=%d)", s.Base, s.Size.Load())
}

// Found says that the file is there and how long it is. What is in it is looked at when that is needed.
func (s *Segment) Found(size int64) {
	s.Size.Store(size)
	s.Offsets.SetSegmentSize(size)
	s.Known = size == 0
}

// Close closes the files; that of the records when the last reader is done.
func (s *Segment) Close() error {
	return errors.Join(s.Log.End(), s.Offsets.Close(), s.Times.Close(), s.Txns.Close())
}

// Limits are the topic settings that size the files of the active segment.
type Limits struct {
	SegmentBytes, IndexBytes int
	Preallocate              bool
}

// Create makes the files of an empty segment that is written to.
func (s *Segment) Create(cfg Limits) error {
	s.Limit(cfg)
	return errors.Join(s.Log.Touch(), s.Offsets.File.Touch(), s.Times.File.Touch())
}

// Limit says how large a segment and its indexes may grow that is written to.
func (s *Segment) Limit(cfg Limits) {
	s.roomy, s.expected = false, 0
	if cfg.Preallocate {
		s.expected = int64(cfg.SegmentBytes)
	}
	s.Offsets.Limit(cfg.IndexBytes)
	s.Times.Limit(cfg.IndexBytes)
}

// Ensure finds out what was not looked at when the segment was opened. The end of the last batch is returned, -1 if that was not
// looked at now. The log's lock is held. Errors: those of the disk, *DamageError.
func (s *Segment) Ensure() (end int64, err error) {
	if s.Known {
		return -1, nil
	}
	size := s.Size.Load()
	from, err := s.indexedUpTo()
	if err != nil {
		return -1, err
	}
	end = s.Base
	err = s.Scan(from, size, func(h record.Batch, _ int64) bool {
		if t := h.MaxTimestamp(); t > s.MaxTimestamp.Timestamp {
			s.MaxTimestamp = index.TimeEntry{Timestamp: t, Offset: h.LastOffset()}
		}
		end = h.NextOffset()
		return true
	})
	if err != nil {
		return -1, err
	}
	err = s.Scan(0, size, func(h record.Batch, _ int64) bool {
		s.FirstTimestamp = h.MaxTimestamp()
		return false
	})
	s.SinceIndexed = int(min(size-from, math.MaxInt32))
	s.Known = err == nil
	return end, err
}

// indexedUpTo takes the largest timestamp from the time index and says up to where that covers the segment. Indexes that are wrong
// are discarded.
func (s *Segment) indexedUpTo() (position int64, err error) {
	t, sound, err := s.Times.Last()
	if err != nil {
		return 0, err
	}
	e, ok, alsoSound, err := s.Offsets.Last()
	if err != nil {
		return 0, err
	}
	sound = sound && alsoSound
	if ok && sound {
		if sound, err = s.ConfirmEntry(e); err != nil {
			return 0, err
		}
	}
	if sound && t.Timestamp >= 0 {
		if sound, err = s.confirmLastTime(t, e.Position); err != nil {
			return 0, err
		}
	}
	if sound && ok && t.Timestamp < 0 { // the records up to there have no time, or a crash has taken the entries
		if err := s.Scan(0, e.Position, func(h record.Batch, _ int64) bool {
			sound = h.MaxTimestamp() < 0
			return sound
		}); err != nil {
			return 0, err
		}
	}
	if !sound {
		s.MaxTimestamp = index.TimeEntry{Timestamp: -1, Offset: s.Base}
		return 0, s.DiscardIndexes()
	}
	s.MaxTimestamp = t
	return e.Position, nil
}

// Hint gives the position of an index entry, or 0 if there is none or it does not lead to its batch: an index may have been damaged
// long ago, and is suspect then.
func (s *Segment) Hint(e index.OffsetEntry, ok bool, err error) (int64, error) {
	if err != nil || !ok {
		return 0, err
	}
	right, err := s.ConfirmEntry(e)
	if err != nil {
		return 0, err
	}
	if !right {
		wrong := e // so that only these cost memory
		s.Suspect.Store(&wrong)
		return 0, nil
	}
	return e.Position, nil
}

// ConfirmEntry says whether an index entry leads to its batch, which may be just being appended.
func (s *Segment) ConfirmEntry(e index.OffsetEntry) (right bool, err error) {
	size := s.Size.Load()
	if e.Position >= size {
		return true, nil
	}
	err = s.Scan(e.Position, size, func(h record.Batch, _ int64) bool {
		right = h.BaseOffset() >= s.Base && h.BaseOffset() <= e.Offset
		return false
	})
	var damage *layout.DamageError
	if errors.As(err, &damage) {
		return false, nil
	}
	return right, err
}

// DiscardIndexes does without the indexes, which are wrong. The log's lock is held.
func (s *Segment) DiscardIndexes() error {
	return errors.Join(s.Offsets.Discard(), s.Times.Discard())
}

// Room is how many bytes of some batches go into a segment at once: the first in any case, the others as long as there is room for them.
// As with Kafka their age does not count.
func (s *Segment) Room(b []byte, segmentBytes int) int {
	n := record.Batch(b).Length()
	for n < len(b) {
		next := record.Batch(b[n:])
		if s.Size.Load()+int64(n+next.Length()) > int64(segmentBytes) || next.LastOffset()-s.Base > math.MaxInt32 {
			break
		}
		n += next.Length()
	}
	return n
}

// A segment that has grown to firstReserve probably goes on to grow: room for an eighth more is reserved then, but mostReserve at most, since there
// may be many partitions.
const (
	FirstReserve = 4 << 20
	mostReserve  = 4 << 20
)

// Append writes whole batches behind the last and notes index entries. The batches lie in b with their offsets set.
func (s *Segment) Append(b []byte, indexInterval int) error {
	f, err := s.Log.Acquire()
	if err != nil {
		return err
	}
	defer f.Unpin()
	at := s.Size.Load()
	if end := at + int64(len(b)); end > s.Reserved && (at >= FirstReserve || s.expected > 0) {
		s.Reserved = max(end+min(at/8, mostReserve), s.expected)
		f.Reserve(at, s.Reserved)
	}
	if _, err := f.WriteAt(b, at); err != nil {
		return fmt.Errorf("write segment %s at %d: %w", s.Path(layout.LogSuffix), at, err)
	}
	for rest := record.Batch(b); len(rest) > 0; {
		n := rest.Length()
		if err := s.Note(rest[:n], at, indexInterval); err != nil {
			return err
		}
		rest, at = rest[n:], at+int64(n)
	}
	s.Size.Store(at)
	return nil
}

// Note takes a batch at a position into account: largest timestamp, index entries. Only the header of b is looked at.
func (s *Segment) Note(b record.Batch, position int64, indexInterval int) error {
	last := b.LastOffset()
	if position == 0 {
		s.FirstTimestamp = b.MaxTimestamp()
	}
	if t := b.MaxTimestamp(); t > s.MaxTimestamp.Timestamp {
		s.MaxTimestamp = index.TimeEntry{Timestamp: t, Offset: last}
	}
	if s.SinceIndexed > indexInterval {
		if err := s.Offsets.MaybeAdd(last, position); err != nil {
			return err
		}
		if err := s.Times.MaybeAdd(s.MaxTimestamp, false); err != nil {
			return err
		}
		s.SinceIndexed, s.roomy = 0, false
	}
	s.SinceIndexed += b.Length()
	return nil
}

// IndexFull says that an index has no room for another entry.
func (s *Segment) IndexFull() (bool, error) {
	if s.roomy {
		return false, nil
	}
	offsets, err1 := s.Offsets.Full()
	times, err2 := s.Times.Full()
	err := errors.Join(err1, err2)
	s.roomy = !offsets && !times && err == nil
	return !s.roomy, err
}

// Seal makes the files what those of a segment are that is not written to any more. The largest timestamp is noted.
func (s *Segment) Seal() error {
	if _, err := s.Ensure(); err != nil {
		return err
	}
	return errors.Join(s.Times.MaybeAdd(s.MaxTimestamp, true), s.Offsets.Trim(), s.Times.Trim(), s.giveBack())
}

// giveBack ends the reservation of room that is not needed.
func (s *Segment) giveBack() error {
	size := s.Size.Load()
	if s.Reserved <= size {
		return nil
	}
	s.Reserved = 0
	if err := s.Log.Use(func(f *filecache.Handle) error { return f.Truncate(size) }); err != nil {
		return fmt.Errorf("give back what segment %s did not need: %w", s.Path(layout.LogSuffix), err)
	}
	return nil
}

// Sync makes everything durable but the names of the files.
func (s *Segment) Sync() error {
	return errors.Join(s.SyncRecords(), s.SyncIndexes())
}

// SyncIndexes makes durable what was changed in the indexes.
func (s *Segment) SyncIndexes() error {
	return errors.Join(s.Offsets.Sync(), s.Times.Sync(), s.Txns.Sync())
}

// SyncRecords makes durable what cannot be made again.
func (s *Segment) SyncRecords() error {
	if err := s.Log.Use((*filecache.Handle).Sync); err != nil {
		return fmt.Errorf("sync segment %s: %w", s.Path(layout.LogSuffix), err)
	}
	return s.Txns.Sync()
}

// headerBuffers hold batch headers that are read one by one.
var headerBuffers = sync.Pool{New: func() any { b := make([]byte, record.BatchHeaderSize); return &b }}

// Scan calls fn with the header of each batch from a position that is the start of one up to end, until it returns false.
// Errors: *DamageError where no batch can be.
func (s *Segment) Scan(position, end int64, fn func(header record.Batch, position int64) bool) error {
	f, err := s.Log.Acquire()
	if err != nil {
		return err
	}
	defer f.Unpin()
	return ScanFile(f, position, end, fn)
}

func ScanFile(f env.File, position, end int64, fn func(header record.Batch, position int64) bool) error {
	buf := headerBuffers.Get().(*[]byte)
	defer headerBuffers.Put(buf)
	for position < end {
		h, err := readHeader(f, *buf, position, end)
		if err != nil {
			return err
		}
		if !fn(h, position) {
			return nil
		}
		position += int64(h.Length())
	}
	return nil
}

// readHeader reads the header of the batch at a position into buf. It returns a compressed message
// of format 0 or 1 as a whole, because only its contents tell its base offset.
func readHeader(f env.File, buf []byte, position, end int64) (record.Batch, error) {
	h := record.Batch(buf[:min(int64(len(buf)), end-position)])
	if err := ReadAt(f, h, position); err != nil {
		return nil, err
	}
	n, err := record.StoredSize(h)
	switch {
	case int64(n) > end-position, err != nil && len(h) < len(buf):
		return nil, &layout.DamageError{File: f.Name(), Position: position, Problem: layout.EndsInside}
	case err != nil:
		return nil, &layout.DamageError{File: f.Name(), Position: position, Problem: err.Error()}
	case h.IsLegacy() && h.Compression() != record.None:
		h = make(record.Batch, n)
		return h, ReadAt(f, h, position)
	}
	return h, nil
}

func ReadAt(f env.File, b []byte, position int64) error {
	switch _, err := f.ReadAt(b, position); {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF):
		return &layout.DamageError{File: f.Name(), Position: position, Problem: layout.EndsInside}
	default:
		return fmt.Errorf("read segment %s at %d: %w", f.Name(), position, err)
	}
}

// Locate finds the batch that holds offset, or the first one behind it, in the first size bytes.
func (s *Segment) Locate(offset, size int64) (position int64, base int64, found bool, err error) {
	from, err := s.Hint(s.Offsets.Lookup(offset))
	if err != nil {
		return 0, 0, false, err
	}
	err = s.Scan(from, size, func(h record.Batch, p int64) bool {
		if h.LastOffset() < offset {
			return true
		}
		position, base, found = p, h.BaseOffset(), true
		return false
	})
	return position, base, found, err
}
