package record

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

const (
	// DefaultDecompressLimit is how many bytes one batch may decompress to unless SetLimit says
	// otherwise. Kafka has no limit; nothing that its clients send comes near this one.
	DefaultDecompressLimit = 1 << 30

	// streamChunk is how many bytes the streaming codecs hand over at a time: small enough to
	// stay in the second-level cache.
	streamChunk = 64 << 10

	// keepBuffer is the largest buffer that a released Decompressor keeps for its next user.
	keepBuffer = 1 << 20
)

// Decompressor reads the compressed records of one batch after the other, chunk by chunk, so that
// a batch that decompresses to a million times its size costs time but no memory. It keeps its
// buffers; take it from the pool with GetDecompressor and give it back with Release. The zero value
// is ready too. For one goroutine, and one open Iter, at a time.
type Decompressor struct {
	limit    int64 // bytes per batch; 0 = DefaultDecompressLimit
	produced int64 // bytes handed out for the open batch
	codec    Compression
	src      []byte // compressed bytes not yet read

	lz4    lz4Frame
	snappy struct{ raw, done bool }
	gzip   struct {
		r      gzip.Reader
		in     bytes.Reader
		opened bool // r has been given its first member
		done   bool
	}
	zstd struct {
		whole  *zstd.Decoder // one frame into memory, never more than the frame can hold
		stream *zstd.Decoder
		in     bytes.Reader
		open   bool  // in the middle of a frame read by stream
		need   int64 // largest window of stream since the last close
	}

	window []byte // what Iter and Validate look at

	pooled                bool // it takes the slots of budget.go
	hasSlot, hasLargeSlot bool
}

var decompressors = sync.Pool{New: func() any { return new(Decompressor) }}

// GetDecompressor takes one from the pool, with the default limit. It shares the memory budget of
// the process: a goroutine must not have batches open in two of them, and must call Release.
func GetDecompressor() *Decompressor {
	d := decompressors.Get().(*Decompressor)
	d.limit, d.pooled = 0, true
	return d
}

// Release gives d back to the pool. Whatever an Iter returned from it is no longer valid.
func (d *Decompressor) Release() {
	d.close()
	if cap(d.window) > keepBuffer {
		d.window = nil
	}
	if unshared.Load() {
		d.zstd.whole = nil
		d.zstd.stream = nil
	}
	decompressors.Put(d)
}

// SetLimit bounds the bytes that one batch may decompress to; beyond it reading fails with
// UnknownServerError. 0 is DefaultDecompressLimit.
func (d *Decompressor) SetLimit(n int64) { d.limit = n }

// close lets go of the caller's bytes.
func (d *Decompressor) close() {
	d.src = nil
	d.gzip.in.Reset(nil)
	d.zstdClose()
	d.unreserve()
}

// open starts reading src, the payload of a batch. Errors come from fill.
func (d *Decompressor) open(codec Compression, src []byte) {
	d.close()
	d.codec, d.src, d.produced = codec, src, 0
	d.lz4 = lz4Frame{}
	d.snappy.raw, d.snappy.done = false, false
	d.gzip.opened, d.gzip.done = false, false
	if codec == Snappy {
		d.snappyOpen()
	}
}

// fill appends at least one byte to buf, growing it if needed, and returns it; io.EOF at the end.
// Any other error is of kind UnknownServerError.
func (d *Decompressor) fill(buf []byte) ([]byte, error) {
	before := len(buf)
	for len(buf) == before {
		err := d.reserve(before)
		if err != nil {
			return buf, decompressf("%s: %w", d.codec, err)
		}
		switch d.codec {
		case None:
			if len(d.src) == 0 {
				return buf, io.EOF
			}
			n := min(len(d.src), streamChunk)
			buf, d.src = append(buf, d.src[:n]...), d.src[n:]
		case Gzip:
			buf, err = d.gzipFill(buf)
		case Snappy:
			buf, err = d.snappyFill(buf)
		case LZ4:
			buf, err = d.lz4Fill(buf)
		case Zstd:
			buf, err = d.zstdFill(buf)
		default:
			err = fmt.Errorf("unknown codec %d", d.codec)
		}
		if errors.Is(err, io.EOF) {
			return buf, io.EOF
		}
		if err != nil {
			return buf, decompressf("%s: %w", d.codec, err)
		}
	}
	limit := d.limit
	if limit == 0 {
		limit = DefaultDecompressLimit
	}
	if d.produced += int64(len(buf) - before); d.produced > limit {
		return buf, decompressf("%s: more than %d bytes", d.codec, limit)
	}
	return buf, nil
}

// Decompress appends all that src decompresses to to dst. Unlike Iter it holds everything at
// once, up to the limit.
func (d *Decompressor) Decompress(dst, src []byte, codec Compression) ([]byte, error) {
	d.open(codec, src)
	defer d.close()
	return d.readAll(dst)
}

// Decompressed returns what src decompresses to, in memory of its own. It measures a large result
// first, so that it allocates once, and fails with ErrTooLarge above maxBytes before it has allocated much.
func Decompressed(src []byte, codec Compression, maxBytes int64) ([]byte, error) {
	d := GetDecompressor()
	defer d.Release()
	d.open(codec, src)
	d.window = d.window[:0]
	var err error
	for err == nil && d.produced <= maxBytes {
		if len(d.window) > smallBuffer {
			d.window = d.window[:0]
		}
		d.window, err = d.fill(d.window)
	}
	switch {
	case err == nil:
		return nil, decompressf("%s: %w", codec, ErrTooLarge)
	case !errors.Is(err, io.EOF):
		return nil, err
	case d.produced == int64(len(d.window)):
		return bytes.Clone(d.window), nil
	}
	out := make([]byte, 0, d.produced)
	d.open(codec, src)
	for {
		d.window, err = d.fill(d.window[:0])
		out = append(out, d.window...)
		if errors.Is(err, io.EOF) {
			return out, nil
		} else if err != nil {
			return nil, err
		}
	}
}

// readAll appends the rest of the open batch to dst.
func (d *Decompressor) readAll(dst []byte) ([]byte, error) {
	for {
		var err error
		if dst, err = d.fill(dst); errors.Is(err, io.EOF) {
			return dst, nil
		} else if err != nil {
			return dst, err
		}
	}
}

// room returns buf with space for n more bytes. Growing doubles, so that reading a batch chunk by
// chunk into one buffer copies each byte a constant number of times.
func room(buf []byte, n int) []byte {
	if cap(buf)-len(buf) >= n {
		return buf
	}
	return slices.Grow(buf, n)
}
