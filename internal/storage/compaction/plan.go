package compaction

import "math"

// Segment describes a segment for the planning of a pass.
type Segment struct {
	Base int64
	Size int64 // bytes
	// Offsets and Times are the sizes of its index entries in bytes.
	Offsets, Times int64
	// Largest is its largest timestamp in ms, or its modification time if it has none. First is the
	// largest timestamp of its first batch. Only the compaction lags need them.
	Largest, First int64
}

// Log describes a log for the planning of a pass.
type Log struct {
	Segments     []Segment // in offset order, including the active one
	Start        int64
	End          int64
	Stable       int64 // the last stable offset, at most the high watermark
	Checkpointed int64 // the cleaned offset from the checkpoint, or -1
	MinLag       int64 // ms, min.compaction.lag.ms
	MaxLag       int64 // ms, max.compaction.lag.ms
}

// Dirt is Kafka's OffsetsToClean, with the sizes of the clean and the dirty section.
type Dirt struct {
	// FirstDirty is the first offset that has not been compacted. FirstUncleanable is the first
	// that must not be compacted yet, and is always a segment's base offset.
	FirstDirty, FirstUncleanable int64
	// BelowStart and AboveEnd report a checkpoint outside the log. FirstDirty is then the log start
	// offset.
	BelowStart, AboveEnd       bool
	CleanBytes, CleanableBytes int64
	// Delay is how many ms the oldest dirty segment is past max.compaction.lag.ms, or 0.
	Delay int64
}

// Ratio returns the dirty ratio, which is NaN for an empty log.
func (d Dirt) Ratio() float64 {
	return float64(d.CleanableBytes) / float64(d.CleanBytes+d.CleanableBytes)
}

// Assess measures how dirty a log is at the time now, in ms.
func Assess(l Log, now int64) Dirt {
	d := Dirt{FirstDirty: l.Checkpointed}
	switch {
	case l.Checkpointed < 0:
		d.FirstDirty = l.Start
	case l.Checkpointed < l.Start:
		d.FirstDirty, d.BelowStart = l.Start, true
	case l.Checkpointed > l.End:
		d.FirstDirty, d.AboveEnd = l.Start, true
	}
	active := len(l.Segments) - 1
	var dirty []Segment // without the active segment
	if d.FirstDirty < l.Segments[active].Base {
		dirty = l.Segments[floor(l.Segments, d.FirstDirty):active]
	}
	bound := min(l.Stable, l.Segments[active].Base)
	if l.MinLag > 0 {
		for _, s := range dirty {
			if s.Largest > now-l.MinLag {
				bound = min(bound, s.Base)
				break
			}
		}
	}
	bound = max(d.FirstDirty, bound)
	uncleanable := floor(l.Segments, bound)
	d.FirstUncleanable = l.Segments[uncleanable].Base
	for _, s := range l.Segments {
		if s.Base < d.FirstDirty {
			d.CleanBytes += s.Size
		}
	}
	for _, s := range l.Segments[floor(l.Segments, min(d.FirstDirty, d.FirstUncleanable)):uncleanable] {
		d.CleanableBytes += s.Size
	}
	d.Delay = delay(dirty, now, max(l.MaxLag, 0))
	return d
}

// delay returns by how much the oldest first batch of the segments exceeds maxLag.
func delay(dirty []Segment, now, maxLag int64) int64 {
	earliest := int64(math.MaxInt64)
	for _, s := range dirty {
		if s.First > 0 {
			earliest = min(earliest, s.First)
		}
	}
	if until := now - maxLag; earliest < until {
		return until - earliest
	}
	return 0
}

// floor returns the index of the segment that holds offset, or 0 if offset is below all.
func floor(segments []Segment, offset int64) int {
	i := 0
	for i+1 < len(segments) && segments[i+1].Base <= offset {
		i++
	}
	return i
}

// Group splits the segments into runs that each fit one segment and its indexes, and returns the
// runs' lengths. next is the offset after the last segment.
func Group(segments []Segment, maxSize, maxIndex, next int64) []int {
	var groups []int
	for i := 0; i < len(segments); {
		first := i
		size, offsets, times := segments[i].Size, segments[i].Offsets, segments[i].Times
		for i++; i < len(segments); i++ {
			s := segments[i]
			size, offsets, times = size+s.Size, offsets+s.Offsets, times+s.Times
			if size > maxSize || offsets > maxIndex || times > maxIndex {
				break
			}
			last := next - 1
			if i+1 < len(segments) {
				last = segments[i+1].Base - 1
			}
			if s.Size > 0 && last-segments[first].Base > math.MaxInt32 {
				break // an offset relative to the first would not fit into an index entry
			}
		}
		groups = append(groups, i-first)
	}
	return groups
}
