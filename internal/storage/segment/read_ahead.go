package segment

import "github.com/ottla-io/ottla/internal/env"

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
