package scrub

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// This file serves those who go on without damaged records.

// ReadPastDamage returns the first run of good batches that ends above offset, up to about maxBytes,
// and the offset at which it starts. It looks only at the segment that holds offset, and returns the
// end of that segment if it has no such batch.
func ReadPastDamage(log *storage.Log, offset int64, maxBytes int) (batches []byte, from int64, err error) {
	view, ok := log.SegmentAt(offset)
	if !ok {
		return nil, 0, ErrChanged
	}
	s := NewSurvey(log, view, false /* uncached */, nil)
	from, holes, complete := view.Next, 0, false
	s.OnBatch = func(b record.Batch) {
		if b.LastOffset() < offset || complete {
			return
		}
		if batches == nil {
			from, holes = b.BaseOffset(), len(s.Holes)
		} else if complete = len(s.Holes) > holes || len(batches) >= maxBytes; complete {
			return
		}
		batches = append(batches, b...)
	}
	for done := false; !done && !complete && err == nil; {
		_, done, err = s.Step()
	}
	if errors.Is(err, ErrChanged) { // a repair has replaced the segment, so the caller reads at offset again
		return nil, offset, nil
	}
	return batches, from, err
}

// SaveHole durably copies the damaged bytes of a hole to a file beside the segment, and returns its path.
func (r *Report) SaveHole(fsys env.FS, h Hole) (path string, err error) {
	path = fmt.Sprintf("%s.%d-%d%s", r.View.Segment.Path(layout.LogSuffix), h.From, h.To-1, layout.SavedSuffix)
	f, err := fsys.Open(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		return "", fmt.Errorf("save damaged records: %w", err)
	}
	source := window{view: r.View}
	for at := h.Start; at < h.End && err == nil; at += ChunkBytes {
		var b []byte
		if b, err = source.bytes(at, min(ChunkBytes, h.End-at)); err == nil {
			_, err = f.WriteAt(b, at-h.Start)
		}
	}
	if err = errors.Join(err, f.Sync(), f.Close(), fsys.SyncDir(filepath.Dir(path))); err != nil {
		return "", fmt.Errorf("save damaged records to %s: %w", path, err)
	}
	return path, nil
}
