package election

import (
	"cmp"
	"fmt"
	"slices"
)

// This file models one partition with three replicas. The model allows more than a cluster does: the
// leader may commit whatever it has, as with an ISR of one, and any replica that has all committed
// records may be elected. It therefore covers every ISR, ELR and min.insync.replicas.

const maxOffsets, maxEpochs = 4, 7

// records holds the leader epoch of each offset, which with the offset identifies a record. Epochs
// begin at 1, and 0 follows the last record. Deleted records stay, so that the checks can name them.
type records [maxOffsets]int8

func (r records) end() int8 {
	if i := slices.Index(r[:], 0); i >= 0 {
		return int8(i)
	}
	return maxOffsets
}

// common returns the length of the common prefix.
func (r records) common(other records) (n int8) {
	for n < maxOffsets && r[n] != 0 && r[n] == other[n] {
		n++
	}
	return n
}

func (r records) prefix(n int8) records {
	clear(r[n:])
	return r
}

type modelReplica struct {
	records              records
	start, highWatermark int8
	// emptyEpoch is the entry of the leader epoch cache that starts at the log end offset, or 0.
	emptyEpoch int8
}

// report returns what the replica's broker sends to the controller.
func (r *modelReplica) report() *Log {
	l := &Log{StartOffset: int64(r.start), EndOffset: int64(r.records.end()), HighWatermark: int64(r.highWatermark)}
	for o := r.start; o < r.records.end(); o++ {
		if o == r.start || r.records[o] != r.records[o-1] {
			if o < r.highWatermark {
				l.Epochs = l.Epochs[:0]
			}
			l.Epochs = append(l.Epochs, Epoch{int32(r.records[o]), int64(o)})
		}
	}
	if r.emptyEpoch != 0 {
		l.Epochs = append(l.Epochs, Epoch{int32(r.emptyEpoch), l.EndOffset})
	}
	return l
}

func (r *modelReplica) advanceStart(offset int8) {
	if r.start = offset; offset == r.records.end() && r.emptyEpoch == 0 {
		r.emptyEpoch = r.records[offset-1]
	}
}

// partitionState is one state of the model. Replica 0 is the leader, or was the last one.
type partitionState struct {
	replicas  [3]modelReplica
	committed records
	epoch     int8
	hasLeader bool
	// inherited is set if the last committed record is of an earlier epoch than the leader that has
	// committed it.
	inherited bool
	// leaderIntact is set while the last leader has lost neither records nor its leader epoch.
	leaderIntact bool
	// unclean is set once an election has lost committed records. From then on, only records of
	// the committing leader's own epoch count as committed.
	unclean bool
}

func (s *partitionState) isComplete(i int) bool {
	return s.replicas[i].records.common(s.committed) == s.committed.end()
}

// losesRecords reports whether replica i lacks a committed record that no replica has deleted.
func (s *partitionState) losesRecords(i int) bool {
	deleted := max(s.replicas[0].start, s.replicas[1].start, s.replicas[2].start)
	return !s.isComplete(i) && s.committed.end() > deleted
}

// elect makes replica i the leader, and thereby replica 0.
func (s *partitionState) elect(i int) {
	if !s.isComplete(i) {
		s.unclean, s.committed, s.inherited = true, records{}, false
	}
	s.replicas[0], s.replicas[i] = s.replicas[i], s.replicas[0]
	s.epoch++
	s.replicas[0].emptyEpoch, s.hasLeader, s.leaderIntact = s.epoch, true, true
}

// fetch takes a follower one step toward the leader's log.
func (s *partitionState) fetch(i int) {
	f, leader := &s.replicas[i], &s.replicas[0]
	end, common := f.records.end(), f.records.common(leader.records)
	switch {
	case common < leader.start: // OFFSET_OUT_OF_RANGE
		*f = modelReplica{records: leader.records.prefix(leader.start), start: leader.start, highWatermark: leader.start}
	case common < end: // a diverging epoch
		*f = modelReplica{records: f.records.prefix(common), start: min(f.start, common), highWatermark: min(f.highWatermark, common)}
	default:
		if f.records = leader.records.prefix(min(end+1, leader.records.end())); f.start < f.records.end() {
			f.emptyEpoch = 0
		}
		f.highWatermark = max(f.highWatermark, min(leader.highWatermark, f.records.end()))
		if start := min(leader.start, f.highWatermark); start > f.start {
			f.advanceStart(start)
		}
	}
}

type bound struct{ offsets, epochs int8 }

// step is one transition. Its replica is an index into the state before it.
type step struct {
	what    string
	replica int
}

// successors calls visit for each state that can follow s.
func (s partitionState) successors(b bound, visit func(step, partitionState)) {
	try := func(possible bool, what string, i int, change func(*partitionState, *modelReplica)) {
		if possible {
			next := s
			change(&next, &next.replicas[i])
			next.normalize()
			visit(step{what, i}, next)
		}
	}
	for i, r := range s.replicas {
		end, leads := r.records.end(), s.hasLeader && i == 0
		try(leads && end < b.offsets, "appends", i, func(s *partitionState, r *modelReplica) {
			r.records[end], r.emptyEpoch = s.epoch, 0
		})
		try(leads && r.highWatermark < end, "commits", i, func(s *partitionState, r *modelReplica) {
			inherited := r.records[r.highWatermark] != s.epoch
			if r.highWatermark++; r.highWatermark > s.committed.end() && (!s.unclean || !inherited) {
				s.committed, s.inherited = r.records.prefix(r.highWatermark), inherited
			}
		})
		try(leads, "stops leading", i, func(s *partitionState, _ *modelReplica) { s.hasLeader = false })
		try(s.hasLeader && !leads, "fetches", i, func(s *partitionState, _ *modelReplica) { s.fetch(i) })
		// DeleteRecords on the leader, or retention on any replica.
		try(r.start < r.highWatermark, "deletes a record", i, func(_ *partitionState, r *modelReplica) { r.advanceStart(r.start + 1) })
		try(!s.hasLeader && s.epoch < b.epochs, "is elected", i, func(s *partitionState, _ *modelReplica) { s.elect(i) })

		// A crash is any sequence of the following losses.
		try(!leads && r.highWatermark > r.start, "has a stale high watermark", i, func(_ *partitionState, r *modelReplica) { r.highWatermark-- })
		try(!leads && r.emptyEpoch != 0, "loses its last epoch", i, func(s *partitionState, r *modelReplica) {
			r.emptyEpoch, s.leaderIntact = 0, s.leaderIntact && i != 0
		})
		try(!leads && end > r.start, "loses a record", i, func(s *partitionState, r *modelReplica) {
			if r.emptyEpoch = 0; end-1 == r.start || r.records[end-1] != r.records[end-2] {
				r.emptyEpoch = r.records[end-1]
			}
			r.records[end-1], r.highWatermark, s.leaderIntact = 0, min(r.highWatermark, end-1), s.leaderIntact && i != 0
		})
		try(!leads && r.start > 0, "loses its disk", i, func(s *partitionState, r *modelReplica) {
			*r, s.leaderIntact = modelReplica{}, s.leaderIntact && i != 0
		})
	}
}

// normalize orders the two followers, which are interchangeable.
func (s *partitionState) normalize() {
	a, b := &s.replicas[1], &s.replicas[2]
	if cmp.Or(slices.Compare(a.records[:], b.records[:]), cmp.Compare(a.start, b.start),
		cmp.Compare(a.highWatermark, b.highWatermark), cmp.Compare(a.emptyEpoch, b.emptyEpoch)) < 0 {
		*a, *b = *b, *a
	}
}

func (s partitionState) String() string {
	text := fmt.Sprintf("epoch %d, committed %v", s.epoch, s.committed[:s.committed.end()])
	for _, r := range s.replicas {
		text += fmt.Sprintf(" | %v start %d, high watermark %d, empty epoch %d", r.records[:r.records.end()], r.start, r.highWatermark, r.emptyEpoch)
	}
	return text
}
