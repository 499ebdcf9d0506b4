package real

import (
	"encoding/binary"
	"net"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
)

const (
	// readBufferBytes is the size of a read when no large frame is in progress.
	readBufferBytes = 64 << 10
	// initialFrameBytes is the first allocation for an incomplete frame. The allocation doubles as
	// bytes arrive.
	initialFrameBytes = readBufferBytes
	// maxInitialFrameBytes bounds the first allocation on a connection that has already delivered
	// large frames.
	maxInitialFrameBytes = 16 << 20
)

// reader splits a stream into frames. One read fills readBuf with many small frames, which are then
// copied out. The rest of a large frame is read directly into the frame's own buffer.
//
// A peer cannot make the reader allocate much memory just by announcing a large length. The buffer
// of an incomplete frame is limited to the largest of: initialFrameBytes, twice the bytes received,
// and twice the largest complete frame so far. If the connection is subject to a memory budget (it
// has an env.Ticket), the buffer stays at initialFrameBytes until the budget has granted the
// frame's whole size.
type reader struct {
	source          source
	received        atomic.Int64 // all bytes so far; any goroutine may read it
	ticket          env.Ticket   // the memory budget; nil if frames need no reservation
	readBuf         *env.Buffer  // nil when empty
	lo, hi          int          // the unread bytes are readBuf.B[lo:hi]
	lengthPrefix    [4]byte      // an incomplete length, saved while readBuf is released
	lengthPrefixLen int

	frame        *env.Buffer // the incomplete frame, if any
	size         int         // its announced length
	filled       int         // how many of its bytes have arrived
	largestFrame int         // the size of the largest frame that was received in several reads
}

func (r *reader) attach(c net.Conn) { r.source = newSource(c) }

// next returns the next complete frame, or nil if more bytes are needed. Any error is an
// *env.FrameError.
func (r *reader) next(limit int) (*env.Buffer, error) {
	if r.frame != nil {
		if r.filled < r.size {
			return nil, nil
		}
		frame := r.frame
		r.frame = nil
		r.largestFrame = max(r.largestFrame, r.size)
		return frame, nil
	}
	if r.hi-r.lo < 4 {
		return nil, nil
	}
	size := int32(binary.BigEndian.Uint32(r.readBuf.B[r.lo:]))
	if size < 0 || int(size) > limit {
		return nil, &env.FrameError{Size: size, Limit: limit}
	}
	r.lo += 4
	buffered := r.hi - r.lo
	if buffered >= int(size) {
		frame := env.NewBuffer(int(size))
		copy(frame.B, r.readBuf.B[r.lo:])
		r.lo += int(size)
		return frame, nil
	}
	capacity := max(initialFrameBytes, min(2*r.largestFrame, maxInitialFrameBytes))
	if r.ticket != nil {
		capacity = initialFrameBytes
	}
	r.frame, r.size = env.NewBuffer(min(int(size), capacity)), int(size)
	r.filled = copy(r.frame.B, r.readBuf.B[r.lo:r.hi])
	r.lo = r.hi
	return nil, nil
}

// hasFrame reports whether readBuf holds another complete frame.
func (r *reader) hasFrame() bool {
	if r.hi-r.lo < 4 {
		return false
	}
	return uint64(r.hi-r.lo-4) >= uint64(binary.BigEndian.Uint32(r.readBuf.B[r.lo:]))
}

// midFrame reports whether a frame has been received in part.
func (r *reader) midFrame() bool { return r.frame != nil || r.hi > r.lo || r.lengthPrefixLen > 0 }

// fill waits for more bytes. It is called after next has returned nil, so readBuf holds at most the
// first bytes of a length prefix.
func (r *reader) fill() error {
	if r.readBuf != nil {
		r.lengthPrefixLen = copy(r.lengthPrefix[:], r.readBuf.B[r.lo:r.hi])
		r.lo, r.hi = 0, 0
		r.readBuf.Release()
		r.readBuf = nil
	}
	var dst []byte
	if r.frame != nil {
		if r.filled == len(r.frame.B) {
			r.resize(min(r.size, 2*len(r.frame.B)))
		}
		dst = r.frame.B[r.filled:]
	}
	// Read beyond the frame, into readBuf, only if the frame's buffer has reached the frame's full
	// size. Otherwise the extra bytes would still belong to the frame.
	n, readBuf, err := r.source.read(dst, r.frame == nil || len(r.frame.B) == r.size, r.lengthPrefixLen)
	if err != nil {
		return err
	}
	r.received.Add(int64(n))
	if r.ticket != nil {
		r.ticket.Received(n)
	}
	intoFrame := min(n, len(dst))
	r.filled += intoFrame
	n -= intoFrame
	if n == 0 {
		if readBuf != nil {
			readBuf.Release()
		}
		return nil
	}
	copy(readBuf.B, r.lengthPrefix[:r.lengthPrefixLen])
	r.readBuf, r.hi = readBuf, r.lengthPrefixLen+n
	r.lengthPrefixLen = 0
	return nil
}

// needsReservation reports whether the incomplete frame must now reserve its whole size in the
// memory budget. That is the case once it has filled half of its initial buffer, so a peer that
// only announces a length reserves nothing.
func (r *reader) needsReservation() bool {
	return r.ticket != nil && r.frame != nil && len(r.frame.B) < r.size && r.filled >= initialFrameBytes/2
}

func (r *reader) resize(size int) {
	bigger := env.NewBuffer(size)
	copy(bigger.B, r.frame.B[:r.filled])
	r.frame.Release()
	r.frame = bigger
}

// release frees the buffers of a closed connection.
func (r *reader) release() {
	for _, b := range []*env.Buffer{r.readBuf, r.frame} {
		if b != nil {
			b.Release()
		}
	}
	r.readBuf, r.frame = nil, nil
	r.lo, r.hi = 0, 0
}

// source reads from a connection.
type source interface {
	// read waits for bytes and fills dst. If readAhead is set or dst is empty, further bytes go
	// into a new buffer, readBuf, starting at index skip. n counts the bytes in both. At the end of
	// the stream, read returns io.EOF.
	read(dst []byte, readAhead bool, skip int) (n int, readBuf *env.Buffer, err error)
}

// streamSource reads through net.Conn. It serves TLS connections, and all connections on systems
// other than Linux.
type streamSource struct{ c net.Conn }

func (s streamSource) read(dst []byte, _ bool, skip int) (int, *env.Buffer, error) {
	if len(dst) > 0 {
		n, err := s.c.Read(dst)
		if n > 0 {
			err = nil // the next read returns the error again
		}
		return n, nil, err
	}
	readBuf := env.NewBuffer(streamReadBufferBytes)
	n, err := s.c.Read(readBuf.B[skip:])
	if n > 0 {
		return n, readBuf, nil
	}
	readBuf.Release()
	return 0, nil, err
}

// streamReadBufferBytes is the size of a streamSource's read buffer. It is small because an idle
// connection holds that buffer while it waits.
const streamReadBufferBytes = 4 << 10
