package replica

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
)

// ErrNotFollowing means that the replica's role or leader epoch has changed since the fetcher was
// given the partition. The Manager will shortly tell the fetcher about the change.
var ErrNotFollowing = errors.New("the partition does not follow in this leader epoch")

// Position is where a follower continues to fetch.
type Position struct {
	Offset   int64 // the log end offset
	Epoch    int32 // the leader epoch of the last record, or -1
	LogStart int64
}

// asFollower runs fn on the log if this broker follows in the given leader epoch, and returns
// ErrNotFollowing otherwise. Only one fetcher at a time calls it for a partition.
func (p *Partition) asFollower(leaderEpoch int32, fn func(log Log) error) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.deleted || p.isLeader || p.log == nil || p.state.LeaderEpoch != leaderEpoch {
		return ErrNotFollowing
	}
	highWatermark := p.log.HighWatermark()
	err := fn(p.log)
	if p.log.HighWatermark() != highWatermark { // fn raised it, or lowered it by a truncation
		p.m.scheduleCheckpoint()
	}
	return err
}

// FetchPosition returns where the follower's log ends, which is where it continues to fetch.
//
// If the log has no leader epochs, the leader cannot detect a divergence, so the first call in each
// leader epoch truncates the log to its high watermark. Later calls must not truncate: fetched
// messages of format 0 or 1 carry no epoch either, and would be discarded again and again.
func (p *Partition) FetchPosition(leaderEpoch int32) (pos Position, err error) {
	p.finishRecopy()
	err = p.asFollower(leaderEpoch, func(log Log) error {
		firstInEpoch := p.positionedEpoch.Swap(leaderEpoch+1) != leaderEpoch+1
		if firstInEpoch {
			log.DropEmptyEpoch()
		}
		if firstInEpoch && log.LatestEpoch() < 0 && log.EndOffset() > log.HighWatermark() {
			if err := p.truncate(log, log.HighWatermark(), "uncommitted records have no leader epoch"); err != nil {
				return err
			}
		}
		pos = Position{log.EndOffset(), log.LatestEpoch(), log.StartOffset()}
		return nil
	})
	return pos, err
}

// AppendAsFollower appends the leader's response to a fetch at offset. It then adopts the leader's
// high watermark and log start offset, as far as the local log reaches. If the response shows that
// the follower has missed a deletion, it starts over with an empty log instead.
func (p *Partition) AppendAsFollower(leaderEpoch int32, offset int64, d *protocol.FetchResponsePartitionData) error {
	if request := p.grantedStartOver(leaderEpoch, d); request != nil {
		return p.startOver(*request, d)
	}
	var startOverReason string
	err := p.asFollower(leaderEpoch, func(log Log) (err error) {
		if end := log.EndOffset(); end != offset {
			return fmt.Errorf("fetched from offset %d, but the log of %s ends at %d", offset, p.Name(), end)
		}
		if p.m.cfg.CoordinateCompaction && p.mayBeCompacted(log, d) {
			if startOverReason, err = p.checkHistory(log, d); startOverReason != "" || err != nil {
				return err
			}
		}
		if b := appendableBatches(d.Records, leaderEpoch); len(b) > 0 {
			// On a full disk, the leader's log start offset still applies, since it may free space.
			if err = logcopy.Append(log, b); err == nil {
				p.m.Traffic.ReplicationBytesIn.Add(int64(len(b)))
			} else if !errors.Is(err, ErrDiskFull) {
				return err
			}
		}
		if highWatermark := min(d.HighWatermark, log.EndOffset()); highWatermark > log.HighWatermark() {
			log.SetHighWatermark(highWatermark)
		}
		lag := max(d.HighWatermark-log.EndOffset(), 0)
		p.lagPlusOne.Store(lag + 1)
		if copying := p.balancerCopy.Load(); copying != nil {
			p.m.throttles.balancer.Record(copying.Charge(len(d.Records), offset, log.EndOffset(), lag))
		}
		log.NotePartitionStart(d.LogStartOffset)
		if start := min(d.LogStartOffset, log.HighWatermark()); start > log.StartOffset() {
			return cmp.Or(log.AdvanceStartFor(start, "the leader's log start offset moved"), err)
		}
		return err
	})
	if startOverReason != "" {
		err = p.startOver(StartOverRequest{LeaderEpoch: leaderEpoch, Reason: startOverReason, DamagedOffset: noDamage}, d)
	}
	if err == nil {
		p.wake()
	}
	return err
}

// FollowerLag returns how many offsets this follower was behind the leader's high watermark after
// its last fetch, or -1 before the first.
func (p *Partition) FollowerLag() int64 { return p.lagPlusOne.Load() - 1 }

// appendableBatches returns the leading batches of b that the follower may append. It drops a
// partial batch at the end, which a leader may send to fill its response. It also stops at the
// first batch with a later leader epoch than the fetch request had, because the leader has not
// checked that such a batch continues this log.
func appendableBatches(b []byte, leaderEpoch int32) []byte {
	validBytes := 0
	for rest := b; len(rest) > 0; {
		batch, next, err := record.NextStored(rest)
		if errors.Is(err, record.ErrShort) || err == nil && batch.LeaderEpoch() > leaderEpoch {
			return b[:validBytes]
		}
		if err != nil {
			return b // the append reports the error
		}
		validBytes += len(batch)
		rest = next
	}
	return b
}

// TruncateDiverged removes the records that the leader does not have (KIP-101, KIP-595).
//
// divergingEpoch is the largest epoch in the leader's log that is not above the follower's last
// epoch, and leaderEpochEnd is the offset at which that epoch ends in the leader's log. The two
// logs can only agree up to where divergingEpoch ends in both, so the log is truncated to the
// smaller of the two end offsets.
func (p *Partition) TruncateDiverged(leaderEpoch int32, divergingEpoch int32, leaderEpochEnd int64) error {
	return p.asFollower(leaderEpoch, func(log Log) error {
		target := leaderEpochEnd
		if _, localEnd := log.EndOffsetForEpoch(divergingEpoch); localEnd >= 0 {
			target = min(target, localEnd)
		}
		target = min(target, log.EndOffset())
		return p.truncate(log, target, "log diverges from the leader's")
	})
}

// ResetOutOfRange reacts to OFFSET_OUT_OF_RANGE, given the leader's log start offset and log end
// offset. If the local log ends after the leader's log, it is truncated to leaderEnd. If it ends
// before the leader's log starts, it is emptied and restarts at leaderStart.
func (p *Partition) ResetOutOfRange(leaderEpoch int32, leaderStart, leaderEnd int64) error {
	return p.asFollower(leaderEpoch, func(log Log) error {
		switch end := log.EndOffset(); {
		case leaderEnd < end:
			return p.truncate(log, leaderEnd, "log is longer than the leader's")
		case leaderStart > end:
			p.logTruncation(end, leaderStart, "the leader has deleted the records that come next")
			if err := log.TruncateFullyAndStartAt(leaderStart); err != nil {
				return err
			}
			return p.markAfterCut(log, leaderEpoch)
		}
		return nil
	})
}

// truncate truncates a follower's log to offset, and warns if that discards committed records. The
// caller holds mu for reading.
func (p *Partition) truncate(log Log, offset int64, reason string) error {
	end, highWatermark := log.EndOffset(), log.HighWatermark()
	err := log.TruncateTo(offset)
	p.logTruncation(end, log.EndOffset(), reason)
	p.logLostAcknowledged(log.EndOffset())
	if log.EndOffset() < highWatermark {
		p.logLostRecords(log.EndOffset(), highWatermark)
	}
	return err
}
