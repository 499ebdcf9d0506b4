package replica

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

// A follower that has missed a tombstone or a transaction marker, which its leader has removed
// since, would serve a deleted value or an aborted record once it leads. Such a follower starts over:
// it sets its log aside and copies the leader's log from the start. compaction_leader.go has the
// leader's side.

// The values of Partition.behindSinceMs that are not times.
const (
	notBehind        = 0
	copyingFromEmpty = -1
)

// mayBeCompacted reports whether a response has records that the leader's cleaner may have reached.
// They lie below its high watermark, unless a crash has set that back.
func mayBeCompacted(log Log, d *protocol.FetchResponsePartitionData) bool {
	if len(d.Records) == 0 {
		return false
	}
	_, hasNotice := d.CompactionNotice()
	end := log.EndOffset()
	return hasNotice || end < d.HighWatermark || log.Config().Compact && endOfLastGap(d.Records, end) > 0
}

// checkHistory runs before a follower appends records that may have been compacted. It
// returns the reason why the follower must start over instead, or "". If the follower may continue,
// its log inherits the leader's compaction history. The caller holds mu for reading.
func (p *Partition) checkHistory(log Log, d *protocol.FetchResponsePartitionData) (startOverReason string, err error) {
	end := log.EndOffset()
	isEmpty := end == log.StartOffset()
	if isEmpty {
		p.behindSinceMs.Store(copyingFromEmpty)
	} else if p.behindSinceMs.Load() == notBehind {
		p.behindSinceMs.Store(log.LastAppendMs())
	}
	notice, hasNotice := d.CompactionNotice()
	if !hasNotice {
		notice = p.guessNotice(log, d)
	}
	switch {
	case notice.StartOver && hasNotice:
		return "the leader has removed tombstones or transaction markers that this replica has not fetched", nil
	case notice.StartOver:
		return "this replica was behind for delete.retention.ms, and the leader has compacted the records that it lacks", nil
	case end >= notice.GapsTo:
		return "", nil
	}
	if isEmpty && slices.ContainsFunc(log.Producers(), func(p Producer) bool { return p.TxnStart >= 0 }) {
		// All records have been deleted, but a transaction is still open, and its marker may be gone.
		if err := log.TruncateFullyAndStartAt(end); err != nil {
			return "", err
		}
	}
	return "", log.ExtendCompactionHistory(storage.CompactionHistory{RemovedTo: notice.RemovedTo, GapsTo: notice.GapsTo})
}

// guessNotice stands in for the notice of a leader that sends none, such as Kafka. If the fetched
// records have been compacted, any tombstone or marker below the high watermark may be gone. One that
// this follower has missed can be gone only if the follower has been behind for delete.retention.ms.
// A copy from an empty log never starts over, or a copy that takes that long would never end.
func (p *Partition) guessNotice(log Log, d *protocol.FetchResponsePartitionData) (n protocol.CompactionNotice) {
	cfg := log.Config()
	if !cfg.Compact {
		return n
	}
	gapsTo := endOfLastGap(d.Records, log.EndOffset())
	if gapsTo == 0 {
		return n
	}
	since := p.behindSinceMs.Load()
	n.StartOver = since != copyingFromEmpty && p.m.env.Now().UnixMilli()-since >= cfg.DeleteRetentionMs
	if gapsTo > log.CompactionHistory().RemovedTo {
		n.RemovedTo = max(d.HighWatermark, gapsTo)
		n.GapsTo = n.RemovedTo
	}
	return n
}

// endOfLastGap returns the offset after the last batch in b that lacks records or follows missing
// offsets, or 0 if b has every offset from next on.
func endOfLastGap(b []byte, next int64) (end int64) {
	for {
		batch, rest, err := record.NextStored(b)
		if err != nil {
			return end
		}
		if batch.BaseOffset() > next || !batch.IsLegacy() && int64(batch.Count()) < batch.NextOffset()-batch.BaseOffset() {
			end = batch.NextOffset()
		}
		b, next = rest, batch.NextOffset()
	}
}

// StartOver sets a follower's log aside and replaces it by an empty one. It fails with
// ErrNotFollowing while the replica is in the ISR: a replica that may be elected keeps its log.
func (p *Partition) StartOver(leaderEpoch int32, reason string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.deleted || p.isLeader || p.log == nil || p.state.LeaderEpoch != leaderEpoch ||
		slices.Contains(p.state.ISR, p.m.cfg.NodeID) {
		return ErrNotFollowing
	}
	p.m.startOverMu.Lock()
	defer p.m.startOverMu.Unlock()
	if err := p.checkSpaceToStartOver(p.log); err != nil {
		p.m.cfg.Conditions.Raise(condition.RecopyingReplica, p.subject(), err.Error())
		return err
	}
	defer p.m.logs.ReportSummaries()
	if p.future != nil { // the copy in another log directory lacks the same records
		if err := p.future.TruncateFullyAndStartAt(0); err != nil {
			return err
		}
	}
	var err error
	if p.log, err = p.m.logs.StartOver(p.Name(), reason); err != nil {
		return err
	}
	if p.future != nil {
		p.log.PauseCleaning()
	}
	p.startOverReason.Store(nil)
	p.trackAbsences()
	p.m.cfg.Conditions.Raise(condition.RecopyingReplica, p.subject(), reason)
	return nil
}

// CheckSpaceToStartOver returns an error if a new copy beside the old log would fill the disk, which
// would stop the producers of all its partitions.
func (p *Partition) CheckSpaceToStartOver() error { return p.checkSpaceToStartOver(p.Log()) }

func (p *Partition) checkSpaceToStartOver(log Log) error {
	if log == nil || p.m.logs.HasSpaceToStartOver(log) {
		return nil
	}
	return fmt.Errorf("the log must be copied again, but its disk lacks the space for a second copy of %s; "+
		"let the other copies finish, free space, or remove that directory while the broker is down", log.Dir())
}

// checkRecopy runs after each change of the partition's state. Once a replica that has started over
// is back in the ISR, it deletes the log that was set aside. The caller holds no lock.
func (p *Partition) checkRecopy(s State) {
	inISR := slices.Contains(s.ISR, p.m.cfg.NodeID)
	if inISR {
		p.behindSinceMs.Store(notBehind)
	}
	log := p.Log()
	if log == nil || !p.m.logs.HasSetAside(p.ID, p.Index) {
		if inISR { // it may have waited for space, until a new leader let it continue
			p.m.cfg.Conditions.Clear(condition.RecopyingReplica, p.subject())
		}
		return
	}
	// A replica can be in the ISR although its copy is unfinished: after an unclean election, or in a
	// state that reaches this broker late.
	if end := log.EndOffset(); !inISR || end == 0 || end < log.CompactionHistory().GapsTo {
		p.m.cfg.Conditions.Raise(condition.RecopyingReplica, p.subject(), "the new copy has not caught up yet")
		return
	}
	if log.Flush() == nil { // on an error, the log takes its directory offline
		p.endRecopy("a new copy has replaced it and is in the ISR")
	}
}

// endRecopy deletes the log that StartOver has set aside, if there is one.
func (p *Partition) endRecopy(reason string) {
	p.m.logs.DeleteSetAside(p.Name(), p.ID, reason)
	p.m.cfg.Conditions.Clear(condition.RecopyingReplica, p.subject())
}
