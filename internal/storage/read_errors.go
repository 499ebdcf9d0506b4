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

// Log.Read returns a region of a file, whose bytes are read only while the response is being sent.
// An I/O error at that point can only be handled by closing the connection, which fails every
// partition on that connection. Log.Read therefore first checks that the region is readable, so
// that an error affects only its own partition.

const (
	checkChunk           = 64 << 10 // how many bytes checkReadable reads at once
	readErrorLogInterval = time.Minute
)

// checkReadable tests the bytes [from, to) of a file by reading the last one. If sending from this
// file has failed before, it reads all of them.
func checkReadable(file *filecache.Handle, class env.ReadClass, from, to int64) error {
	if !file.HasFailedRead() {
		from = to - 1
	}
	buf := env.NewBuffer(int(min(to-from, checkChunk)))
	defer buf.Release()
	reader := env.WithReadClass(file.File, class)
	for ; from < to; from += checkChunk {
		if _, err := reader.ReadAt(buf.B[:min(to-from, checkChunk)], from); err != nil {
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

// countReadError counts a read's error if it is an I/O error, and logs at most one such error a
// minute.
func (l *Log) countReadError(err error) {
	if err == nil || !errors.As(err, new(*fs.PathError)) && !errors.Is(err, io.EOF) {
		return
	}
	if l.host.readErrors != nil {
		l.host.readErrors.Add(1)
	}
	now, next := int64(l.env.Monotonic()), l.health.nextReadErrorLog.Load()
	if now >= next && l.health.nextReadErrorLog.CompareAndSwap(next, now+int64(readErrorLogInterval)) {
		l.logger.Error("Cannot read a log; check the disk, and move leadership to another replica",
			"partition", l.tp, "error", err)
	}
}
