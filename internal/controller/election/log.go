package election

import "cmp"

// noEpoch stands for the leader epoch of a record that is deleted or has none.
const noEpoch int32 = -1

// Epoch is a leader epoch of a log, and the offset at which it starts.
type Epoch struct {
	Epoch int32
	Start int64
}

// Log describes a replica's log, as its broker has reported it.
type Log struct {
	// Epochs lists the last leader epochs, from that of the record below the high watermark. The last
	// one starts at EndOffset if the replica led without appending, or if all records are deleted.
	Epochs []Epoch
	// After a crash, HighWatermark is that of the last checkpoint, and so may be too low.
	StartOffset, EndOffset, HighWatermark int64
	// Replaced is set if the replica has lost its log directory, and has started again elsewhere.
	Replaced bool
	// IsStartConfirmed is set if a deletion has moved StartOffset there. It is not set if the log
	// merely begins there, as it would after the loss of its first segments.
	IsStartConfirmed bool
	// WasInSyncWhileEmpty is set if the log has been in the ISR without any record or epoch.
	WasInSyncWhileEmpty bool
}

// isStandIn reports whether the last leader's log may be another than the one that it led with. A
// leader stores its epoch even if it appends nothing. So a log without any epoch or record was
// created after its broker led, however often that broker has restarted since. The exception is an empty
// follower that was elected while it was already down.
func (l *Log) isStandIn() bool {
	isBlank := l.EndOffset == 0 && len(l.Epochs) == 0
	return l.Replaced || (isBlank && !l.WasInSyncWhileEmpty)
}

// latestEpoch returns the last epoch, which may have no records.
func (l *Log) latestEpoch() int32 { return l.epochBefore(l.EndOffset + 1) }

// epochBefore returns the epoch of the record that precedes offset.
func (l *Log) epochBefore(offset int64) int32 {
	epoch := noEpoch
	for _, e := range l.Epochs {
		if e.Start < offset {
			epoch = e.Epoch
		}
	}
	return epoch
}

// holds reports whether l agrees with the other log below end. Two logs that have a record of the same
// epoch at one offset agree up to it (KIP-101). What l knows to be committed counts as agreeing.
func (l *Log) holds(other *Log, end int64) bool {
	epoch, own := other.epochBefore(end), l.epochBefore(end)
	return l.EndOffset >= end && (l.HighWatermark >= end || epoch == noEpoch || own == noEpoch || own == epoch)
}

// outdates reports whether l has committed records of a later epoch than the other log has seen. If
// the two disagree, the other log is then an old copy, as after a restore of its disk.
func (l *Log) outdates(other *Log) bool { return l.epochBefore(l.HighWatermark) > other.latestEpoch() }

// continues reports whether the last leader's log may be what a crash has left of l.
func (l *Log) continues(lastLeader *Log) bool {
	return l.latestEpoch() >= lastLeader.latestEpoch() && l.holds(lastLeader, lastLeader.EndOffset)
}

// lacksCommitted reports whether l lacks a record below the other log's high watermark. The other
// log does not count if l has committed records of a later epoch, as after an unclean election.
func (l *Log) lacksCommitted(other *Log) bool {
	return !l.holds(other, other.HighWatermark) && !l.outdates(other)
}

// compare orders logs by the epoch of their last record, then by end offset. If either has no such
// epoch, only the offsets count.
func (l *Log) compare(other *Log) int {
	if a, b := l.epochBefore(l.EndOffset), other.epochBefore(other.EndOffset); a != noEpoch && b != noEpoch && a != b {
		return cmp.Compare(a, b)
	}
	return cmp.Compare(l.EndOffset, other.EndOffset)
}
