package console

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/search"
)

const (
	maxSearchTextBytes = 1024
	// maxScannedPartitions keeps a cursor, with up to 12 characters for each, within the limit of HTTP headers.
	maxScannedPartitions = 5000
)

// recordFilter is the state of a topic's records page, as its URL has it.
type recordFilter struct{ Search, Partition, Offset, Time, Late, Cursor string }

func newRecordFilter(q url.Values) recordFilter {
	trimmed := func(key string) string { return strings.TrimSpace(q.Get(key)) }
	return recordFilter{q.Get("q"), trimmed("partition"), trimmed("offset"), trimmed("time"), q.Get("late"), q.Get("cursor")}
}

func (f recordFilter) startsAtNewest() bool { return f.Offset == "" && f.Time == "" && f.Cursor == "" }

// scan returns the scan of all chosen partitions, or what is wrong with the filter.
func (f recordFilter) scan(t *image.Topic) (search.Scan, error) {
	s := search.Scan{Topic: t.Name, Text: []byte(f.Search), UntilMs: search.Newest, IsLate: f.Late != ""}
	if len(f.Search) > maxSearchTextBytes {
		return s, fmt.Errorf("the search text has %d bytes, and the limit is %d", len(f.Search), maxSearchTextBytes)
	}
	before := search.Newest
	switch {
	case f.Offset != "" && f.Time != "":
		return s, errors.New("give an offset or a time, not both")
	case s.IsLate && (f.Late != "1" || f.Time == ""):
		return s, errors.New("to find the records that arrived late, give late=1 and a time")
	case f.Offset != "":
		offset, err := parseOffset(f.Offset)
		if err != nil {
			return s, badOffset(f.Offset)
		}
		before = offset + 1
	case f.Time != "":
		at, ok := parsePeriod(f.Time, time.Now())
		if !ok {
			return s, fmt.Errorf("the time %.50q is invalid; write %s", f.Time, timeSpellings)
		}
		s.UntilMs = at.lastMs
	}
	first, count, err := f.partitions(t)
	if err != nil {
		return s, err
	}
	for i := range count {
		s.Positions = append(s.Positions, search.Position{Partition: int32(first + i), Before: before})
	}
	if f.Cursor != "" {
		err = applyCursor(f.Cursor, s.Positions)
	}
	return s, err
}

func badOffset(text string) error {
	return fmt.Errorf("the offset %.50q is invalid; write a whole number from 0 on", text)
}

func (f recordFilter) partitions(t *image.Topic) (first, count int, _ error) {
	count = len(t.Partitions)
	if f.Partition == "" {
		if count > maxScannedPartitions {
			return 0, 0, fmt.Errorf("choose a partition: the topic has %d, and a page reads at most %d", count, maxScannedPartitions)
		}
		return 0, count, nil
	}
	first, err := strconv.Atoi(f.Partition)
	if err != nil || first < 0 || first >= count {
		return 0, 0, fmt.Errorf("there is no partition %.50q; the topic has the partitions 0 to %d", f.Partition, count-1)
	}
	return first, 1, nil
}

// cursorOf encodes where the next page starts: the number of partitions and an offset for each, as varints.
func cursorOf(positions []search.Position) string {
	b := binary.AppendUvarint(nil, uint64(len(positions)))
	for _, p := range positions {
		b = binary.AppendUvarint(b, uint64(max(p.Before, 0)))
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// applyCursor leaves the partitions alone that were created after the cursor.
func applyCursor(cursor string, positions []search.Position) error {
	invalid := errors.New("the link's cursor is incomplete, or belongs to other partitions")
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	count, n := binary.Uvarint(b)
	if err != nil || n <= 0 || count > uint64(len(positions)) {
		return invalid
	}
	b = b[n:]
	for i := range count {
		before, n := binary.Uvarint(b)
		if n <= 0 || before > uint64(search.Newest) {
			return invalid
		}
		positions[i].Before = int64(before)
		b = b[n:]
	}
	return nil
}
