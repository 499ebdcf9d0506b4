package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/layout"
)

// A log stores some facts as the names of empty files, its marks. A rename changes such a fact at once, and
// needs no fsync of its own wherever the old fact is still safe to believe. prefix.go, cleaned_offset.go,
// start_mark.go, in_sync_mark.go and compaction_deadline.go own them.

// foundMarks holds the offsets of the marks that loading has found. A directory has several of one kind only if
// somebody has copied one log over another.
type foundMarks struct {
	prefixes, cleaned, starts []int64
	expiries                  []layout.ExpiryMark
}

// readMark takes a name for which layout.IsMark holds.
func (ld *loader) readMark(name string) {
	if gap, ok := layout.ParseGapMark(name); ok {
		ld.l.prefix.gaps = append(ld.l.prefix.gaps, gap)
	} else if offset, ok := layout.ParsePrefixMark(name); ok {
		ld.marks.prefixes = append(ld.marks.prefixes, offset)
	} else if offset, ok := layout.ParseCleanedMark(name); ok {
		ld.marks.cleaned = append(ld.marks.cleaned, offset)
	} else if offset, ok := layout.ParseStartMark(name); ok {
		ld.marks.starts = append(ld.marks.starts, offset)
	} else if expiry, ok := layout.ParseExpiryMark(name); ok {
		ld.marks.expiries = append(ld.marks.expiries, expiry)
	} else if name == layout.InSyncMark {
		ld.l.hasInSyncMark = true
	} else if name == layout.UnsyncedMark {
		ld.l.prefix.hasUnsyncedMark = true
	}
}

// keepOneMark removes the marks of one kind, apart from the one at kept.
func (l *Log) keepOneMark(offsets []int64, kept int64, nameOf func(int64) string) error {
	if len(offsets) == 1 {
		return nil
	}
	var others []string
	for _, offset := range slices.DeleteFunc(slices.Clone(offsets), func(o int64) bool { return o == kept }) {
		others = append(others, nameOf(offset))
	}
	return l.removeFiles(others)
}

// createMark creates an empty file, which the next fsync of the directory makes durable. mu is held.
func (l *Log) createMark(name string) error {
	l.flushing.dirChanges++
	f, err := l.fsys.Open(l.path(name), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	return f.Close()
}

// replaceMark renames a mark, or creates the new one if the old one does not exist. mu is held.
func (l *Log) replaceMark(oldName, newName string) error {
	l.flushing.dirChanges++
	err := l.fsys.Rename(l.path(oldName), l.path(newName))
	if errors.Is(err, fs.ErrNotExist) {
		return l.createMark(newName)
	}
	if err != nil {
		return fmt.Errorf("rename %s: %w", oldName, err)
	}
	return nil
}

// unlinkFiles removes those of the files in the log's directory that exist, without an fsync.
func (l *Log) unlinkFiles(names []string) error {
	for _, name := range names {
		if err := l.fsys.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}
