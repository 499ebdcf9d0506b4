package replica

import (
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/divergence"
	"github.com/ottla-io/ottla/internal/replica/unmirrored"
)

// A leader cannot verify a follower's records in a gap at the end of a leader epoch (divergence/compacted.go), so the
// follower truncates them. A segment that the leader has lost looks like such a gap, so the follower saves them first.

// dropUnverified acts on the leader's verdict in d. If that concerns any record, it empties d. Only the first
// response of a leader epoch counts, because all later records are that leader's. The caller holds mu for reading.
func (p *Partition) dropUnverified(log Log, d *protocol.FetchResponsePartitionData) error {
	verified := &p.ext.healing.verifiedEpoch
	if verified.Load() == p.state.LeaderEpoch+1 {
		return nil
	}
	notice, _ := d.CompactionNotice()
	keepTo := divergence.KeptEnd(log, log.CompactionHistory().GapsTo, notice.VerifiedTo)
	if notice.Unverified && keepTo < log.EndOffset() {
		d.Records = nil
		if err := p.saveAndTruncate(log, keepTo); err != nil {
			return err
		}
	}
	verified.Store(p.state.LeaderEpoch + 1)
	return nil
}

// saveAndTruncate fails while the disk is full, like an append. Records that it cannot save for another reason stay
// in the log, as in Kafka. The caller holds mu for reading.
func (p *Partition) saveAndTruncate(log Log, offset int64) error {
	if log.IsDiskFull() {
		return ErrDiskFull
	}
	logger := p.m.env.Logger().With("topic", p.Topic, "partition", p.Index, "offset", offset,
		"count", log.EndOffset()-offset, "leader", p.state.Leader)
	path, err := p.saveTail(log, offset)
	if err != nil {
		logger.Warn("Keeping records that the leader cannot verify, because saving them has failed; "+
			"run ottla compare-replicas once the partition is in sync", "error", err)
		return nil
	}
	if err := log.TruncateTo(offset); err != nil {
		return err
	}
	p.ext.gate.Truncated(log.EndOffset())
	logger.Warn("Truncated records that the leader has compacted, lost or never had; if keys are missing, read the file with ottla dump-log --print-data-log",
		"file", path)
	return nil
}

func (p *Partition) saveTail(log Log, offset int64) (path string, err error) {
	if !p.m.logs.HasSpaceToStartOver(log, unmirrored.Bytes(log, offset)) {
		return "", ErrDiskFull
	}
	return log.SaveTail(offset)
}
