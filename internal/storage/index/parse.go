package index

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"
)

// The functions of this file search the index files of a remote segment, held in memory.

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
