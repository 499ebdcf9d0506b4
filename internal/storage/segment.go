package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
)

// segment is a run of batches in a file, with its indexes. Its log's lock guards changes.
type segment struct {
	segmentName
	log     lazyFile
	offsets offsetIndex
	times   timeIndex
	txns    txnIndex

	// suspect is an entry of the offset index that led to a place where no batch began; or the segment was truncated meanwhile.
	suspect atomic.Pointer[indexed]
	// told: that something of it cannot be read.
	told atomic.Bool

	// size is how many bytes of the file are batches. Readers of the active segment take the size that the log published.
	size atomic.Int64

	// What appends and retention need to know, once it is known (see ensure). Guarded by the log's lock.
	known          bool
	cutShort       bool            // sealed, and ends inside a batch
	maxTimestamp   timestampOffset // largest timestamp and the last offset of the batch that brought it; -1 if empty
	firstTimestamp int64           // largest timestamp of the first batch, -1 if it is empty
	sinceIndexed   int             // bytes since the last index entry
	reserved       int64           // up to here the disk keeps room; 0: it was not asked
	expected       int64           // the size for which room is reserved at once, if the topic wants that
	roomy          bool            // the indexes have room, and got no entry since that was looked at
	createdMs      int64
	modifiedMs     int64 // of the last append; stands in for the timestamp of records that have none
}

// newSegment names the files of a segment, which is empty until a size says something else.
func newSegment(files *OpenFiles, dir string, base int64, nowMs int64) *segment {
	s := &segment{
		segmentName: segmentName{files, dir, base}, createdMs: nowMs, modifiedMs: nowMs,
		known: true, maxTimestamp: timestampOffset{-1, base}, firstTimestamp: -1,
	}
	s.log.name, s.log.suffix = &s.segmentName, logSuffix
	s.txns.file.name, s.txns.file.suffix = &s.segmentName, txnIndexSuffix
	s.offsets.entrySize, s.offsets.file.name, s.offsets.file.suffix = offsetEntrySize, &s.segmentName, offsetIndexSuffix
	s.times.entrySize, s.times.file.name, s.times.file.suffix = timeEntrySize, &s.segmentName, timeIndexSuffix
	return s
}

// String is for the log of the node.
func (s *segment) String() string {
	return fmt.Sprintf("LogSegment(baseOffset=%d, size=%d)", s.base, s.size.Load())
}

// found says that the file is there and how long it is. What is in it is looked at when that is needed.
func (s *segment) found(size int64) {
	s.size.Store(size)
	s.offsets.mu.Lock()
	s.offsets.size = size
	s.offsets.mu.Unlock()
	s.known = size == 0
}

// close closes the files; that of the records when the last reader is done.
func (s *segment) close() error {
	return errors.Join(s.log.end(), s.offsets.close(), s.times.close(), s.txns.close())
}

// create makes the files of an empty segment that is written to.
func (s *segment) create(cfg *LogConfig) error {
	s.limit(cfg)
	return errors.Join(s.log.touch(), s.offsets.file.touch(), s.times.file.touch())
}

// limit says how large a segment and its indexes may grow that is written to.
func (s *segment) limit(cfg *LogConfig) {
	s.roomy, s.expected = false, 0
	if cfg.Preallocate {
		s.expected = int64(cfg.SegmentBytes)
	}
	s.offsets.limit(cfg.IndexBytes)
	s.times.limit(cfg.IndexBytes)
}

// ensure finds out what was not looked at when the segment was opened. The end of the last batch is returned, -1 if that was not
// looked at now. The log's lock is held. Errors: those of the disk, *DamageError.
func (s *segment) ensure() (end int64, err error) {
	if s.known {
		return -1, nil
	}
	size := s.size.Load()
	from, err := s.indexedUpTo()
	if err != nil {
		return -1, err
	}
	end = s.base
	err = s.scan(from, size, func(h record.Batch, _ int64) bool {
		if t := h.MaxTimestamp(); t > s.maxTimestamp.timestamp {
			s.maxTimestamp = timestampOffset{t, h.LastOffset()}
		}
		end = h.NextOffset()
		return true
	})
	if err != nil {
		return -1, err
	}
	err = s.scan(0, size, func(h record.Batch, _ int64) bool {
		s.firstTimestamp = h.MaxTimestamp()
		return false
	})
	s.sinceIndexed = int(min(size-from, math.MaxInt32))
	s.known = err == nil
	return end, err
}

// indexedUpTo takes the largest timestamp from the time index and says up to where that covers the segment. Indexes that are wrong
// are discarded.
func (s *segment) indexedUpTo() (position int64, err error) {
	t, sound, err := s.times.last()
	if err != nil {
		return 0, err
	}
	e, ok, alsoSound, err := s.offsets.last()
	if err != nil {
		return 0, err
	}
	sound = sound && alsoSound
	if ok && sound {
		if sound, err = s.confirm(e); err != nil {
			return 0, err
		}
	}
	if sound && t.timestamp >= 0 {
		if sound, err = s.confirmLastTime(t, e.position); err != nil {
			return 0, err
		}
	}
	if sound && ok && t.timestamp < 0 { // the records up to there have no time, or a crash has taken the entries
		if err := s.scan(0, e.position, func(h record.Batch, _ int64) bool {
			sound = h.MaxTimestamp() < 0
			return sound
		}); err != nil {
			return 0, err
		}
	}
	if !sound {
		s.maxTimestamp = timestampOffset{-1, s.base}
		return 0, s.discardIndexes()
	}
	s.maxTimestamp = t
	return e.position, nil
}

// hint gives the position of an index entry, or 0 if there is none or it does not lead to its batch: an index may have been damaged
// long ago, and is suspect then.
func (s *segment) hint(e indexed, ok bool, err error) (int64, error) {
	if err != nil || !ok {
		return 0, err
	}
	right, err := s.confirm(e)
	if err != nil {
		return 0, err
	}
	if !right {
		wrong := e // so that only these cost memory
		s.suspect.Store(&wrong)
		return 0, nil
	}
	return e.position, nil
}

// confirm says whether an index entry leads to its batch, which may be just being appended.
func (s *segment) confirm(e indexed) (right bool, err error) {
	size := s.size.Load()
	if e.position >= size {
		return true, nil
	}
	err = s.scan(e.position, size, func(h record.Batch, _ int64) bool {
		right = h.BaseOffset() >= s.base && h.BaseOffset() <= e.offset
		return false
	})
	var damage *DamageError
	if errors.As(err, &damage) {
		return false, nil
	}
	return right, err
}

// discardIndexes does without the indexes, which are wrong. The log's lock is held.
func (s *segment) discardIndexes() error {
	return errors.Join(s.offsets.discard(), s.times.discard())
}

// room is how many bytes of some batches go into a segment at once: the first in any case, the others as long as there is room for them.
// As with Kafka their age does not count.
func (s *segment) room(b []byte, segmentBytes int) int {
	n := record.Batch(b).Length()
	for n < len(b) {
		next := record.Batch(b[n:])
		if s.size.Load()+int64(n+next.Length()) > int64(segmentBytes) || next.LastOffset()-s.base > math.MaxInt32 {
			break
		}
		n += next.Length()
	}
	return n
}

// A segment that has grown to firstReserve probably goes on to grow: room for an eighth more is reserved then, but mostReserve at most, since there
// may be many partitions.
const (
	firstReserve = 4 << 20
	mostReserve  = 4 << 20
)

// append writes whole batches behind the last and notes index entries. The batches lie in b with their offsets set.
func (s *segment) append(b []byte, indexInterval int) error {
	f, err := s.log.acquire()
	if err != nil {
		return err
	}
	defer f.Unpin()
	at := s.size.Load()
	if end := at + int64(len(b)); end > s.reserved && (at >= firstReserve || s.expected > 0) {
		s.reserved = max(end+min(at/8, mostReserve), s.expected)
		f.Reserve(at, s.reserved)
	}
	if _, err := f.WriteAt(b, at); err != nil {
		return fmt.Errorf("write segment %s at %d: %w", s.path(logSuffix), at, err)
	}
	for rest := record.Batch(b); len(rest) > 0; {
		n := rest.Length()
		if err := s.note(rest[:n], at, indexInterval); err != nil {
			return err
		}
		rest, at = rest[n:], at+int64(n)
	}
	s.size.Store(at)
	return nil
}

// note takes a batch at a position into account: largest timestamp, index entries. Only the header of b is looked at.
func (s *segment) note(b record.Batch, position int64, indexInterval int) error {
	last := b.LastOffset()
	if position == 0 {
		s.firstTimestamp = b.MaxTimestamp()
	}
	if t := b.MaxTimestamp(); t > s.maxTimestamp.timestamp {
		s.maxTimestamp = timestampOffset{t, last}
	}
	if s.sinceIndexed > indexInterval {
		if err := s.offsets.maybeAdd(last, position); err != nil {
			return err
		}
		if err := s.times.maybeAdd(s.maxTimestamp, false); err != nil {
			return err
		}
		s.sinceIndexed, s.roomy = 0, false
	}
	s.sinceIndexed += b.Length()
	return nil
}

// indexFull says that an index has no room for another entry.
func (s *segment) indexFull() (bool, error) {
	if s.roomy {
		return false, nil
	}
	offsets, err1 := s.offsets.full()
	times, err2 := s.times.full()
	err := errors.Join(err1, err2)
	s.roomy = !offsets && !times && err == nil
	return !s.roomy, err
}

// seal makes the files what those of a segment are that is not written to any more. The largest timestamp is noted.
func (s *segment) seal() error {
	if _, err := s.ensure(); err != nil {
		return err
	}
	return errors.Join(s.times.maybeAdd(s.maxTimestamp, true), s.offsets.trim(), s.times.trim(), s.giveBack())
}

// giveBack ends the reservation of room that is not needed.
func (s *segment) giveBack() error {
	size := s.size.Load()
	if s.reserved <= size {
		return nil
	}
	s.reserved = 0
	if err := s.log.use(func(f *openFile) error { return f.Truncate(size) }); err != nil {
		return fmt.Errorf("give back what segment %s did not need: %w", s.path(logSuffix), err)
	}
	return nil
}

// sync makes everything durable but the names of the files.
func (s *segment) sync() error {
	return errors.Join(s.syncRecords(), s.syncIndexes())
}

// syncIndexes makes durable what was changed in the indexes.
func (s *segment) syncIndexes() error {
	return errors.Join(s.offsets.sync(), s.times.sync(), s.txns.sync())
}

// syncRecords makes durable what cannot be made again.
func (s *segment) syncRecords() error {
	if err := s.log.use((*openFile).Sync); err != nil {
		return fmt.Errorf("sync segment %s: %w", s.path(logSuffix), err)
	}
	return s.txns.sync()
}

// headerBuffers hold batch headers that are read one by one.
var headerBuffers = sync.Pool{New: func() any { b := make([]byte, record.BatchHeaderSize); return &b }}

// scan calls fn with the header of each batch from a position that is the start of one up to end, until it returns false.
// Errors: *DamageError where no batch can be.
func (s *segment) scan(position, end int64, fn func(header record.Batch, position int64) bool) error {
	f, err := s.log.acquire()
	if err != nil {
		return err
	}
	defer f.Unpin()
	return scanFile(f, position, end, fn)
}

func scanFile(f env.File, position, end int64, fn func(header record.Batch, position int64) bool) error {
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
	if err := readSegmentAt(f, h, position); err != nil {
		return nil, err
	}
	n, err := record.StoredSize(h)
	switch {
	case int64(n) > end-position, err != nil && len(h) < len(buf):
		return nil, &DamageError{f.Name(), position, endsInside}
	case err != nil:
		return nil, &DamageError{f.Name(), position, err.Error()}
	case h.IsLegacy() && h.Compression() != record.None:
		h = make(record.Batch, n)
		return h, readSegmentAt(f, h, position)
	}
	return h, nil
}

func readSegmentAt(f env.File, b []byte, position int64) error {
	switch _, err := f.ReadAt(b, position); {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF):
		return &DamageError{f.Name(), position, endsInside}
	default:
		return fmt.Errorf("read segment %s at %d: %w", f.Name(), position, err)
	}
}

// endsInside is what is wrong with a file that has lost its end, if it was not cut between two batches.
const endsInside = "the file ends inside a batch"

// DamageError says that the bytes of a file are not what was written.
type DamageError struct {
	File     string
	Position int64
	Problem  string
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("%s is damaged at position %d: %s", e.File, e.Position, e.Problem)
}

// locate finds the batch that holds offset, or the first one behind it, in the first size bytes.
func (s *segment) locate(offset, size int64) (position int64, base int64, found bool, err error) {
	from, err := s.hint(s.offsets.lookup(offset))
	if err != nil {
		return 0, 0, false, err
	}
	err = s.scan(from, size, func(h record.Batch, p int64) bool {
		if h.LastOffset() < offset {
			return true
		}
		position, base, found = p, h.BaseOffset(), true
		return false
	})
	return position, base, found, err
}

// markDeleted gives the files another suffix, as those of a deleted segment have. Where transactions were aborted the records go for good
// first: if a crash brought them back alone, they would count as committed. (Other indexes are made again if they are missing.)
func (s *segment) markDeleted() error {
	var errs []error
	for _, suffix := range []string{logSuffix, offsetIndexSuffix, timeIndexSuffix, txnIndexSuffix} {
		path := s.path(suffix)
		if suffix == txnIndexSuffix && s.txns.any() {
			if err := s.files.fsys.SyncDir(s.dir); err != nil {
				return fmt.Errorf("sync folder %s: %w", s.dir, err)
			}
		}
		if err := s.files.fsys.Rename(path, path+deletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("mark %s as deleted: %w", path, err))
		}
	}
	return errors.Join(errs...)
}

// removeMarked removes the files of a deleted segment.
func (s *segment) removeMarked() error {
	var errs []error
	for _, suffix := range []string{logSuffix, offsetIndexSuffix, timeIndexSuffix, txnIndexSuffix} {
		if err := s.files.fsys.Remove(s.path(suffix) + deletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
