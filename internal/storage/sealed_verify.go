package storage

import (
	"bufio"
	"errors"
	"io"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

const (
	verifyBufferBytes = 256 << 10
	// maxVerifiedBatch is the size of the largest batch that Verify reads. Without a limit, a
	// corrupt length field could make it read a whole segment into memory.
	maxVerifiedBatch = 256 << 20
)

// Verify reads the records of s and checks their lengths, CRCs and offsets. It fails with a
// *DamageError or an I/O error.
func (f *SealedFiles) Verify(s *Sealed) error {
	position, next := int64(0), s.Base
	damage := func(problem string) error {
		return &DamageError{File: s.segment.Path(layout.LogSuffix), Position: position, Problem: problem}
	}
	batches := bufio.NewScanner(io.NewSectionReader(f.Records, 0, s.Size))
	batches.Buffer(make([]byte, min(s.Size, verifyBufferBytes)), maxVerifiedBatch)
	batches.Split(func(data []byte, _ bool) (int, []byte, error) {
		b, _, err := record.NextStored(data)
		if err != nil && !errors.Is(err, record.ErrShort) {
			return 0, nil, damage(err.Error())
		}
		return len(b), b, nil
	})
	for batches.Scan() {
		b := record.Batch(batches.Bytes())
		if problem := segment.BatchProblem(b, next-1); problem != "" {
			return damage(problem)
		}
		if b.NextOffset() > s.Next {
			return damage("a batch has offsets of the next segment")
		}
		position, next = position+int64(len(b)), b.NextOffset()
	}
	switch err := batches.Err(); {
	case err != nil && !errors.Is(err, bufio.ErrTooLong):
		return err
	case position < s.Size:
		return damage(layout.EndsInside)
	case next == s.Next:
		return nil
	}
	// The batches end below the next segment's base offset. Either the file has lost its end, or
	// compaction has removed the last records. Only in the first case does the offset index have an
	// entry past the end of the file.
	entries, err := io.ReadAll(io.NewSectionReader(f.Offsets, 0, f.Offsets.Size()))
	if err == nil && index.FloorPosition(entries, s.Base, s.Next-1) >= max(s.Size, 1) {
		return damage("the file ends before batches that its index names")
	}
	return err
}
