// Package unmirrored copies records that are about to be truncated, and may exist nowhere else, into a
// directory of their own, where ottla dump-log can read them. A failback removes such records, and so does
// a follower whose leader has lost them.
//
// Called by package replica, in a background job. The caller keeps appends away from the log.
//
// Never changes the log, and never overwrites or removes an earlier copy.
package unmirrored

import (
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Cause starts the name of a directory with such records. The name ends like that of a stray log, so
// neither Ottla nor Kafka serves it.
type Cause string

const (
	// Failback marks the records that a mirror's new source lacks.
	Failback Cause = layout.UnmirroredPrefix
	// Truncation marks the records that a follower's leader lacks.
	Truncation Cause = layout.TruncatedPrefix
)

const (
	// fileBytes keeps each file within the size of a segment.
	fileBytes = 1 << 30
	readBytes = 4 << 20
)

// ErrCancelled ends a Copy whose IsCancelled has returned true.
var ErrCancelled = errors.New("the copy was cancelled")

// Copy describes the records to save: those of Log from the offset From to before End.
type Copy struct {
	Env       env.Env
	Log       *storage.Log
	From, End int64
	Cause     Cause
	// IsCancelled is asked before each read.
	IsCancelled func() bool
}

// Run durably copies the batches into a new directory beside the log's, and removes that after an error.
// After a crash, the next attempt makes another directory, so that it cannot overwrite records that the log
// has lost meanwhile.
//
// Until the copy is whole, its directory is named like a deleted log's, which the next start removes.
func (c *Copy) Run() (dir string, err error) {
	fsys, parent, name := c.Env.FS(), filepath.Dir(c.Log.Dir()), c.Log.TopicPartition()
	name.Topic = string(c.Cause) + name.Topic
	id := uuid.Draw(c.Env.Rand().Read)
	unfinished := filepath.Join(parent, layout.MarkedDir(name, id, layout.DeleteDirSuffix))
	dir = filepath.Join(parent, layout.MarkedDir(name, id, layout.StrayDirSuffix))
	err = c.save(unfinished)
	if err == nil {
		err = fsys.Rename(unfinished, dir)
	}
	if err == nil {
		err = fsys.SyncDir(parent)
	}
	if err != nil { // the log still has all of its records
		_ = fsys.RemoveAll(unfinished)
		_ = fsys.RemoveAll(dir)
	}
	return dir, err
}

// save creates dir, and durably fills it.
func (c *Copy) save(dir string) (err error) {
	fsys := c.Env.FS()
	if err := fsys.Mkdir(dir, 0o755); err != nil {
		return err
	}
	for next := c.From; next < c.End && err == nil; {
		next, err = c.saveFile(dir, next)
	}
	if errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.OffsetNotAvailable) {
		c.Env.Logger().Warn("The records to set aside are damaged, so their segments are copied whole", "partition", c.Log.TopicPartition(), "error", err)
		err = c.saveSegments(dir)
	}
	if err == nil && c.Cause == Truncation { // with its topic's id, the copy goes by that topic's retention, or with it
		err = checkpoint.WritePartitionMetadata(fsys, dir, c.Log.TopicID())
	}
	return errors.Join(err, fsys.SyncDir(dir))
}

// saveSegments replaces the contents of dir by the segment files that hold the records.
func (c *Copy) saveSegments(dir string) error {
	fsys := c.Env.FS()
	if err := errors.Join(fsys.RemoveAll(dir), fsys.Mkdir(dir, 0o755)); err != nil {
		return err
	}
	for _, s := range segmentsFrom(c.Log, c.From) {
		if c.IsCancelled() {
			return ErrCancelled
		}
		name := layout.OffsetName(s.Base, layout.LogSuffix)
		if err := copyFile(fsys, filepath.Join(c.Log.Dir(), name), filepath.Join(dir, name), s.Size.Load()); err != nil {
			return err
		}
	}
	return nil
}

// saveFile writes one file of batches, and returns the offset that follows them.
func (c *Copy) saveFile(dir string, from int64) (next int64, err error) {
	log, end := c.Log, c.End
	f, err := c.Env.FS().Open(filepath.Join(dir, layout.OffsetName(from, layout.LogSuffix)), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o644)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for size := int64(0); from < end && size < fileBytes; {
		if c.IsCancelled() {
			return 0, ErrCancelled
		}
		b, err := logcopy.ReadVerified(log, from, readBytes, end)
		if err != nil {
			return 0, err
		}
		if len(b) == 0 { // compaction has left nothing up to the end
			return end, f.Sync()
		}
		if _, err := f.WriteAt(b, size); err != nil {
			return 0, err
		}
		for size += int64(len(b)); len(b) > 0; b = b[record.Batch(b).Length():] {
			from = record.Batch(b[:record.Batch(b).Length()]).NextOffset()
		}
	}
	return from, f.Sync()
}

// copyFile durably copies at most size bytes to a new file.
func copyFile(fsys env.FS, from, to string, size int64) (err error) {
	in, err := fsys.Open(from, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	_, err = env.CopyToFile(fsys, to, os.O_EXCL, 0o644, io.NewSectionReader(in, 0, size))
	return err
}

// Bytes returns the size of a copy of the records from an offset on, which must be in the log.
func Bytes(log *storage.Log, from int64) (bytes int64) {
	for i, s := range segmentsFrom(log, from) {
		size := s.Size.Load()
		if i == 0 {
			if region, err := log.Read(from, math.MaxInt32, true, log.EndOffset()); err == nil { // a read ends with its segment
				size = int64(region.Len)
				region.Release()
			}
		}
		bytes += size
	}
	return bytes
}

// ReachableOffset returns offset, or the start of its segment if damage keeps a truncation from finding it.
func ReachableOffset(log *storage.Log, offset int64) int64 {
	region, err := log.Read(max(offset, log.StartOffset()), 1, true, log.EndOffset())
	if err == nil {
		region.Release()
	} else if errors.As(err, new(*storage.DamageError)) {
		return min(offset, segmentsFrom(log, offset)[0].Base)
	}
	return offset
}

// segmentsFrom returns the segments that hold the records from an offset on.
func segmentsFrom(log *storage.Log, offset int64) []*segment.Segment {
	segments := log.Segments()
	for len(segments) > 1 && segments[1].Base <= offset {
		segments = segments[1:]
	}
	return segments
}
