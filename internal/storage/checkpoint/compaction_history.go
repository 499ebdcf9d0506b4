package checkpoint

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// CompactionHistory says what compaction may have removed from a log, here or on the replicas that
// the log was copied from. Only a truncation lowers its offsets. The zero value describes a complete log.
type CompactionHistory struct {
	// RemovedTo is the offset after the highest tombstone or transaction marker that may be gone.
	RemovedTo int64
	// GapsTo is the offset below which any record may be gone. It is at least RemovedTo.
	GapsTo int64
	// CleanedTo is how far the last pass of a release before 0.14 was to reach, or 0. Those releases wrote
	// cleaner-offset-checkpoint after each pass, so a higher entry means that another program has compacted the log
	// since. Today's cleaner writes that file later, and Kafka could repeat a pass unnoticed. So it stores 0.
	CleanedTo int64
}

// Merge returns the history of a log that has lost what either h or other has lost. Its CleanedTo is 0.
func (h CompactionHistory) Merge(other CompactionHistory) CompactionHistory {
	return CompactionHistory{
		RemovedTo: max(h.RemovedTo, other.RemovedTo),
		GapsTo:    max(h.GapsTo, other.GapsTo, other.RemovedTo),
	}
}

// Covers reports whether h already has all losses of other.
func (h CompactionHistory) Covers(other CompactionHistory) bool {
	merged := h.Merge(other)
	return merged.RemovedTo == h.RemovedTo && merged.GapsTo == h.GapsTo
}

// Below returns the history of the records below end.
func (h CompactionHistory) Below(end int64) CompactionHistory {
	return CompactionHistory{RemovedTo: min(h.RemovedTo, end), GapsTo: min(h.GapsTo, end), CleanedTo: min(h.CleanedTo, end)}
}

// ReadCompactionHistory reads the file in a partition's directory. It has the format of a
// checkpoint, with one entry.
func ReadCompactionHistory(fsys env.FS, dir string) (h CompactionHistory, err error) {
	path := filepath.Join(dir, layout.CompactionHistoryFile)
	fields := []*int64{&h.RemovedTo, &h.GapsTo, &h.CleanedTo}
	lines, err := readCheckpoint(fsys, path, len(fields))
	if err != nil {
		return h, err
	}
	if len(lines) != 1 {
		return h, fmt.Errorf("read %s: it has %d entries instead of one", path, len(lines))
	}
	for i, field := range fields {
		if *field, err = strconv.ParseInt(lines[0][i], 10, 64); err == nil && *field < 0 {
			err = errors.New("an offset is negative")
		}
		if err != nil {
			return CompactionHistory{}, fmt.Errorf("read %s: %w", path, err)
		}
	}
	return h, nil
}

// WriteCompactionHistory durably replaces the file in a partition's directory.
func WriteCompactionHistory(fsys env.FS, dir string, h CompactionHistory) error {
	data := fmt.Appendf(nil, "%s\n1\n%d %d %d\n", checkpointVersion, h.RemovedTo, h.GapsTo, h.CleanedTo)
	return env.WriteFileAtomic(fsys, filepath.Join(dir, layout.CompactionHistoryFile), data, 0o644)
}
