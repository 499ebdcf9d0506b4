package replica

import (
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

// A follower that has missed a tombstone or a transaction marker, which its leader has removed
// since, would serve a deleted value or an aborted record once it leads. Such a follower starts over:
// it sets its log aside and copies the leader's log from the start (recopy.go).
// compaction_leader.go has the leader's side.
//
// The leader vouches only for a copy that it has watched from the beginning. After a restart or a leader
// change, the copy itself knows whether it needs the removed records; see continueCopy.

// The values of healing.behindSinceMs that are not times.
const (
	notBehind        = 0
	copyingFromEmpty = -1
)

// mayBeCompacted reports whether a response has records that the leader's cleaner may have reached.
// They lie below its high watermark, unless a crash has set that back. Above it, the gaps in a mirror
// topic are its source's, and its leader is no Kafka broker, so it sends a notice if one is needed.
func (p *Partition) mayBeCompacted(log Log, d *protocol.FetchResponsePartitionData) bool {
	if len(d.Records) == 0 {
		return false
	}
	_, hasNotice := d.CompactionNotice()
	end := log.EndOffset()
	return hasNotice || end < max(d.HighWatermark, log.CompactedTo()) ||
		log.Config().Compact && endOfLastGap(d.Records, end) > 0 && !p.isMirrorTopic()
}

// checkHistory runs before a follower appends records that may have been compacted. It
// returns the reason why the follower must start over instead, or "". If the follower may continue,
// its log inherits the leader's compaction history. If it has to truncate its log first, checkHistory
// removes the records from d. The caller holds mu for reading.
func (p *Partition) checkHistory(log Log, d *protocol.FetchResponsePartitionData) (startOverReason string, err error) {
	end := log.EndOffset()
	isEmpty := end == log.StartOffset()
	if isEmpty {
		p.ext.healing.behindSinceMs.Store(copyingFromEmpty)
	} else if p.ext.healing.behindSinceMs.Load() == notBehind {
		p.ext.healing.behindSinceMs.Store(log.LastAppendMs())
	}
	notice, hasNotice := d.CompactionNotice()
	if !hasNotice {
		notice = p.guessNotice(log, d)
	}
	if r := p.ext.healing.recopy.Load(); r != nil && notice.Damaged {
		r.sourceWasDamaged.Store(true)
	}
	// A copy inherits the leader's history with its first records, so a log without it is no such copy.
	missedRemoval := !isEmpty && max(end, log.CompactionHistory().RemovedTo) < notice.RemovedTo
	isInDoubt := hasNotice && (notice.StartOver || missedRemoval) && !log.Absences().IsCleared(notice.RemovalStamp)
	switch {
	case isInDoubt && (notice.RemovalStamp == 0 || log.CompactedTo() < notice.RemovedTo):
		return "the leader has removed tombstones or transaction markers that this replica has not fetched", nil
	case !hasNotice && notice.StartOver:
		return "this replica was behind for delete.retention.ms, and the leader has compacted the records that it lacks", nil
	}
	if truncated, err := p.continueCopy(log, isInDoubt); truncated || err != nil {
		d.Records = nil
		return "", err
	}
	if isInDoubt {
		log.Absences().Clear(notice.RemovalStamp)
	}
	if err := inheritCompactedTo(log, notice.CompactedTo); err != nil || end >= notice.GapsTo {
		return "", err
	}
	if isEmpty && len(log.OpenTransactions()) > 0 {
		// All records have been deleted, but a transaction is still open, and its marker may be gone.
		if err := log.TruncateFullyAndStartAt(end); err != nil {
			return "", err
		}
	}
	return "", log.ExtendCompactionHistory(storage.CompactionHistory{RemovedTo: notice.RemovedTo, GapsTo: notice.GapsTo})
}

// continueCopy truncates what an interrupted copy cannot keep, and reports whether there was any. That is
// everything after a possible hole. If the leader has removed records that the copy has not reached, it is
// also each open transaction, whose marker may be among them. The tombstones among them do not matter,
// because the caller has checked that the copy's sources were compacted beyond them.
func (p *Partition) continueCopy(log Log, markersMayBeGone bool) (truncated bool, err error) {
	end, compactedTo := log.EndOffset(), log.CompactedTo()
	keepTo := end
	if offset, ok := log.PossibleHole(); ok {
		keepTo = offset
	}
	if markersMayBeGone {
		for _, producer := range log.OpenTransactions() {
			keepTo = min(keepTo, producer.TxnStart)
		}
	}
	if keepTo >= end {
		return false, nil
	}
	p.m.env.Logger().Info("Continuing an interrupted copy from before its open transactions and unflushed segments",
		"partition", p.Name(), "logEndOffset", end, "offset", keepTo)
	history := log.CompactionHistory()
	if err := log.TruncateTo(keepTo); err != nil {
		return true, err
	}
	// The same records return, so what the truncation has forgotten about them still holds.
	if err := log.ExtendCompactionHistory(storage.CompactionHistory{RemovedTo: history.RemovedTo, GapsTo: history.GapsTo}); err != nil {
		return true, err
	}
	return true, log.SetSourceCompactedTo(compactedTo)
}

// inheritCompactedTo runs before a log appends records from a source that is compacted up to an offset.
func inheritCompactedTo(log Log, source int64) error {
	end := log.EndOffset()
	source = max(source, end) // only later records can supersede the new ones
	if isEmpty := end == log.StartOffset(); isEmpty && source > end || source < log.CompactedTo() {
		return log.SetSourceCompactedTo(source)
	}
	return nil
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
	since := p.ext.healing.behindSinceMs.Load()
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
