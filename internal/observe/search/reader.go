package search

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

const (
	// MaxBatchBytes bounds a batch that is opened, as stored and as decompressed.
	MaxBatchBytes = 16 << 20

	// A listing needs few records of many partitions, and a search all of them.
	listReadBytes, searchReadBytes = 32 << 10, 512 << 10

	maxSpan = 1 << 60 // can be doubled
)

// reader does the I/O of one step.
type reader struct {
	scan    *Scan
	pause   func() bool
	batches []record.Batch
	// matches is a ring with the last matches of a batch. The one beyond a page makes the page overflow.
	matches [MaxHits + 1]Hit
}

// advance opens a partition or reads a region of it, and then looks at the header of its next batch.
func (r *reader) advance(log *storage.Log, p *Position) error {
	p.LogStart = log.StartOffset()
	p.LocalStart = log.LocalStartOffset()
	act := r.read
	if !p.Opened {
		act = r.open
	}
	if err := act(log, p); err != nil || p.Overflowed {
		return err
	}
	region, err := lastRegion(log, p, 1, 1)
	if err != nil || region.Len == 0 {
		return err
	}
	defer region.Release()
	header, err := readHeader(region)
	if err == nil {
		p.NextMs = header.MaxTimestamp()
	}
	return err
}

func (r *reader) open(log *storage.Log, p *Position) error {
	p.HighWatermark = log.HighWatermark()
	p.LogEnd = log.EndOffset()
	if r.scan.UntilMs != Newest {
		later, ok, err := log.OffsetForTimestamp(r.scan.UntilMs + 1)
		if err != nil {
			return err
		}
		if ok {
			p.Later = max(p.HighWatermark-later.Offset, 0)
		}
	}
	if r.scan.IsLate {
		p.Floor = p.HighWatermark - p.Later
	} else if p.Before == Newest {
		p.Before = p.HighWatermark - p.Later
	}
	p.Before = min(p.Before, p.HighWatermark)
	p.Rank = Newest
	p.Span = MaxHits
	p.Opened = true
	return nil
}

// lastRegion returns the last batches below p.Before: one, or up to maxBytes. The region is empty at the
// start of the log. A log can only be read forwards, so lastRegion begins span offsets earlier and corrects
// that guess. It moves p.Before over offsets that compaction has removed.
func lastRegion(log *storage.Log, p *Position, span int64, maxBytes int) (storage.Slice, error) {
	for p.OffsetsLeft() > 0 {
		span = min(max(span, 1), p.OffsetsLeft(), maxSpan)
		region, err := log.ReadAhead(p.Before-span, maxBytes, true, p.Before)
		switch {
		case err != nil:
			return storage.Slice{}, err
		case region.Len == 0:
			p.Before -= span
			span *= 2
		case region.Next >= p.Before || span == 1:
			return region, nil
		default:
			region.Release()
			span = min(span/2, p.Before-region.Next)
		}
	}
	return storage.Slice{}, nil
}

func readHeader(region storage.Slice) (record.Batch, error) {
	header := make(record.Batch, record.BatchHeaderSize)
	_, err := region.File.ReadAt(header[:min(region.Len, len(header))], region.Pos) // a legacy message can be shorter
	return header, err
}

// read examines the batches of one region, from the last to the first.
func (r *reader) read(log *storage.Log, p *Position) error {
	maxBytes := searchReadBytes
	if len(r.scan.Text) == 0 {
		maxBytes = listReadBytes
	}
	region, err := lastRegion(log, p, p.Span, maxBytes)
	if err != nil || region.Len == 0 {
		return err
	}
	defer region.Release()
	if region.Len > MaxBatchBytes {
		header, err := readHeader(region)
		if err == nil {
			r.skip(p, header, tooLarge(region))
		}
		return err
	}
	if r.scan.Records > 0 && r.scan.Bytes+int64(region.Len) > r.scan.MaxBytes {
		r.scan.Spent = true
		return nil
	}
	buf := env.NewBuffer(region.Len)
	defer buf.Release()
	if err := r.load(region, buf.B[:region.Len]); err != nil {
		return fmt.Errorf("read below offset %d: %w", p.Before, err)
	}
	end := p.Before
	for _, b := range slices.Backward(r.batches) {
		r.examine(log, p, b)
		if p.Overflowed || r.pause() {
			break
		}
	}
	p.Span = min(end-p.Before, maxSpan)
	if region.Len < maxBytes/2 {
		p.Span *= 2
	}
	return nil
}

func tooLarge(region storage.Slice) error {
	return fmt.Errorf("it has %d bytes, and the console's limit is %d", region.Len, MaxBatchBytes)
}

// load reads a region into buf, and splits it into r.batches.
func (r *reader) load(region storage.Slice, buf []byte) error {
	if _, err := region.File.ReadAt(buf, region.Pos); err != nil {
		return err
	}
	r.scan.Bytes += int64(len(buf))
	r.batches = r.batches[:0]
	for len(buf) > 0 {
		b, rest, err := record.NextStored(buf)
		if err != nil {
			return err
		}
		r.batches = append(r.batches, b)
		buf = rest
	}
	return nil
}

// examine moves p below a batch, and adds the batch's matches.
func (r *reader) examine(log *storage.Log, p *Position, b record.Batch) {
	found := 0
	err := eachRecord(b, func(rec *record.Record) {
		if b.IsControl() || rec.Offset < p.lowest() || rec.Offset >= p.Before {
			return
		}
		r.scan.Records++
		if r.scan.IsLate && rec.Timestamp > r.scan.UntilMs {
			return
		}
		if r.matches[found%len(r.matches)].match(rec, r.scan.Text) {
			found++
		}
	})
	if err != nil {
		r.skip(p, b, err)
		return
	}
	p.Before = min(b.BaseOffset(), p.Before-1)
	if found == 0 {
		return
	}
	state := transactionOf(log, b)
	for i := found - 1; i >= 0 && !p.Overflowed; i-- {
		h := r.matches[i%len(r.matches)].clone()
		h.Transaction = state
		r.add(p, h)
	}
}

// skip moves p below a batch that cannot be opened, and lists the batch in place of its records.
func (r *reader) skip(p *Position, header record.Batch, cause error) {
	p.Before = min(header.BaseOffset(), p.Before-1)
	r.add(p, Hit{Offset: max(p.Before, p.lowest()), Timestamp: header.MaxTimestamp(), Unreadable: unreadable(header, cause)})
}

func unreadable(header record.Batch, cause error) string {
	return fmt.Sprintf("The batch up to offset %d cannot be opened: %v.", header.LastOffset(), cause)
}

func (r *reader) add(p *Position, h Hit) {
	p.Rank = min(p.Rank, h.Timestamp)
	h.Partition = p.Partition
	h.Rank = p.Rank
	r.scan.add(h)
}

// eachRecord verifies a batch and visits its records. Each is valid until visit returns.
func eachRecord(b record.Batch, visit func(*record.Record)) error {
	if err := b.CheckCRC(); err != nil {
		return err
	}
	decompressor := record.GetDecompressor()
	defer decompressor.Release()
	decompressor.SetLimit(MaxBatchBytes)
	var rec record.Record
	it := b.Iter(decompressor)
	for it.Next(&rec) {
		visit(&rec)
	}
	return it.Err()
}
