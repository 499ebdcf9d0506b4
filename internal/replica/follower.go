package replica

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// ErrNotFollowing means that the replica's role or leader epoch has changed. The fetcher is about
// to be notified of that.
var ErrNotFollowing = errors.New("the partition does not follow in this leader epoch")

// Position is where a follower continues to fetch.
type Position struct {
	Offset   int64 // the log end offset
	Epoch    int32 // of the last record, or -1
	LogStart int64
}

// asFollower runs fn on the log if this broker follows in the given leader epoch. Only one fetcher
// at a time calls it.
func (p *Partition) asFollower(leaderEpoch int32, fn func(log Log) error) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.deleted || p.isLeader || p.log == nil || p.state.LeaderEpoch != leaderEpoch {
		return ErrNotFollowing
	}
	highWatermark := p.log.HighWatermark()
	err := fn(p.log)
	if p.log.HighWatermark() != highWatermark { // a truncation may lower it
		p.m.scheduleCheckpoint()
	}
	return err
}

// FetchPosition returns where the follower's log ends. A log without leader epochs is first
// truncated to its high watermark, because nothing else shows which records the leader has. This
// happens only once per leader epoch: fetched messages of format 0 or 1 add no epoch either.
func (p *Partition) FetchPosition(leaderEpoch int32) (pos Position, err error) {
	err = p.asFollower(leaderEpoch, func(log Log) error {
		first := p.positionedEpoch.Swap(leaderEpoch+1) != leaderEpoch+1
		if first && log.LatestEpoch() < 0 && log.EndOffset() > log.HighWatermark() {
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
// high watermark and log start offset, as far as the local log reaches.
func (p *Partition) AppendAsFollower(leaderEpoch int32, offset int64, d *protocol.FetchResponsePartitionData) error {
	err := p.asFollower(leaderEpoch, func(log Log) error {
		if end := log.EndOffset(); end != offset {
			return fmt.Errorf("fetched from offset %d, but the log of %s ends at %d", offset, p.Name(), end)
		}
		if b := appendableBatches(d.Records, leaderEpoch); len(b) > 0 {
			if err := appendCopied(log, b); err != nil {
				return err
			}
			p.m.Traffic.ReplicationBytesIn.Add(int64(len(b)))
		}
		if highWatermark := min(d.HighWatermark, log.EndOffset()); highWatermark > log.HighWatermark() {
			log.SetHighWatermark(highWatermark)
		}
		log.NotePartitionStart(d.LogStartOffset)
		if start := min(d.LogStartOffset, log.HighWatermark()); start > log.StartOffset() {
			return log.AdvanceStartFor(start, "the leader's log start offset moved")
		}
		return nil
	})
	if err == nil {
		p.wake()
	}
	return err
}

// appendableBatches drops a trailing partial batch, which a leader may send to fill its response.
// It also drops batches of a later leader epoch than the fetch had, because the leader has not
// checked that they continue this log.
func appendableBatches(b []byte, leaderEpoch int32) []byte {
	n := 0
	for rest := b; len(rest) > 0; {
		batch, next, err := record.NextStored(rest)
		if errors.Is(err, record.ErrShort) || err == nil && batch.LeaderEpoch() > leaderEpoch {
			return b[:n]
		}
		if err != nil {
			return b // the append reports the error
		}
		n += len(batch)
		rest = next
	}
	return b
}

// TruncateDiverged removes the records that the leader lacks (KIP-101, KIP-595). epoch is the
// leader's largest epoch up to the follower's last, and end is where it ends in the leader's log.
// The two logs can agree only up to the earlier of their two ends of that epoch.
func (p *Partition) TruncateDiverged(leaderEpoch int32, epoch int32, end int64) error {
	return p.asFollower(leaderEpoch, func(log Log) error {
		target := end
		if _, localEnd := log.EndOffsetForEpoch(epoch); localEnd >= 0 {
			target = min(target, localEnd)
		}
		target = min(target, log.EndOffset())
		return p.truncate(log, target, "log diverges from the leader's")
	})
}

// ResetOutOfRange reacts to OFFSET_OUT_OF_RANGE, given the leader's offsets. A log that is longer
// than the leader's is truncated. A log that ends before the leader's starts is emptied, and
// restarts there.
func (p *Partition) ResetOutOfRange(leaderEpoch int32, leaderStart, leaderEnd int64) error {
	return p.asFollower(leaderEpoch, func(log Log) error {
		switch end := log.EndOffset(); {
		case leaderEnd < end:
			return p.truncate(log, leaderEnd, "log is longer than the leader's")
		case leaderStart > end:
			p.logTruncation(end, leaderStart, "the leader has deleted the records that come next")
			return log.TruncateFullyAndStartAt(leaderStart)
		}
		return nil
	})
}

// truncate truncates a follower's log and logs the records lost. The caller holds mu shared.
func (p *Partition) truncate(log Log, offset int64, reason string) error {
	end, highWatermark := log.EndOffset(), log.HighWatermark()
	err := log.TruncateTo(offset)
	p.logTruncation(end, log.EndOffset(), reason)
	if log.EndOffset() < highWatermark {
		p.logLostRecords(log.EndOffset(), highWatermark)
	}
	return err
}
