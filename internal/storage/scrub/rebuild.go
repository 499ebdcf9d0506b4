package scrub

import (
	"errors"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// ErrBusy means that the cleaner is rewriting the log.
var ErrBusy = errors.New("the log is being compacted")

// Rebuild writes a sealed segment again, with new indexes. The caller alternates between CopyUpTo for
// the segment's good batches and Write for those from other replicas, and ends with Commit or Abort.
// The old segment stays in the log until Commit has read the new one back.
type Rebuild struct {
	report  *Report
	rewrite *storage.Rewrite
	old     window
	target  *segment.Segment // nil once the rebuild has ended
	// producers follows the transactions, for the new transaction index.
	producers *producer.State

	position  int64 // in the old segment
	next      int64 // the offset after the last batch
	unwritten []byte
}

// BeginRebuild creates the files of the new segment. They are named like those of the cleaner, so the
// next start removes them after a crash.
func BeginRebuild(report *Report) (*Rebuild, error) {
	log, old := report.Log, report.View.Segment
	r := &Rebuild{
		report: report, old: window{view: report.View, uncached: report.uncached},
		producers: producer.NewState(math.MaxInt64), next: old.Base,
	}
	snapshot, err := log.ProducersAt(old.Base)
	if err == nil {
		err = r.producers.LoadSnapshot(snapshot, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("load the producer state at offset %d: %w", old.Base, err)
	}
	modifiedMs := log.ModifiedMs(old)
	r.rewrite = log.BeginRewrite(r.discard)
	defer r.rewrite.Unlock()
	if !r.rewrite.IsOwner() {
		return nil, ErrBusy
	}
	r.target = log.NewCleanedSegment(old.Base, modifiedMs)
	limits := log.Config().SegmentLimits()
	limits.Preallocate = false
	if err := r.target.Create(limits); err != nil {
		return nil, errors.Join(err, r.discard())
	}
	return r, nil
}

// CopyUpTo copies the old segment's batches from the current position up to end, and then continues at
// resume. It verifies each batch again.
func (r *Rebuild) CopyUpTo(end, resume int64) error {
	for r.position < end {
		b, problem, err := r.old.batch(r.position, r.next)
		if err != nil {
			return err
		}
		if problem != "" {
			return fmt.Errorf("%w: %s at position %d", ErrChanged, problem, r.position)
		}
		if err := r.Write(b); err != nil {
			return err
		}
		r.position += int64(len(b))
	}
	r.position = resume
	return nil
}

// Write appends a batch to the new segment.
func (r *Rebuild) Write(b record.Batch) error {
	if b.BaseOffset() < r.next {
		return fmt.Errorf("a batch at offset %d cannot follow offset %d", b.BaseOffset(), r.next-1)
	}
	r.unwritten, r.next = append(r.unwritten, b...), b.NextOffset()
	if len(r.unwritten) < ChunkBytes {
		return nil
	}
	return r.locked(r.flush)
}

// locked runs one step while the log can be neither truncated nor closed.
func (r *Rebuild) locked(step func() error) error {
	r.rewrite.Lock()
	defer r.rewrite.Unlock()
	if r.target == nil || !r.report.Log.IsCurrent(r.report.View) {
		return ErrChanged
	}
	return step()
}

func (r *Rebuild) flush() error {
	if r.target.Size.Load()+int64(len(r.unwritten)) > math.MaxInt32 {
		return errors.New("the repaired segment would be larger than 2 GiB")
	}
	if err := r.target.Append(r.unwritten, r.report.Log.Config().IndexInterval); err != nil {
		return err
	}
	for rest := record.Batch(r.unwritten); len(rest) > 0; rest = rest[rest.Length():] {
		if err := r.trackTransactions(rest[:rest.Length()]); err != nil {
			return err
		}
	}
	r.unwritten = r.unwritten[:0]
	return nil
}

func (r *Rebuild) trackTransactions(b record.Batch) error {
	if !b.IsTransactional() {
		return nil
	}
	marker, err := producer.MarkerOf(b)
	if err != nil {
		return err
	}
	r.producers.Ended = nil
	r.producers.Update(b, marker)
	if len(r.producers.Ended) == 0 || !r.producers.Ended[0].Aborted {
		return nil
	}
	t := r.producers.Ended[0]
	return r.target.Txns.Append(index.TxnEntry{
		ProducerID: t.ProducerID, First: t.FirstOffset, Last: t.Marker, LastStable: r.producers.StableAfter(t),
	})
}

// Commit makes the new segment durable, reads it back from the disk, and swaps it in.
func (r *Rebuild) Commit() error {
	var target *segment.Segment
	if err := r.locked(func() error { target = r.target; return r.flush() }); err != nil {
		return err
	}
	// The slow steps run without the lock. If the log is closed meanwhile, discard closes the files.
	if err := errors.Join(target.Complete(), r.verify(target)); err != nil {
		return err
	}
	return r.locked(func() error {
		err := r.report.Log.ReplaceSegments(target, []*segment.Segment{r.report.View.Segment})
		if errors.Is(err, storage.ErrCleaningAborted) {
			return ErrChanged
		}
		r.target = nil // also after a disk error: the old segment may already be deleted
		r.rewrite.End()
		return err
	})
}

func (r *Rebuild) verify(target *segment.Segment) error {
	file := window{view: storage.SegmentView{Segment: target, Size: target.Size.Load(), Next: r.report.View.Next}, uncached: true}
	for position, next := int64(0), target.Base; position < file.view.Size; {
		b, problem, err := file.batch(position, next)
		if err != nil {
			return err
		}
		if problem != "" {
			return fmt.Errorf("the new segment is damaged too: %s at position %d", problem, position)
		}
		position, next = position+int64(len(b)), b.NextOffset()
	}
	return nil
}

// Abort removes the new segment, unless Commit has swapped it in.
func (r *Rebuild) Abort() error {
	r.rewrite.Lock()
	defer r.rewrite.Unlock()
	return r.discard()
}

// discard is Abort for a caller that has locked the rewrite.
func (r *Rebuild) discard() error {
	r.rewrite.End()
	target := r.target
	if r.target = nil; target == nil {
		return nil
	}
	return target.Remove()
}
