package raft

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/raft/raftlog"
)

// Raft needs no stored high watermark, because every leader has all committed records. That holds only while the
// voters keep their disks. A leader that has lost its disk would make the others erase the last copies, so each
// node remembers what it knew to be committed. The stored value never commits or delivers a record.

// committedOffset returns the offset below which this node gives up no record.
func (q *Quorum) committedOffset() int64 {
	return max(q.highWatermark, q.raftLog.SnapshotEndOffset(), q.storedHighWatermark())
}

// storedHighWatermark returns the stored value, as far as the log still has its records. It is 0 after a
// recovery, because the operator has then chosen which log survives.
func (q *Quorum) storedHighWatermark() int64 {
	stored := q.highWatermarkFile.Stored()
	if q.wasRecoveredSince(stored.Epoch) {
		return 0
	}
	return min(stored.Offset, q.raftLog.EndOfEpoch(stored.Epoch).Offset)
}

// storeHighWatermark runs after each event, so that no response waits for the write.
func (q *Quorum) storeHighWatermark() {
	if q.stopped || q.highWatermark == q.highWatermarkFile.Stored().Offset || q.highWatermark <= q.storedHighWatermark() {
		return
	}
	if err := q.highWatermarkFile.Store(raftlog.OffsetAndEpoch{Epoch: q.election.Epoch, Offset: q.highWatermark}); err != nil {
		q.fault(fmt.Errorf("store the high watermark: %w", err))
	}
}

// refuseTruncation stops the node, because its leader lacks committed records.
func (q *Quorum) refuseTruncation(to, committed int64) {
	advice := "It may have lost its disk: stop it, and start this node again. To give that metadata up instead, move %s away"
	if q.wasRecoveredSince(q.raftLog.LastEpoch()) {
		advice = "The quorum was recovered without this log: move %s away, and start this node again"
	}
	err := fmt.Errorf("the leader of epoch %d requires truncation to offset %d, below the high watermark %d: "+
		"controller %d lacks committed metadata. %s",
		q.election.Epoch, to, committed, q.election.LeaderID, fmt.Sprintf(advice, q.raftLog.Dir()))
	q.fault(errors.Join(err, q.highWatermarkFile.Close()))
}

// wasRecoveredSince reports whether only a recovery can have led from epoch to the current one.
func (q *Quorum) wasRecoveredSince(epoch int32) bool {
	return q.election.Epoch-epoch > raftlog.RecoveryEpochGap/2
}
