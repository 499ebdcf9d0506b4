package backup

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/cut"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// cursor advances one of a partition's two copies.
type cursor struct {
	*partition
	copy      *archive.Copy
	hasFailed bool
}

func (r *round) currentCursors() (cursors []*cursor) {
	for _, p := range r.working() {
		if p.isBackingOff(true /* isCurrent */) {
			p.err = errSlowCopy
			continue
		}
		if p.Current.End == p.Current.First { // an empty copy has missed no deletion
			p.Current.SyncedMs = r.task.NowMs()
		}
		cursors = append(cursors, &cursor{partition: p, copy: &p.Current})
	}
	return cursors
}

// nextCursors starts the full copies that are due. The current copies go on meanwhile, so every checkpoint stays whole.
func (r *round) nextCursors() (cursors []*cursor) {
	for _, p := range r.working() {
		isDue := p.topic.IsCompacted() && r.checkpoint.FromMs-p.Current.CreatedMs >= r.FullCopyInterval.Milliseconds()
		if p.Next == nil && isDue && p.Start < p.Current.End && p.Current.End >= p.target() && !p.isBackingOff(false /* isCurrent */) {
			p.Next = new(r.newCopy(p.Start))
		}
		if p.Next != nil && !p.mustCompare {
			cursors = append(cursors, &cursor{partition: p, copy: p.Next})
		}
	}
	return cursors
}

func (k *cursor) isCurrent() bool { return k.copy == &k.Current }

func (k *cursor) limit() int64 {
	if k.isCurrent() {
		return k.target()
	}
	return k.Current.End
}

func (k *cursor) wantsMore() bool { return !k.hasFailed && (k.mustCompare || k.copy.End < k.limit()) }

func (k *cursor) fetchOffset() int64 {
	if k.mustCompare {
		return k.copy.End - 1
	}
	return k.copy.End
}

func (k *cursor) fail(err error) {
	if k.hasFailed = true; k.isCurrent() {
		k.err = err
	}
}

// onFetched stores the batches of a response, and reports whether it had any.
func (k *cursor) onFetched(d *protocol.FetchResponsePartitionData) bool {
	if d.ErrorCode != kerr.None {
		k.fail(fmt.Errorf("broker %s responds to a fetch with %s", k.leader.Addr, kerr.Name(d.ErrorCode)))
		return false
	}
	d.Records = source.WithoutBatchesBelow(d.Records, k.fetchOffset())
	fetched := d.Records
	if k.mustCompare {
		first, rest, err := record.NextStored(fetched)
		if len(fetched) == 0 || errors.Is(err, record.ErrShort) { // the response was full
			return false
		}
		if !k.compareLast(fetched) {
			return true
		}
		if first.NextOffset() <= k.copy.End {
			fetched = rest
		}
	}
	batches, hasGap, err := wholeBatches(fetched, k.copy.End, k.limit(), k.topic.IsCompacted())
	if err == nil && hasGap {
		if k.mayHaveMissedDeletions() {
			k.startOver()
			return true
		}
		if k.isCurrent() && d.HighWatermark > k.target() {
			k.r.checkpoint.TimeMs = k.r.task.NowMs() + 1
		}
		k.copy.Needs = max(k.copy.Needs, d.HighWatermark)
		batches, _, err = wholeBatches(fetched, k.copy.End, k.limit(), k.topic.IsCompacted())
	}
	if err == nil && len(batches) > 0 {
		err = k.store(batches)
	}
	if err != nil {
		k.fail(fmt.Errorf("the records at offset %d are damaged: %w", k.copy.End, err))
	}
	if len(batches) == 0 && hasGap && !k.isCurrent() { // its last records are compacted away; the next round has a later limit
		k.hasFailed = true
	}
	return len(d.Records) > 0
}

// wholeBatches returns the fetched batches that begin below a limit, with their CRCs checked. hasGap is set if
// some offset from the fetch offset up to the limit has no record.
func wholeBatches(fetched []byte, offset, limit int64, isCompacted bool) (batches []byte, hasGap bool, _ error) {
	size := 0
	for rest := fetched; len(rest) > 0 && offset < limit; {
		b, next, err := record.NextStored(rest)
		if errors.Is(err, record.ErrShort) {
			break
		}
		if err == nil {
			err = b.CheckCRC()
		}
		if err == nil && b.NextOffset() <= offset {
			err = fmt.Errorf("a batch ends at offset %d", b.LastOffset())
		}
		if err != nil {
			return nil, false, err
		}
		hasGap = hasGap || b.BaseOffset() > offset || b.IsLegacy() && isCompacted || !b.IsLegacy() && b.Count() <= b.LastOffsetDelta()
		if b.BaseOffset() >= limit {
			break
		}
		size, offset, rest = size+len(b), b.NextOffset(), next
	}
	return fetched[:size], hasGap, nil
}

// mayHaveMissedDeletions reports whether a gap can be a tombstone or an abort marker for records of the copy.
func (k *cursor) mayHaveMissedDeletions() bool {
	return k.copy.End > max(k.copy.First, k.Start) && k.r.task.NowMs()-k.copy.SyncedMs > k.topic.deleteRetentionMs()
}

// startOver gives a copy up, because its records may have been deleted unnoticed.
func (k *cursor) startOver() {
	k.backOff(k.isCurrent())
	if !k.isCurrent() {
		k.r.logger.Warn("A full copy of a compacted partition took longer than delete.retention.ms, and starts again; raise that setting or the throttle",
			"partition", k.name)
		k.Next = nil
		k.hasFailed = true
		return
	}
	k.r.logger.Warn("The backup was behind for longer than delete.retention.ms, and may have missed deletions; copying the partition anew",
		"partition", k.name, "behindSince", archive.FormatTime(k.copy.SyncedMs))
	k.r.status.FullCopies++
	if k.copy.CreatedMs >= k.r.startedMs {
		k.r.overdue[k.topic.name] = true
	}
	k.restart(k.Start)
	if k.isBackingOff(true /* isCurrent */) {
		k.fail(errSlowCopy)
	}
}

// store adds checked batches to the copy, all or none.
func (k *cursor) store(batches []byte) error {
	c := *k.copy
	if first, rest, _ := record.NextStored(batches); first.BaseOffset() < c.End && c.End > c.First && !first.IsLegacy() {
		own, err := source.BatchFrom(first, c.End) // the cluster builds its batches for each fetch
		if err != nil {
			return err
		}
		batches = append(own, rest...)
	}
	var markers []cut.Marker
	transactions := cut.NewTracker(c.Open)
	for b, rest := range record.StoredBatches(batches) {
		marker, err := transactions.Track(b)
		if err != nil {
			return err
		}
		if b.IsLegacy() || !source.IsFiller(b) {
			c.LastEpoch = b.LeaderEpoch()
			c.MaxTimestamp = b.MaxTimestamp()
		}
		if len(rest) == 0 {
			c.LastRecord = recordChecksum(b, b.LastOffset())
		}
		c.End = b.NextOffset()
		if marker != nil && k.isCurrent() {
			markers = append(markers, *marker)
		}
	}
	c.Open = transactions.Open()
	for _, m := range markers {
		if m.Offset < k.first {
			k.r.cut.Note(m)
		} else {
			k.late = append(k.late, m)
		}
	}
	from := k.copy.End
	*k.copy = c
	k.r.upload(k.topic, archive.Extent{Copy: c.ID, From: from, To: c.End}, batches)
	return nil
}
