package raft

import (
	"errors"
	"fmt"
	"strings"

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

// releaseIdleTail lowers the stored high watermark to an offset, if the records from there on change no metadata.
// An idle leader appends two of them a second, so restored copies of the nodes' volumes always differ by some.
// Records that a listener or a snapshot has are never released.
func (q *Quorum) releaseIdleTail(from int64) error {
	stored := q.storedHighWatermark()
	if from >= stored || from < max(q.highWatermark, q.raftLog.SnapshotEndOffset()) {
		return nil
	}
	if changes, err := q.raftLog.Changes(from, stored, 1); err != nil || len(changes) > 0 {
		return err
	}
	q.logger.Info("Giving up committed records that change no metadata", "fromOffset", from, "toOffset", stored-1,
		"leader", q.election.LeaderID, "reason", "the leader lacks them, as after a restore from copies of the volumes")
	lowered := raftlog.OffsetAndEpoch{Epoch: q.highWatermarkFile.Stored().Epoch, Offset: from}
	return errors.Join(q.highWatermarkFile.Store(lowered), q.highWatermarkFile.Close())
}

// refuseTruncation stops the node, because its leader lacks committed records. Its advice never stops
// another node: this one cannot know whether their quorum serves clients.
func (q *Quorum) refuseTruncation(to, committed int64) {
	const maxListed = 10
	changes, readErr := q.raftLog.Changes(max(to, q.raftLog.StartOffset()), committed, maxListed+1)
	if len(changes) > maxListed {
		changes[maxListed] = "and more"
	}
	if to < q.raftLog.SnapshotEndOffset() {
		changes = append([]string{fmt.Sprintf("a snapshot up to offset %d", q.raftLog.SnapshotEndOffset())}, changes...)
	}
	join := fmt.Sprintf("move %s out of its log directory, and start this node again", q.raftLog.Dir())
	var problem string
	switch {
	case len(changes) == 0 && readErr == nil:
		problem = "lacks records that this process has applied. They change no metadata, so start this node again"
	case q.wasRecoveredSince(q.raftLog.LastEpoch()):
		problem = fmt.Sprintf("lacks committed metadata (%s). The quorum was recovered without this log: %s", strings.Join(changes, ", "), join)
	default:
		problem = fmt.Sprintf("lacks committed metadata (%s). Most likely the nodes were restored from copies of different ages, "+
			"or voters have lost their disks. To join the running quorum without those changes, %s. Keep that directory, which may be "+
			"their last copy; if the cluster needs them, see \"Restore from volume snapshots\" in the manual", strings.Join(changes, ", "), join)
	}
	err := fmt.Errorf("the leader of epoch %d requires truncation to offset %d, below the high watermark %d: controller %d %s",
		q.election.Epoch, to, committed, q.election.LeaderID, problem)
	q.fault(errors.Join(err, readErr, q.highWatermarkFile.Close()))
}

// wasRecoveredSince reports whether only a recovery can have led from epoch to the current one.
func (q *Quorum) wasRecoveredSince(epoch int32) bool {
	return q.election.Epoch-epoch > raftlog.RecoveryEpochGap/2
}
