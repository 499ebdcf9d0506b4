package pacing

import (
	"slices"
	"sync/atomic"
	"time"
)

// SmallBytes separates small from large writes, and quiet from busy partitions.
const SmallBytes = 64 << 10

// Followers is a set of brokers. Ids that differ by a multiple of 64 count as one.
type Followers uint64

// With returns the set with one more broker.
func (f Followers) With(id int32) Followers { return f | 1<<(uint32(id)%64) }

// Partition counts the admitted writes of one partition that are not complete.
type Partition struct {
	bytes      atomic.Int64
	progressAt atomic.Int64 // when bytes last fell, or rose from 0
	took       atomic.Int64 // from the admission of the latest complete part
	followers  atomic.Uint64
	waiting    int // the writes that wait in a lane; guarded by Pacer.mu
}

// SetFollowers sets the brokers that a write to the partition waits for. There are none if the write would fail.
func (p *Partition) SetFollowers(f Followers) { p.followers.Store(uint64(f)) }

// LatestWriteTime returns how long the partition's latest write has taken from its admission.
func (p *Partition) LatestWriteTime() time.Duration { return time.Duration(p.took.Load()) }

// Write is one Produce request. The zero value is empty.
type Write struct {
	parts     []part
	bytes     int64
	followers Followers
	// findsNoBacklog is set if its partitions had few uncommitted bytes of any kind when it arrived.
	findsNoBacklog bool

	isAdmitted   bool
	admittedAt   time.Duration
	skippedBytes int64
	lane         *lane // nil if it has bypassed the lanes
	// Its neighbors among the writes that count against the lane's window, if isCounted is set.
	older, newer *Write
	isCounted    bool

	turn     int64
	deadline time.Duration
	resume   func(admitted bool)
}

type part struct {
	partition  *Partition // nil if the part does not count
	bytes      int64
	isComplete bool
	// If the part has timed out, it is committed once the high watermark of log reaches endOffset.
	log       Log
	endOffset int64
}

// Log is the log of a partition. Its method is called under the Pacer's lock, and must take no lock.
type Log interface{ HighWatermark() int64 }

// TimeOutPart notes that the i-th part of a write was appended to log up to endOffset, and has timed out. It
// counts against the window beyond Finish, until it is committed.
func (w *Write) TimeOutPart(i int, log Log, endOffset int64) {
	if w.isAdmitted {
		w.parts[i].log, w.parts[i].endOffset = log, endOffset
	}
}

// SkipPart notes that the i-th part of a write has added nothing to its log, and thus says nothing of the followers' speed.
func (w *Write) SkipPart(i int) {
	if w.isAdmitted {
		w.skippedBytes += w.parts[i].bytes
	}
}

// Add adds the next part. One without followers never waits for them, and its partition may be nil.
func (w *Write) Add(p *Partition, bytes int) {
	w.parts = append(w.parts, part{partition: p, bytes: int64(bytes)})
	w.tally(&w.parts[len(w.parts)-1])
}

// tally adds a part to the write's bytes and followers. A part without followers counts no longer.
func (w *Write) tally(p *part) {
	var followers Followers
	if p.partition != nil {
		followers = Followers(p.partition.followers.Load())
	}
	if followers == 0 {
		*p = part{}
	}
	w.bytes += p.bytes
	w.followers |= followers
}

// NoteNoBacklog says that each partition of the write has less than SmallBytes uncommitted, with the writes of acks=1.
func (w *Write) NoteNoBacklog() { w.findsNoBacklog = true }

// changesLane reports whether the partitions of a waiting write have other followers by now.
func (w *Write) changesLane() bool {
	var all Followers
	for i := range w.parts {
		if p := w.parts[i].partition; p != nil {
			followers := Followers(p.followers.Load())
			if all |= followers; followers == 0 {
				return true
			}
		}
	}
	return all != w.followers
}

// tallyParts brings a write that is in no lane up to date with its partitions.
func (w *Write) tallyParts() {
	w.bytes, w.followers = 0, 0
	for i := range w.parts {
		w.tally(&w.parts[i])
	}
}

// countWaiting adds n to the waiting writes of each partition, and returns the largest sum.
func (w *Write) countWaiting(n int) (most int) {
	for i := range w.parts {
		if p := w.parts[i].partition; p != nil {
			p.waiting += n
			most = max(most, p.waiting)
		}
	}
	return most
}

// isQuiet reports whether the partitions of a write have few admitted bytes that are not complete.
func (w *Write) isQuiet() bool {
	return !slices.ContainsFunc(w.parts, func(p part) bool { return p.partition != nil && p.partition.bytes.Load() >= SmallBytes })
}

// isStuck reports whether a write is for a busy partition that has committed nothing for two horizons. More
// writes to it would take the window from the partitions that work.
func (w *Write) isStuck(now, horizon time.Duration) bool {
	for i := range w.parts {
		if p := w.parts[i].partition; p != nil && p.bytes.Load() >= SmallBytes && now-time.Duration(p.progressAt.Load()) > 2*horizon {
			return true
		}
	}
	return false
}

// admit charges a write to its partitions, and to its lane unless that is nil.
func (w *Write) admit(now time.Duration, l *lane) {
	w.isAdmitted, w.admittedAt, w.lane = true, now, l
	if l != nil {
		l.count(w)
	}
	for _, part := range w.parts {
		if part.partition != nil && part.partition.bytes.Add(part.bytes) == part.bytes {
			part.partition.progressAt.Store(int64(now))
		}
	}
}
