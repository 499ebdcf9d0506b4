package scrub

import (
	"errors"
	"io"
	"io/fs"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

const (
	// ChunkBytes is how much of a segment is read at once. Each read of the scrub may delay a request,
	// so few large ones affect the p99 less than many small ones.
	ChunkBytes = 1 << 20
	// sectorBytes is the unit in which a chunk is read again after an I/O error.
	sectorBytes = 4096
	// maxBatchBytes keeps a damaged length field from pulling a whole segment into memory.
	maxBatchBytes = 256 << 20
)

// ErrChanged means that the segment was truncated, replaced or closed while it was being read.
var ErrChanged = errors.New("the segment has changed")

// window reads the records file of a segment through a buffer.
type window struct {
	view     storage.SegmentView
	uncached bool // bypass the page cache
	buf      []byte
	start    int64 // the file position of buf
	// bytesRead counts the bytes that were read from the file.
	bytesRead int64
}

// bytes returns n bytes at position, or fewer at the end of the segment. They are valid until the next
// call.
func (w *window) bytes(position, n int64) ([]byte, error) {
	n = min(n, w.view.Size-position)
	if position < w.start || position+n > w.start+int64(len(w.buf)) {
		size := min(max(n, ChunkBytes), w.view.Size-position)
		if int64(cap(w.buf)) < size || cap(w.buf) > ChunkBytes {
			w.buf = make([]byte, size)
		}
		w.buf, w.start, w.bytesRead = w.buf[:size], position, w.bytesRead+size
		if err := w.view.Segment.Log.Use(w.fill); err != nil {
			w.buf = nil
			if errors.Is(err, fs.ErrClosed) {
				err = ErrChanged
			}
			return nil, err
		}
	}
	return w.buf[position-w.start:][:n], nil
}

// fill reads the buffer. It leaves zeros in place of unreadable sectors, so that their batches count as
// damaged.
func (w *window) fill(h *filecache.Handle) error {
	readAt := h.ReadAt
	if f, ok := env.UnwrapFile(h.File).(env.UncachedReader); ok && w.uncached {
		readAt = f.ReadUncached
	}
	if n, _ := readAt(w.buf, w.start); n == len(w.buf) {
		return nil
	}
	clear(w.buf)
	for at := int64(0); at < int64(len(w.buf)); {
		end := min(int64(len(w.buf)), at+sectorBytes-(w.start+at)%sectorBytes)
		switch _, err := readAt(w.buf[at:end], w.start+at); {
		case errors.Is(err, fs.ErrClosed):
			return err
		case errors.Is(err, io.EOF):
			return nil
		}
		at = end
	}
	return nil
}

// batch returns the batch at position if its length and CRC are valid and its offsets lie between
// minOffset and the end of the segment. Otherwise it describes the problem.
func (w *window) batch(position, minOffset int64) (b record.Batch, problem string, err error) {
	b, err = w.bytes(position, record.BatchHeaderSize)
	if err != nil {
		return nil, "", err
	}
	size, sizeErr := record.StoredSize(b)
	switch {
	case len(b) < record.HeaderSizeUpToMagic || sizeErr == nil && int64(size) > w.view.Size-position:
		return nil, layout.EndsInside, nil
	case sizeErr != nil || size > maxBatchBytes:
		return nil, "a batch has an invalid header", nil
	}
	if b, err = w.bytes(position, int64(size)); err != nil {
		return nil, "", err
	}
	switch {
	case b.CheckCRC() != nil:
		return nil, "a batch has a wrong CRC", nil
	case b.BaseOffset() < minOffset || b.LastOffset() < b.BaseOffset() || b.LastOffset() >= w.view.Next:
		return nil, "a batch has a wrong base offset", nil
	}
	return b, "", nil
}
