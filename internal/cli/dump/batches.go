package dump

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ottla-io/ottla/internal/record"
)

// BatchReader reads a log file batch by batch.
type BatchReader struct {
	f    io.ReaderAt
	name string
	pos  int64 // of the next batch
	end  int64 // of what may be read
	buf  []byte
}

// OpenBatches opens a file for its first limit bytes.
func OpenBatches(name string, limit int64) (*BatchReader, error) {
	if err := requireRegular(name); err != nil {
		return nil, err
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &BatchReader{f: &bufferedFile{File: f}, name: name, end: min(info.Size(), limit)}, nil
}

// bufferedFile saves two system calls for each small batch. A metadata log has millions of them.
type bufferedFile struct {
	*os.File
	buf        [16 << 10]byte
	start, end int64 // the positions that buf holds
}

func (f *bufferedFile) ReadAt(b []byte, at int64) (int, error) {
	holds := func() bool { return at >= f.start && at+int64(len(b)) <= f.end }
	if !holds() && len(b) < len(f.buf) {
		n, _ := f.File.ReadAt(f.buf[:], at) // if an error concerns b, the read below repeats it
		f.start, f.end = at, at+int64(n)
	}
	if holds() {
		return copy(b, f.buf[at-f.start:]), nil
	}
	return f.File.ReadAt(b, at)
}

// requireRegular refuses a named pipe, a device or a directory, where opening or reading may never
// return. A missing file is left for the caller's open to report.
func requireRegular(name string) error {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", name)
	}
	return nil
}

// readRegular reads a whole regular file.
func readRegular(name string) ([]byte, error) {
	if err := requireRegular(name); err != nil {
		return nil, err
	}
	return os.ReadFile(name)
}

// BatchesIn reads batches from memory; errors call that name.
func BatchesIn(b []byte, name string) *BatchReader {
	return &BatchReader{f: bytes.NewReader(b), name: name, end: int64(len(b))}
}

// Close closes the file, if there is one.
func (r *BatchReader) Close() {
	if c, ok := r.f.(io.Closer); ok {
		c.Close()
	}
}

// size is the size of the batch at the position; io.EOF where no whole batch follows.
func (r *BatchReader) size() (int64, error) {
	if r.end-r.pos < record.HeaderSizeUpToMagic {
		return 0, io.EOF
	}
	var head [record.HeaderSizeUpToMagic]byte
	if _, err := r.f.ReadAt(head[:], r.pos); err != nil {
		return 0, err
	}
	if n := int32(binary.BigEndian.Uint32(head[8:])); n < 14 {
		return 0, fmt.Errorf("%s is corrupt at byte %d: batch length %d is below the minimum of 14", r.name, r.pos, n)
	}
	n, err := record.StoredSize(head[:])
	if err != nil {
		return 0, fmt.Errorf("%s at byte %d: %w", r.name, r.pos, err)
	}
	if int64(n) > r.end-r.pos {
		return 0, io.EOF
	}
	return int64(n), nil
}

// Next reads the batch at the position and goes behind it. The batch lasts until the next call.
func (r *BatchReader) Next() (record.Batch, error) {
	n, err := r.size()
	if err != nil {
		return nil, err
	}
	if int64(cap(r.buf)) < n {
		r.buf = make([]byte, n)
	}
	if _, err := r.f.ReadAt(r.buf[:n], r.pos); err != nil {
		return nil, err
	}
	r.pos += n
	b, _, err := record.NextStored(r.buf[:n])
	if err != nil {
		return nil, fmt.Errorf("%s at byte %d: %w", r.name, r.pos-n, err)
	}
	return b, nil
}
