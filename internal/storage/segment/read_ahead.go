package segment

import (
	"errors"
	"io"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
)

const (
	readAheadBytes = 128 << 10
	// denseBytes is the distance between reads up to which copying what lies between them is cheaper
	// than a system call.
	denseBytes = 4 << 10
)

// ReadAhead serves the small, ascending reads of a scan from a buffer. The bytes that the scan covers
// must not change meanwhile. It is for one goroutine, which must call Release.
type ReadAhead struct {
	env.File
	buf      *env.Buffer
	window   []byte // the file's bytes from start on
	start    int64
	previous int64 // the position of the last read
}

// ReadAt implements io.ReaderAt.
func (r *ReadAhead) ReadAt(b []byte, at int64) (int, error) {
	dense := at > r.previous && at-r.previous <= denseBytes && len(b) <= denseBytes
	r.previous = at
	if !r.holds(b, at) && dense {
		if r.buf == nil {
			r.buf = env.NewBuffer(readAheadBytes)
		}
		n, _ := r.File.ReadAt(r.buf.B, at) // if an error concerns b, the read below repeats it
		r.window, r.start = r.buf.B[:n], at
	}
	if r.holds(b, at) {
		return copy(b, r.window[at-r.start:]), nil
	}
	return r.File.ReadAt(b, at)
}

func (r *ReadAhead) holds(b []byte, at int64) bool {
	return at >= r.start && at+int64(len(b)) <= r.start+int64(len(r.window))
}

// Release frees the buffer.
func (r *ReadAhead) Release() {
	if r.buf != nil {
		r.buf.Release()
	}
}

// ScanBatches is like ScanFile from position 0, but passes whole batches. Each is valid until fn returns.
func ScanBatches(f env.File, end int64, fn func(b record.Batch, position int64) bool) error {
	r := &ReadAhead{File: f}
	defer r.Release()
	header := headerBuffers.Get().(*[]byte)
	defer headerBuffers.Put(header)
	buf := env.NewBuffer(64 << 10)
	defer func() { buf.Release() }()
	for position := int64(0); position < end; {
		b := r.bufferedBatch(position, end)
		if b == nil {
			h, err := readHeader(r, *header, position, end)
			if err != nil {
				return err
			}
			if h.Length() > len(buf.B) {
				buf.Release()
				buf = env.NewBuffer(h.Length())
			}
			b = buf.B[:h.Length()]
			if _, err := r.ReadAt(b, position); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
		}
		if !fn(b, position) {
			return nil
		}
		position += int64(len(b))
	}
	return nil
}

// bufferedBatch returns the batch at a position without copying it, or nil unless the window holds all of it.
func (r *ReadAhead) bufferedBatch(at, end int64) record.Batch {
	if !r.holds(nil, at) {
		return nil
	}
	rest := r.window[at-r.start:]
	n, err := record.NextSize(rest)
	if err != nil || n > len(rest) || at+int64(n) > end {
		return nil
	}
	r.previous = at
	return rest[:n]
}
