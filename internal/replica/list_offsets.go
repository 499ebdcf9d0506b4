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
	Client             bool  // hide offsets above the high watermark or, with ReadCommitted, the last stable offset
	ReadCommitted      bool
	AnyReplica         bool // a follower may respond too, for debugging
	// OnRemoteResult, if set, receives the result after ErrRemotePending, on another goroutine.
	OnRemoteResult func(TimestampOffset, error)
}

// noOffset is the result if no record matches.
var noOffset = TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}

// FindOffset runs an OffsetQuery, and returns offset -1 if no record matches. Besides the leader
// epoch errors, it fails with OFFSET_NOT_AVAILABLE while a new leader's high watermark is below the
// start of its epoch: the offsets that a client sees must never go back (KIP-207).
func (p *Partition) FindOffset(q OffsetQuery) (TimestampOffset, error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(q.CurrentLeaderEpoch, !q.AnyReplica)
	if err != nil {
		return noOffset, err
	}
	end := log.EndOffset()
	if q.Client {
		end = log.HighWatermark()
		if q.ReadCommitted {
			end = log.LastStableOffset()
		}
	}
	var notAvailable error
	if q.Client && p.isLeader && p.epochStartOffset > log.HighWatermark() {
		notAvailable = kerr.OffsetNotAvailable
	}
	var found TimestampOffset
	var ok bool
	switch q.Timestamp {
	case LatestTimestamp:
		return TimestampOffset{Timestamp: -1, Offset: end, LeaderEpoch: p.state.LeaderEpoch}, notAvailable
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
		return p.findRemoteOffset(log, q, found, end, notAvailable)
	case ok && found.Offset < end:
		return found, nil
	}
	return noOffset, notAvailable
}

// EndOfEpoch returns the leader's largest epoch up to epoch, and its end offset. Both are -1 if
// there is none (KIP-101, KIP-320).
func (p *Partition) EndOfEpoch(currentLeaderEpoch, epoch int32) (int32, int64, error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(currentLeaderEpoch, true)
	if err != nil {
		return -1, -1, err
	}
	e, end := log.EndOffsetForEpoch(epoch)
	return e, end, nil
}

// Producers describes the partition's idempotent producers. It works on followers too.
func (p *Partition) Producers() ([]Producer, error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(-1, false)
	if err != nil {
		return nil, err
	}
	return log.Producers(), nil
}
