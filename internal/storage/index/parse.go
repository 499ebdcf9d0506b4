package index

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"

	"github.com/ottla-io/ottla/internal/env"
)

// The functions of this file search index files that belong to no open log, such as those of a
// remote segment.

// FloorPosition returns the position of the last entry of an offset index at or below offset, or 0.
func FloorPosition(file []byte, base, offset int64) int64 {
	// An entry is a 4-byte relative offset followed by a 4-byte position.
	field := func(i, at int) int64 { return int64(binary.BigEndian.Uint32(file[i*OffsetEntrySize+at:])) }
	above := sort.Search(len(file)/OffsetEntrySize, func(i int) bool { return base+field(i, 0) > offset })
	if above == 0 {
		return 0
	}
	return field(above-1, 4)
}

// SearchFile returns the last entry at or below offset in an offset index that no log has opened,
// or the zero entry. The file may end in preallocated zeros. What cannot be read counts as absent.
func SearchFile(f env.File, base, offset int64) OffsetEntry {
	entry := func(i int) OffsetEntry {
		var e [OffsetEntrySize]byte
		if _, err := f.ReadAt(e[:], int64(i)*OffsetEntrySize); err != nil {
			return OffsetEntry{}
		}
		return OffsetEntry{base + int64(binary.BigEndian.Uint32(e[:])), int64(binary.BigEndian.Uint32(e[4:]))}
	}
	size, _ := f.Size()
	above := sort.Search(int(size/OffsetEntrySize), func(i int) bool {
		e := entry(i)
		return e.Position == 0 || e.Offset > offset
	})
	if above == 0 {
		return OffsetEntry{}
	}
	return entry(above - 1)
}

// TimeBefore returns the last entry of a time index whose timestamp is below ms.
func TimeBefore(file []byte, base, ms int64) (TimeEntry, bool) {
	entry := func(i int) TimeEntry {
		e := file[i*TimeEntrySize:]
		return TimeEntry{int64(binary.BigEndian.Uint64(e)), base + int64(binary.BigEndian.Uint32(e[8:]))}
	}
	above := sort.Search(len(file)/TimeEntrySize, func(i int) bool { return entry(i).Timestamp >= ms })
	if above == 0 {
		return TimeEntry{-1, base}, false
	}
	return entry(above - 1), true
}

// ParseTxns returns the entries of a transaction index.
func ParseTxns(file []byte, base int64) ([]TxnEntry, error) {
	entries, last := make([]TxnEntry, 0, len(file)/TxnEntrySize), base-1
	for b := range slices.Chunk(file, TxnEntrySize) {
		e, problem := parseAbortedTxn(b, last)
		if problem != "" {
			return nil, errors.New(problem)
		}
		entries, last = append(entries, e), e.Last
	}
	return entries, nil
}
