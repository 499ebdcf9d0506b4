package raft

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
)

// ReadStored calls fn with the batches of the newest snapshot and of the log after it, committed or
// not, and changes no file. It stops with an error at the first batch that cannot be read.
func ReadStored(fsys env.FS, logDir string, fn func(Batch)) error {
	entries, err := fsys.ReadDir(logDir)
	if err != nil {
		return err
	}
	from, err := readNewestSnapshot(fsys, logDir, entries, fn)
	if err != nil {
		return err
	}
	var segments []string
	for _, e := range entries { // sorted by offset
		if base, ok := segmentBase(e.Name()); ok {
			if base <= from {
				segments = nil // the snapshot covers the earlier ones
			}
			segments = append(segments, filepath.Join(logDir, e.Name()))
		}
	}
	for _, path := range segments {
		if err := readStoredSegment(fsys, path, from, fn); err != nil {
			return err
		}
	}
	return nil
}

// readNewestSnapshot returns the end offset of the snapshot it read, 0 if there is none.
func readNewestSnapshot(fsys env.FS, logDir string, entries []fs.DirEntry, fn func(Batch)) (int64, error) {
	for _, e := range slices.Backward(entries) {
		id, ok := ParseSnapshotName(e.Name())
		if !ok {
			continue
		}
		s, err := OpenSnapshot(fsys, logDir, id)
		if err != nil {
			return 0, err
		}
		for {
			b, more, err := s.Next()
			if !more {
				return id.EndOffset, err
			}
			fn(b)
		}
	}
	return 0, nil
}

func readStoredSegment(fsys env.FS, path string, from int64, fn func(Batch)) error {
	f, err := fsys.Open(path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	for position := int64(0); err == nil && position < size; {
		raw, err := readBatchAt(f, position, size)
		if err != nil {
			return err
		}
		if position += int64(len(raw)); raw.LastOffset() < from {
			continue
		}
		b, _, err := decodeBatch(raw)
		if err != nil {
			return err
		}
		fn(b)
	}
	return err
}
