package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/filecache"
)

// A region is read while its response is being sent. By then an I/O error can only close the
// connection, which fails every partition on it. So a read first checks that its region is
// readable.

const (
	checkChunk           = 64 << 10
	readErrorLogInterval = time.Minute
)

// checkReadable reads the last byte of a region, or all of it if a send from this file has failed
// before.
func checkReadable(file *filecache.Handle, from, to int64) error {
	if !file.HasFailedRead() {
		from = to - 1
	}
	buf := env.NewBuffer(int(min(to-from, checkChunk)))
	defer buf.Release()
	for ; from < to; from += checkChunk {
		if _, err := file.ReadAt(buf.B[:min(to-from, checkChunk)], from); err != nil {
			return fmt.Errorf("read %s at %d: %w", file.Name(), from, err)
		}
	}
	return nil
}

// Part returns the region as a part of a response.
func (s Slice) Part() env.Part {
	owner, _ := s.Pin.(env.FileOwner)
	return env.Part{Bytes: s.Data, File: s.File, Offset: s.Pos, Length: int64(s.Len), Owner: owner}
}

// countReadError counts an I/O error of a read, and logs it at most once a minute.
func (l *Log) countReadError(err error) {
	if err == nil || !errors.As(err, new(*fs.PathError)) && !errors.Is(err, io.EOF) {
		return
	}
	if l.readErrors != nil {
		l.readErrors.Add(1)
	}
	now, next := int64(l.env.Monotonic()), l.nextReadErrorLog.Load()
	if now >= next && l.nextReadErrorLog.CompareAndSwap(next, now+int64(readErrorLogInterval)) {
		l.logger.Error("Cannot read a log; check the disk, and move leadership to another replica",
			"partition", l.tp, "error", err)
	}
}
