package kept

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// dating is what the records of an item say about its age.
type dating struct {
	newestMs int64
	// segment is the path of the live segment that a *.damaged file was taken from, if some of the file is unreadable.
	// Those records are as old as that segment, so they stay until it has gone.
	segment string
}

// date finds the newest record of an item. As in a live log, a torn batch and a record without a timestamp are as
// old as their file.
func date(fsys env.FS, item Item) (*dating, error) {
	if !item.Kind.isDirectory() {
		return dateFile(fsys, item.Path)
	}
	entries, err := fsys.ReadDir(item.Path)
	if err != nil {
		return nil, err
	}
	all := &dating{}
	for _, e := range entries {
		if !layout.IsKeptFile(e.Name()) && !strings.HasSuffix(e.Name(), layout.LogSuffix) {
			continue
		}
		d, err := dateFile(fsys, filepath.Join(item.Path, e.Name()))
		if err != nil {
			return nil, err
		}
		all.newestMs = max(all.newestMs, d.newestMs)
	}
	return all, nil
}

func dateFile(fsys env.FS, path string) (*dating, error) {
	info, err := fsys.Stat(path)
	if err != nil {
		return nil, err
	}
	if newestMs := indexedTimestamp(fsys, path, info.Size()); newestMs >= 0 {
		return &dating{newestMs: newestMs}, nil
	}
	f, err := fsys.Open(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return scanFile(f, path, info)
}

// indexedTimestamp reads a segment's largest timestamp as a live log does, which spares a large stray log a scan.
// It returns -1 unless the file is a segment with a time index and readable timestamps.
func indexedTimestamp(fsys env.FS, path string, size int64) int64 {
	base, isSegment := layout.ParseOffsetName(filepath.Base(path), layout.LogSuffix)
	if !isSegment {
		return -1
	}
	s := segment.New(filecache.New(fsys, 0), filepath.Dir(path), base, 0)
	defer s.Close()
	if _, err := fsys.Stat(s.Path(layout.TimeIndexSuffix)); err != nil {
		return -1
	}
	s.SetFileSize(size)
	if _, err := s.EnsureScanned(); err != nil {
		return -1
	}
	return s.MaxTimestamp.Timestamp
}

func scanFile(f env.File, path string, info fs.FileInfo) (*dating, error) {
	r := &segment.ReadAhead{File: f}
	defer r.Release()
	d := &dating{newestMs: -1}
	err := segment.ScanFile(r, 0, info.Size(), func(header record.Batch, _ int64) bool {
		d.newestMs = max(d.newestMs, header.MaxTimestamp())
		return true
	})
	if d.newestMs < 0 || err != nil {
		d.newestMs = max(d.newestMs, info.ModTime().UnixMilli())
	}
	if err == nil {
		return d, nil
	}
	damage, isDamage := errors.AsType[*layout.DamageError](err)
	if !isDamage {
		return nil, err
	}
	err = checkEnd(f, damage.Position, info.Size())
	if err != nil && strings.HasSuffix(path, layout.SavedSuffix) {
		base, _, _ := strings.Cut(filepath.Base(path), ".")
		d.segment = filepath.Join(filepath.Dir(path), base+layout.LogSuffix)
		return d, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Base(path), err)
	}
	return d, nil
}

// checkEnd succeeds if the unreadable end of a file is only what a power cut leaves.
func checkEnd(f env.File, position, size int64) error {
	header := make(record.Batch, record.HeaderSizeUpToMagic)
	if segment.ReadAt(f, header, position) == nil && segment.HasUnknownMagic(header) {
		return fmt.Errorf("it has a batch of an unknown format at position %d", position)
	}
	return segment.CheckTornEnd(f, position, size)
}
