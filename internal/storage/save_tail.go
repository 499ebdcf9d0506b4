package storage

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/storage/layout"
)

// SaveTail durably copies the batches from offset on to a new file in the log's directory, and returns its path.
// It fails, and leaves no file, if one of them is damaged. The caller keeps appends away.
func (l *Log) SaveTail(offset int64) (path string, err error) {
	path = filepath.Join(l.Dir(), layout.UnverifiedName(offset, l.env.Now().UnixMilli()))
	f, err := l.fsys.Open(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return "", err
	}
	err = l.writeBatches(io.NewOffsetWriter(f, 0), offset)
	err = errors.Join(err, f.Sync())
	err = errors.Join(err, f.Close())
	err = errors.Join(err, l.fsys.SyncDir(l.Dir()))
	if err != nil {
		_ = l.fsys.Remove(path) // the log still has the records
		return "", err
	}
	return path, nil
}

func (l *Log) writeBatches(to io.Writer, offset int64) error {
	const chunkBytes = 1 << 20
	w := bufio.NewWriterSize(to, chunkBytes)
	for end := l.EndOffset(); offset < end; {
		batches, err := l.readBatches(offset, chunkBytes, end)
		if err != nil {
			return err
		}
		if len(batches) == 0 {
			break
		}
		for _, b := range batches {
			if b.NextOffset() <= offset {
				return fmt.Errorf("the offsets of %s go back at %d", l.tp, offset)
			}
			if _, err := w.Write(b); err != nil {
				return err
			}
			offset = b.NextOffset()
		}
	}
	return w.Flush()
}
