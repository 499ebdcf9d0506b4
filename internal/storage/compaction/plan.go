package compaction

import "math"

// Segment describes a segment for the planning of a pass.
type Segment struct {
	Base int64
	Size int64 // bytes
	// Offsets and Times are the sizes, in bytes, of its offset index and its time index.
	Offsets, Times int64
	// Largest is its largest timestamp in ms, or its modification time if its records have no
	// timestamps. First is the largest timestamp of its first batch. The two are needed only for
	// min.compaction.lag.ms and max.compaction.lag.ms.
	Largest, First int64
	// Appended is when it got its first record, by the broker's clock. It is 0 without records or max.compaction.lag.ms.
	Appended int64
}

// Log describes a log for the planning of a pass.
type Log struct {
	Segments []Segment // in offset order, including the active one
	Start    int64     // the log start offset
	End      int64     // the log end offset
	Stable   int64     // the last stable offset, at most the high watermark
	Cleaned  int64     // the offset below which the log is already compacted, or -1
	MinLag   int64     // ms, min.compaction.lag.ms
	MaxLag   int64     // ms, max.compaction.lag.ms
	Expiry   Expiry
}

// Expiry says when a pass can remove a tombstone from the compacted part of a log. The zero value means at once.
type Expiry struct {
	NextMs int64 // the earliest delete horizon that lies ahead, or math.MaxInt64
	IsHeld bool  // a tombstone has expired, and stays for a replica that is behind
}

// HasExpiredTombstone reports whether a pass would remove a tombstone, although the log may have no dirty records.
// The tombstones from the offset holdFrom on must stay. Those that were held wait until all of them can go.
func (l Log) HasExpiredTombstone(d Dirt, now, holdFrom int64) bool {
	// A pass must cover the whole compacted part, and know whether the last batch of that is the log's last one.
	canPass := d.CleanBytes > 0 && d.FirstDirty <= d.FirstUncleanable && d.FirstUncleanable <= l.Stable
	isReleased := l.Expiry.IsHeld && holdFrom >= d.FirstUncleanable
	return canPass && (l.Expiry.NextMs <= now || isReleased)
}

// Dirt says which part of a log needs compaction (Kafka's OffsetsToClean). A log consists of a
// clean section that is already compacted, a dirty section that can be compacted now, and an
// uncleanable section at its end.
type Dirt struct {
	// FirstDirty is the first offset that has not been compacted. FirstUncleanable is the first
	// that must not be compacted yet, and is always a segment's base offset.
	FirstDirty, FirstUncleanable int64
	CleanBytes, CleanableBytes   int64 // the sizes of the clean and of the dirty section
	// Delay is how many ms the oldest dirty segment, or the active one, is past max.compaction.lag.ms, or 0.
	Delay int64
}

// Ratio returns the dirty ratio, which is NaN for an empty log.
func (d Dirt) Ratio() float64 {
	return float64(d.CleanableBytes) / float64(d.CleanBytes+d.CleanableBytes)
}

// Assess measures how dirty a log is at the time now, in ms.
func Assess(l Log, now int64) Dirt {
	d := Dirt{FirstDirty: max(l.Cleaned, l.Start)}
	active := len(l.Segments) - 1
	var dirty []Segment // without the active segment
	if d.FirstDirty < l.Segments[active].Base {
		dirty = l.Segments[segmentIndexOf(l.Segments, d.FirstDirty):active]
	}
	cleanableEnd := min(l.Stable, l.Segments[active].Base)
	if l.MinLag > 0 {
		for _, s := range dirty {
			if s.Largest > now-l.MinLag {
				cleanableEnd = min(cleanableEnd, s.Base)
				break
			}
		}
	}
	cleanableEnd = max(d.FirstDirty, cleanableEnd)
	uncleanable := segmentIndexOf(l.Segments, cleanableEnd)
	d.FirstUncleanable = l.Segments[uncleanable].Base
	for _, s := range l.Segments {
		if s.Base < d.FirstDirty {
			d.CleanBytes += s.Size
		}
	}
	for _, s := range l.Segments[segmentIndexOf(l.Segments, min(d.FirstDirty, d.FirstUncleanable)):uncleanable] {
		d.CleanableBytes += s.Size
	}
	unrolled := []Segment{{Appended: l.Segments[active].Appended}} // no timestamp makes it roll without a write
	d.Delay = max(delayBeyondMaxLag(dirty, now, max(l.MaxLag, 0)), delayBeyondMaxLag(unrolled, now, max(l.MaxLag, 0)))
	return d
}

// AssessCompacted is Assess for a pass that only removes expired tombstones, and so ends with the last segment that has
// compacted records. If it took newer ones, their tombstones would get a delete horizon, and make the next such pass due.
func AssessCompacted(l Log, now int64) Dirt {
	for _, s := range l.Segments {
		if s.Base >= max(l.Cleaned, l.Start) {
			l.Stable = min(l.Stable, s.Base)
			break
		}
	}
	return Assess(l, now)
}

// delayBeyondMaxLag returns by how many ms the age of the oldest first batch among the segments
// exceeds maxLag, or 0. A batch is as old as its timestamp or its append, whichever is earlier.
func delayBeyondMaxLag(dirty []Segment, now, maxLag int64) int64 {
	earliest := int64(math.MaxInt64)
	for _, s := range dirty {
		if s.First > 0 {
			earliest = min(earliest, s.First)
		}
		if s.Appended > 0 {
			earliest = min(earliest, s.Appended)
		}
	}
	if deadline := now - maxLag; earliest < deadline {
		return deadline - earliest
	}
	return 0
}

// segmentIndexOf returns the index of the segment that holds offset, or 0 if offset is below the
// first segment.
func segmentIndexOf(segments []Segment, offset int64) int {
	i := 0
	for i+1 < len(segments) && segments[i+1].Base <= offset {
		i++
	}
	return i
}

// Group splits the segments into consecutive groups, each of which is compacted into one new
// segment, and returns the number of segments in each group. A group's records must fit into
// maxSize bytes, and each of its indexes into maxIndex bytes. next is the offset after the last
// segment.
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
				break // an index entry stores offsets relative to the base offset, in 32 bits
			}
		}
		groups = append(groups, i-first)
	}
	return groups
}
