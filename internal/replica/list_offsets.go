package replica

import (
	"github.com/ottla-io/ottla/internal/kerr"
)

// The special timestamps of ListOffsets, each of which stands for a position in the log.
const (
	LatestTimestamp                int64 = -1
	EarliestTimestamp              int64 = -2
	MaxTimestamp                   int64 = -3 // KIP-734
	EarliestLocalTimestamp         int64 = -4 // KIP-405
	LatestTieredTimestamp          int64 = -5 // KIP-1005
	EarliestPendingUploadTimestamp int64 = -6 // KIP-1023
)

// OffsetQuery asks for an offset by time or position.
type OffsetQuery struct {
	Timestamp          int64
	CurrentLeaderEpoch int32 // -1 if the request has none
	// Client is set for a consumer's query, which must not see offsets above the high watermark or,
	// with ReadCommitted, above the last stable offset.
	Client        bool
	ReadCommitted bool
	AnyReplica    bool // a follower may answer as well as the leader; debugging tools ask for this
	// OnRemoteResult, if set, receives the result of a query for which FindOffset has returned
	// ErrRemotePending, because it has to search tiered storage. It is called on another goroutine.
	OnRemoteResult func(TimestampOffset, error)
}

// noOffset is the result if no record matches.
var noOffset = TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}

// FindOffset runs an OffsetQuery, and returns offset -1 if no record matches.
//
// It fails if the query's leader epoch is not the current one. It also fails, with
// OFFSET_NOT_AVAILABLE, while a new leader's high watermark is below the start offset of its epoch.
// The previous leader may have reported a higher offset, and the offsets that a client sees must
// never decrease (KIP-207). A search by time gets that error too while too many reads wait for the disk.
func (p *Partition) FindOffset(q OffsetQuery) (TimestampOffset, error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(q.CurrentLeaderEpoch, !q.AnyReplica)
	if err != nil {
		return noOffset, err
	}
	if searchesFiles := q.Timestamp >= 0 || q.Timestamp == MaxTimestamp; searchesFiles && !log.AdmitsSearch() {
		return noOffset, kerr.OffsetNotAvailable
	}
	visibleEnd := log.EndOffset()
	if q.Client {
		visibleEnd = log.HighWatermark()
		if q.ReadCommitted {
			visibleEnd = log.LastStableOffset()
		}
	}
	var errNotAvailable error
	if q.Client && p.isLeader() && p.leader.EpochStart() > log.HighWatermark() {
		errNotAvailable = kerr.OffsetNotAvailable
	}
	var found TimestampOffset
	var ok bool
	switch q.Timestamp {
	case LatestTimestamp:
		return TimestampOffset{Timestamp: -1, Offset: visibleEnd, LeaderEpoch: p.state.LeaderEpoch}, errNotAvailable
	case EarliestTimestamp, EarliestLocalTimestamp:
		start := log.StartOffset()
		if q.Timestamp == EarliestLocalTimestamp {
			start = log.LocalStartOffset()
		}
		return TimestampOffset{Timestamp: -1, Offset: start, LeaderEpoch: log.EpochAt(start)}, nil
	case LatestTieredTimestamp, EarliestPendingUploadTimestamp:
		return p.tieredPosition(log, q.Timestamp), nil
	case MaxTimestamp:
		found, ok, err = log.MaxTimestamp()
	default:
		found, ok, err = log.OffsetForTimestamp(q.Timestamp)
	}
	switch {
	case err != nil:
		return noOffset, diskError(err)
	case q.Timestamp >= 0 && log.IsRemote(log.StartOffset()):
		if !ok {
			found = noOffset
		}
		return p.findRemoteOffset(log, q, found, visibleEnd, errNotAvailable)
	case ok && found.Offset < visibleEnd:
		return found, nil
	}
	return noOffset, errNotAvailable
}

// EndOfEpoch returns the largest epoch in the leader's log that is not above epoch, and the offset
// at which it ends. Both are -1 if there is no such epoch (KIP-101, KIP-320).
func (p *Partition) EndOfEpoch(currentLeaderEpoch, epoch int32) (foundEpoch int32, endOffset int64, err error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(currentLeaderEpoch, leaderOnly)
	if err != nil {
		return -1, -1, err
	}
	foundEpoch, endOffset = log.EndOffsetForEpoch(epoch)
	return foundEpoch, endOffset, nil
}

// Producers describes the partition's idempotent producers. It works on followers too.
func (p *Partition) Producers() ([]Producer, error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(noLeaderEpoch, anyReplica)
	if err != nil {
		return nil, err
	}
	return log.Producers(), nil
}
