package scrub

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

// Hole is a range of a segment whose batches are damaged or missing.
type Hole struct {
	From, To   int64 // the offsets; To is exclusive
	Start, End int64 // the file positions of the damaged bytes; equal if the batches are missing
	Problem    string
	// Certain is false if the hole may have an innocent cause: a gap may come from a compaction that
	// left no trace, and a batch's leader epoch may be right while the log's list of epochs is wrong.
	// Such a hole is damage only if another replica can fill it.
	Certain bool
}

func (h Hole) String() string { return fmt.Sprintf("offsets %d to %d: %s", h.From, h.To-1, h.Problem) }

// maxHoles bounds the memory of a Report. Further damage makes the last hole reach to the end of the
// segment.
const maxHoles = 64

// Report is the result of a Survey.
type Report struct {
	Log   *storage.Log
	View  storage.SegmentView
	Holes []Hole // in offset order
	// IndexProblem describes the first contradiction between an index and the records, or is "".
	IndexProblem string
	uncached     bool // the survey has read the disk instead of the page cache
}

// IsClean reports whether the survey has found nothing.
func (r *Report) IsClean() bool { return len(r.Holes) == 0 && r.IndexProblem == "" }

// Survey checks one segment in steps.
type Survey struct {
	Report
	// OnBatch, if set, gets each good batch. The bytes are valid only during the call.
	OnBatch func(record.Batch)

	file     window
	indexes  indexCheck
	position int64
	next     int64 // the offset after the last good batch
	inHole   bool  // the last hole has no end yet: the survey is searching for a good batch
	gaps     int   // the gaps between batches, and within them
}

// NewSurvey begins to check a segment. With uncached, it reads the disk instead of the page cache.
// transactions carries the open transactions from the survey of the previous segment, and may be nil.
func NewSurvey(log *storage.Log, view storage.SegmentView, uncached bool, transactions *OpenTransactions) *Survey {
	return &Survey{
		Report: Report{Log: log, View: view, uncached: uncached}, file: window{view: view, uncached: uncached},
		indexes: newIndexCheck(view, transactions), next: view.Segment.Base,
	}
}

// Step checks about ChunkBytes, and returns how many bytes it has read. Once done is true, the Report
// is complete. It fails with ErrChanged, or if the file cannot be opened.
func (s *Survey) Step() (bytes int64, done bool, err error) {
	before := s.file.bytesRead
	for err == nil && s.position < s.View.Size && s.file.bytesRead-before < ChunkBytes {
		if s.inHole {
			err = s.searchBatch()
		} else {
			err = s.checkBatch()
		}
	}
	if done = err == nil && s.position >= s.View.Size; done {
		s.finish()
	}
	if !s.Log.IsCurrent(s.View) {
		done, err = false, ErrChanged
	}
	return s.file.bytesRead - before, done, err
}

// checkBatch checks the batch at the current position, and moves past it.
func (s *Survey) checkBatch() error {
	b, problem, err := s.file.batch(s.position, s.next)
	if err == nil && problem == "" && b.BaseOffset() > s.next {
		b, problem, err = s.checkAfterGap(b)
	}
	if err != nil {
		return err
	}
	if problem != "" {
		s.beginHole(problem)
		return nil
	}
	end := s.position + int64(len(b))
	if b.BaseOffset() > s.next {
		s.addGap(b.BaseOffset())
	}
	if isThinned(b) {
		s.gaps += 2
	}
	if !hasLogsEpoch(s.Log, b) {
		s.addSuspicion(Hole{From: b.BaseOffset(), To: b.NextOffset(), Start: s.position, End: end,
			Problem: "a batch has a wrong leader epoch"})
	}
	if s.OnBatch != nil {
		s.OnBatch(b)
	}
	s.indexes.checkBatch(b, s.position)
	s.position, s.next = end, b.NextOffset()
	return nil
}

// checkAfterGap checks a batch that starts above the expected offset. The CRC does not cover the base
// offset, so that field is the damaged one if the following batch starts inside of b, and would fit
// otherwise.
func (s *Survey) checkAfterGap(b record.Batch) (_ record.Batch, problem string, err error) {
	size, span, last := int64(len(b)), b.NextOffset()-b.BaseOffset(), b.LastOffset()
	const offsetBytes = 8
	both, err := s.file.bytes(s.position, size+offsetBytes)
	if err != nil {
		return nil, "", err
	}
	if int64(len(both)) == size+offsetBytes {
		if following := int64(binary.BigEndian.Uint64(both[size:])); following >= s.next+span && following <= last {
			return nil, "a batch has a wrong base offset", nil
		}
	}
	return both[:size], "", nil
}

// isThinned reports whether compaction has removed records from a batch.
func isThinned(b record.Batch) bool {
	return !b.IsLegacy() && int64(b.Count()) < b.NextOffset()-b.BaseOffset()
}

// hasLogsEpoch reports whether a batch has the leader epoch that the log lists for its offsets, as far
// as both have one.
func hasLogsEpoch(log *storage.Log, b record.Batch) bool {
	listed := log.EpochAt(b.LastOffset())
	return listed < 0 || b.LeaderEpoch() == -1 || b.LeaderEpoch() == listed || b.BaseOffset() < log.StartOffset()
}

// beginHole starts a hole at the current position. It reaches to the end of the segment until
// searchBatch finds a good batch.
func (s *Survey) beginHole(problem string) {
	s.Holes = append(s.Holes, Hole{
		From: s.next, To: s.View.Next, Start: s.position, End: s.View.Size, Problem: problem, Certain: true,
	})
	s.position, s.inHole = s.position+1, true
	if len(s.Holes) >= maxHoles {
		s.position = s.View.Size
	}
}

// searchBatch tests whether a good batch starts at the current position. If so, the hole ends there.
func (s *Survey) searchBatch() error {
	header, err := s.file.bytes(s.position, record.HeaderSizeUpToMagic)
	if err != nil {
		return err
	}
	if len(header) == record.HeaderSizeUpToMagic {
		if offset := int64(binary.BigEndian.Uint64(header)); offset > s.next && offset < s.View.Next {
			b, problem, err := s.file.batch(s.position, s.next+1)
			if err != nil {
				return err
			}
			if problem == "" && hasLogsEpoch(s.Log, b) {
				hole := &s.Holes[len(s.Holes)-1]
				hole.To, hole.End = b.BaseOffset(), s.position
				s.next, s.inHole = b.BaseOffset(), false
				return nil
			}
		}
	}
	s.position++
	return nil
}

const missingRecords = "the records are missing"

// addGap notes that the offsets from s.next up to end have no batch.
func (s *Survey) addGap(end int64) {
	if from := max(s.next, s.Log.StartOffset()); from < end {
		if s.gaps++; !s.Log.GapsAreExpected(from) {
			s.addSuspicion(Hole{From: from, To: end, Start: s.position, End: s.position, Problem: missingRecords})
		}
	}
}

func (s *Survey) addSuspicion(h Hole) {
	if len(s.Holes) < maxHoles/2 {
		s.Holes = append(s.Holes, h)
	}
}

// finish checks the end of the segment.
func (s *Survey) finish() {
	switch {
	case s.inHole || s.next == s.View.Next:
	case s.indexes.namesLaterBatches(s.next):
		s.beginHole("the file ends before batches that its index names")
	default:
		s.addGap(s.View.Next)
	}
	if s.gaps > 1 { // damage leaves one gap, and compaction many
		s.Holes = slices.DeleteFunc(s.Holes, func(h Hole) bool { return h.Problem == missingRecords })
	}
	if slices.ContainsFunc(s.Holes, func(h Hole) bool { return h.Certain }) {
		s.indexes.transactions.forget() // a hole may have held their markers
	} else {
		s.IndexProblem = s.indexes.finish()
	}
}
