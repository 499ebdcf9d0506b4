package storage

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"strings"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// finishSwaps completes or rolls back an interrupted segment swap of the cleaner, and returns the
// directory's entries.
//
// A swap has four steps: the cleaner writes the new segment's files with the suffix .cleaned,
// renames them to .swap when they are complete, deletes the old segments, and removes the suffix.
// After a crash, .cleaned files are therefore discarded, and .swap files replace the old segments
// that they cover. The exception is a .swap file whose segment also has .cleaned files. The crash
// then came during the renaming, before anything was deleted, so that .swap file is discarded too.
func (l *Log) finishSwaps() ([]fs.DirEntry, error) {
	entries, err := l.readDir()
	if err != nil {
		return nil, err
	}
	firstIncompleteBase := int64(math.MaxInt64)
	for _, e := range entries {
		if base, _, ok := parseSegmentFile(e.Name(), layout.CleanedSuffix); ok {
			firstIncompleteBase = min(firstIncompleteBase, base)
		}
	}
	var obsolete, swapLogs, swapIndexes []string
	ranges := map[int64]int64{} // base offset to end offset of each new segment
	for _, e := range entries {
		name := e.Name()
		base, suffix, ok := parseSegmentFile(name, layout.SwapSuffix)
		switch {
		case strings.HasSuffix(name, layout.CleanedSuffix), ok && base >= firstIncompleteBase:
			obsolete = append(obsolete, name)
		case !strings.HasSuffix(name, layout.SwapSuffix):
		case ok && suffix == layout.LogSuffix:
			l.logger.Info("Completing an interrupted compaction", "file", l.path(name))
			if ranges[base], err = l.nextOffsetIn(name, base); err != nil {
				return nil, err
			}
			swapLogs = append(swapLogs, name)
		default:
			swapIndexes = append(swapIndexes, name)
		}
	}
	if len(obsolete)+len(swapLogs)+len(swapIndexes) == 0 {
		return entries, nil
	}
	for _, e := range entries {
		if base, _, ok := parseSegmentFile(e.Name(), ""); ok && isReplaced(ranges, base) {
			l.logger.Debug("Deleting a file that compaction has replaced", "file", l.path(e.Name()))
			obsolete = append(obsolete, e.Name())
		}
	}
	// The .swap names must be durable before the old segments are deleted. Count them as a change,
	// so that syncDir does sync.
	l.flushing.dirChanges++
	if err := l.syncDir(); err != nil {
		return nil, err
	}
	if err := l.removeFiles(obsolete); err != nil {
		return nil, err
	}
	// Rename the .log files before the indexes. If the process crashed while a .log.swap file still
	// existed, the next start would take the renamed indexes for those of the old segment, and
	// delete them.
	for _, names := range [][]string{swapLogs, swapIndexes} {
		if err := l.stripSwapSuffix(names); err != nil {
			return nil, err
		}
	}
	return l.readDir()
}

// parseSegmentFile parses the name of a segment's records file or index that ends in extraSuffix,
// such as .swap. It returns the segment's base offset and the file's regular suffix.
func parseSegmentFile(name, extraSuffix string) (base int64, suffix string, ok bool) {
	name, ok = strings.CutSuffix(name, extraSuffix)
	if !ok {
		return 0, "", false
	}
	for _, suffix := range []string{layout.LogSuffix, layout.OffsetIndexSuffix, layout.TimeIndexSuffix, layout.TxnIndexSuffix} {
		if base, ok := layout.ParseOffsetName(name, suffix); ok {
			return base, suffix, true
		}
	}
	return 0, "", false
}

// isReplaced reports whether the old segment at base lies within one of the new segments' ranges.
// An old segment with the same base offset as a new one is always replaced, even if the new segment
// is empty.
func isReplaced(ranges map[int64]int64, base int64) bool {
	for from, to := range ranges {
		if base == from || base > from && base < to {
			return true
		}
	}
	return false
}

// nextOffsetIn returns the offset after the last batch in a file, or base if the file is empty.
func (l *Log) nextOffsetIn(name string, base int64) (int64, error) {
	f, err := l.fsys.Open(l.path(name), os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	next := base
	err = segment.ScanFile(f, 0, size, func(h record.Batch, _ int64) bool {
		next = h.NextOffset()
		return true
	})
	return next, err
}

// stripSwapSuffix durably renames .swap files to their final names.
func (l *Log) stripSwapSuffix(names []string) error {
	for _, name := range names {
		if err := l.fsys.Rename(l.path(name), l.path(strings.TrimSuffix(name, layout.SwapSuffix))); err != nil {
			return fmt.Errorf("finish swap of %s: %w", name, err)
		}
	}
	l.flushing.dirChanges++
	return l.syncDir()
}

// removeFiles removes files durably.
func (l *Log) removeFiles(names []string) error {
	if err := l.unlinkFiles(names); err != nil {
		return err
	}
	l.flushing.dirChanges++
	return l.syncDir()
}

func (l *Log) readDir() ([]fs.DirEntry, error) {
	entries, err := l.fsys.ReadDir(l.dir)
	if err != nil {
		return nil, fmt.Errorf("list the segments: %w", err)
	}
	return entries, nil
}
