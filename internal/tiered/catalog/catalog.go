package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/uuid"
)

// PartitionID names a partition across topics of the same name.
type PartitionID struct {
	Topic     string
	TopicID   uuid.UUID
	Partition int32
}

func (p PartitionID) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

// Compare orders partitions by topic id and index.
func (p PartitionID) Compare(o PartitionID) int {
	return cmp.Or(p.TopicID.Compare(o.TopicID), cmp.Compare(p.Partition, o.Partition))
}

// State is the stage of a remote segment. It only grows, and only CopyFinished may be skipped.
type State int8

// The states, with the ids of Kafka's records.
const (
	CopyStarted State = iota
	CopyFinished
	DeleteStarted
	DeleteFinished
)

// Partition holds the remote segments of one partition.
type Partition struct {
	// Segments are ordered by base offset. They can overlap, because replicas roll at different
	// offsets.
	Segments []*Segment
	// DeletedTo is the highest Next of the finished segments whose deletion has started.
	DeletedTo int64
	// Abandoned are the uploads that were deleted unfinished. Their broker may have written objects
	// after that.
	Abandoned []Abandoned
	// Marked says that the topic was deleted.
	Marked bool
	// Version grows with each change of Segments.
	Version uint64
	// HighestNext is at or above the Next of every segment.
	HighestNext int64
}

// Abandoned is an upload that was deleted unfinished.
type Abandoned struct {
	*Segment
	DeletedMs int64
}

// Current returns a segment in its current state, or nil.
func (p *Partition) Current(s *Segment) *Segment {
	if i := p.position(s); i < len(p.Segments) && p.Segments[i].ID == s.ID {
		return p.Segments[i]
	}
	return nil
}

// indexOf finds the segment that an update names, or returns -1. It searches from both ends, because
// uploads finish at one and deletions begin at the other.
func (p *Partition) indexOf(id uuid.UUID) int {
	for low, high := 0, len(p.Segments)-1; low <= high; low, high = low+1, high-1 {
		if p.Segments[high].ID == id {
			return high
		}
		if p.Segments[low].ID == id {
			return low
		}
	}
	return -1
}

// With returns a partition that has only Segments: those of p, and some more.
func (p *Partition) With(more []*Segment) *Partition {
	all := slices.Concat(p.Segments, more)
	slices.SortFunc(all, compareSegments)
	return &Partition{Segments: all}
}

func compareSegments(a, b *Segment) int {
	return cmp.Or(cmp.Compare(a.Base, b.Base), a.ID.Compare(b.ID))
}

// position looks at the end first, where nearly all uploads go.
func (p *Partition) position(s *Segment) int {
	switch n := len(p.Segments); {
	case n == 0 || p.Segments[n-1].Base < s.Base:
		return n
	case p.Segments[n-1] == s:
		return n - 1
	}
	i, _ := slices.BinarySearchFunc(p.Segments, s, compareSegments)
	return i
}

func (p *Partition) add(s *Segment) {
	if p.Current(s) == nil {
		if len(p.Segments) > 0 {
			s.PartitionID = p.Segments[0].PartitionID // so that all share one copy
		}
		p.Version++
		p.HighestNext = max(p.HighestNext, s.Next)
		p.Segments = slices.Insert(p.Segments, p.position(s), s)
	}
}

// remove shifts the shorter side, so that retention, which removes from the front, takes constant time.
func (p *Partition) remove(i int) {
	if i >= len(p.Segments)/2 {
		p.Segments = slices.Delete(p.Segments, i, i+1)
		return
	}
	copy(p.Segments[1:], p.Segments[:i])
	p.Segments[0] = nil
	p.Segments = p.Segments[1:]
}

// update ignores an invalid transition, as Kafka does: two brokers may race.
func (p *Partition) update(id uuid.UUID, state State, custom []byte, atMs int64) {
	i := p.indexOf(id)
	if i < 0 {
		return
	}
	old := p.Segments[i]
	if state <= old.State || state == DeleteFinished && old.State != DeleteStarted {
		return
	}
	p.Version++
	switch {
	case state == DeleteFinished:
		p.remove(i)
		return
	case state == DeleteStarted && old.State == CopyStarted:
		p.Abandoned = append(p.Abandoned, Abandoned{old, atMs})
	case state == DeleteStarted:
		p.DeletedTo = max(p.DeletedTo, old.Next)
	}
	s := *old
	s.State = state
	s.setCustom(custom)
	p.Segments[i] = &s
}

// Catalog is the state that the records of one metadata partition add up to.
type Catalog map[PartitionID]*Partition

// Partition returns the entry of a partition, and creates an empty one if needed.
func (c Catalog) Partition(id PartitionID) *Partition {
	p := c[id]
	if p == nil {
		p = new(Partition)
		c[id] = p
	}
	return p
}
