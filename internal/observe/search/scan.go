package search

import (
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/storage"
)

const (
	// MaxHits is the size of a page.
	MaxHits = 50
	// Newest, as an offset or a time, is the end of a log.
	Newest int64 = math.MaxInt64
)

// Scan reads partitions backwards, always the one whose next batch is the newest. It is complete once
// no partition's next batch is newer than the last of MaxHits hits.
type Scan struct {
	Topic string
	Text  []byte // empty for all records
	// UntilMs makes a partition whose Before is Newest start before its first record with a later timestamp.
	UntilMs int64
	// IsLate selects the offsets that UntilMs otherwise leaves out, and there the records up to that time.
	IsLate   bool  `json:",omitempty"`
	MaxBytes int64 // only the read that finds the first record may exceed it

	Positions []Position
	Hits      []Hit // by descending Rank
	Bytes     int64 // read from the logs
	Records   int64 // examined
	Complete  bool
	Spent     bool // the next read would exceed MaxBytes
}

// Position is the progress in one partition.
type Position struct {
	Partition int32
	// Before divides the log: every match from there on is in Hits, or on an earlier page.
	Before int64
	Error  string `json:",omitempty"` // why the partition cannot be read further

	Opened                              bool // the following fields are set
	LogStart, LocalStart, HighWatermark int64
	LogEnd                              int64
	Later                               int64 // the offsets from the first record after UntilMs to the high watermark
	Floor                               int64 // a scan of late records ends here
	NextMs                              int64 // the largest timestamp of the batch below Before
	Rank                                int64 // of the last hit
	Span                                int64 // offsets that the next read tries to cover
	Overflowed                          bool  // a hit did not fit on the page
}

// HasMore reports whether a further page can read something.
func (p *Position) HasMore() bool { return p.Error == "" && (!p.Opened || p.OffsetsLeft() > 0) }

// OffsetsLeft counts the offsets of an opened partition that further pages would read.
func (p *Position) OffsetsLeft() int64 { return max(p.Before-p.lowest(), 0) }

func (p *Position) lowest() int64 { return max(p.LocalStart, p.Floor) }

// nextRank estimates the rank of the partition's next hit.
func (p *Position) nextRank() int64 { return min(p.NextMs, p.Rank) }

// Ended reports whether a further step would do nothing.
func (s *Scan) Ended() bool { return s.Complete || s.Spent || s.Bytes >= s.MaxBytes }

// Step returns the scan as it is when it has ended, or when pause returns true. It always makes progress.
func Step(s Scan, logOf func(partition int32) (*storage.Log, error), pause func() bool) Scan {
	s.Positions = slices.Clone(s.Positions)
	s.Hits = slices.Clone(s.Hits)
	r := reader{scan: &s, pause: pause}
	p := s.next()
	for p != nil && !s.Ended() {
		log, err := logOf(p.Partition)
		if err == nil {
			err = r.advance(log, p)
		}
		if err != nil {
			p.Error = err.Error()
		}
		p = s.next()
		if pause() {
			break
		}
	}
	s.Complete = p == nil
	return s
}

// next returns the partition to open or to read, or nil if the scan is complete.
func (s *Scan) next() (newest *Position) {
	for i := range s.Positions {
		switch p := &s.Positions[i]; {
		case !p.HasMore() || p.Overflowed:
		case !p.Opened:
			return p
		case newest == nil || p.nextRank() > newest.nextRank():
			newest = p
		}
	}
	if newest != nil && len(s.Hits) == MaxHits && newest.nextRank() <= s.Hits[MaxHits-1].Rank {
		return nil
	}
	return newest
}

// add inserts a hit. If the page overflows, the next page reads its last hit again.
func (s *Scan) add(h Hit) {
	at := len(s.Hits)
	for at > 0 && s.Hits[at-1].Rank < h.Rank {
		at--
	}
	s.Hits = slices.Insert(s.Hits, at, h)
	if len(s.Hits) <= MaxHits {
		return
	}
	dropped := s.Hits[MaxHits]
	s.Hits = s.Hits[:MaxHits]
	for i := range s.Positions {
		if p := &s.Positions[i]; p.Partition == dropped.Partition {
			p.Before = max(p.Before, dropped.Offset+1)
			p.Overflowed = true
		}
	}
}

// Fail marks the partitions that are not read to their start.
func (s *Scan) Fail(reason string) {
	s.Positions = slices.Clone(s.Positions) // a step that has timed out may still read them
	for i := range s.Positions {
		if p := &s.Positions[i]; p.HasMore() {
			p.Error = reason
		}
	}
	s.Complete = true
}

// Merge makes one page of the scans of different partitions. Its positions are sorted by partition.
func Merge(scans []Scan) Scan {
	all := Scan{Complete: true}
	for _, s := range scans {
		all.Positions = append(all.Positions, s.Positions...)
		all.Bytes += s.Bytes
		all.Records += s.Records
		all.Complete = all.Complete && s.Complete
		for _, h := range s.Hits {
			all.add(h)
		}
	}
	slices.SortFunc(all.Positions, func(a, b Position) int { return int(a.Partition - b.Partition) })
	return all
}
