package repair

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
	"github.com/ottla-io/ottla/internal/storage/compaction"
	"github.com/ottla-io/ottla/internal/storage/scrub"
)

// comparison proves that the leader's log can replace a damaged local one. Offsets cannot show that,
// because the replicas compact differently, and a lost segment looks like compaction. For each key, the
// leader must therefore have the last committed record that is readable here, or a later one. If that
// record is a tombstone, the leader may also have no record of the key.
//
// A round is for some of the keys. It reads the local log, then the leader's, and
// then the local records that have arrived meanwhile, since those may have deleted a key.
type comparison struct {
	job    *job
	leader int32
	done   func(verdict, error)
	verdict

	start, end int64                            // the local offsets that are being read
	round      *compaction.KeyRound[lastRecord] // a key is removed once the leader's log has proved to have it
	holes      []scrub.Hole                     // of the whole local log

	leaderStart, leaderEnd int64
	// The leader may have removed the tombstones below these offsets when the round began to read its
	// log, and when it had read all of it.
	removedBefore, removedAfter int64
}

// verdict is the result of a comparison that allows the leader's log to replace the local one.
type verdict struct {
	leaderBytes int64
	// doubtful counts the keys that the leader lacks, and whose tombstones may lie in the local damage.
	// The leader may just as well have lost them, so the local log must not be deleted.
	doubtful int
}

// lastRecord is the last local record of a key.
type lastRecord struct {
	offset      int64
	isTombstone bool
	// lacking is set while the leader is not known to agree: from the start for a value, and for a
	// tombstone once the leader has shown an earlier record of the key.
	lacking bool
}

// compareWith calls done with a verdict, or with the reason why the leader's log must not replace the
// local one.
func (j *job) compareWith(leader int32, done func(verdict, error)) {
	c := &comparison{job: j, leader: leader, done: done}
	c.beginRound(compaction.NewKeyRound[lastRecord]())
}

func (c *comparison) beginRound(round *compaction.KeyRound[lastRecord]) {
	c.round = round
	c.holes, c.leaderBytes = nil, 0
	c.start, c.end = c.job.log.StartOffset(), c.job.log.LastStableOffset()
	c.readLocal(c.start, c.noteLocal, func() { c.readLeader(c.start) })
}

// readLocal passes the committed records from offset up to c.end to note, and then calls next. It skips
// damage.
func (c *comparison) readLocal(offset int64, note func(hash uint64, r *record.Record), next func()) {
	log := c.job.log
	view, ok := log.SegmentAt(offset)
	if !ok || offset >= c.end {
		next()
		return
	}
	aborted := log.AbortedIn(view.Segment.Base, view.Next)
	survey := scrub.NewSurvey(log, view, false /* uncached */, nil)
	var err, batchErr error
	survey.OnBatch = func(b record.Batch) {
		batchErr = cmp.Or(batchErr, c.round.EachKey(b, aborted, func(hash uint64, r *record.Record) {
			if r.Offset >= c.start && r.Offset < c.end {
				note(hash, r)
			}
		}))
	}
	for done := false; !done && err == nil; {
		_, done, err = survey.Step()
	}
	if err = errors.Join(err, batchErr); err != nil {
		c.done(verdict{}, fmt.Errorf("it cannot be compared with the leader's: %w", err))
		return
	}
	for _, h := range survey.Holes {
		if h.To > c.start && h.From < c.end {
			c.holes = append(c.holes, h)
		}
	}
	c.job.m.after(0, "repair", func() { c.readLocal(view.Next, note, next) })
}

func (c *comparison) noteLocal(hash uint64, r *record.Record) {
	c.round.Put(hash, lastRecord{offset: r.Offset, lacking: r.Value != nil, isTombstone: r.Value == nil})
}

func (c *comparison) noteLeader(hash uint64, r *record.Record) {
	if local, ok := c.round.Keys[hash]; ok && r.Offset >= local.offset {
		delete(c.round.Keys, hash)
	} else if ok {
		local.lacking = true
		c.round.Keys[hash] = local
	}
}

// noteLater handles a local record that was committed after the round had begun.
func (c *comparison) noteLater(hash uint64, r *record.Record) {
	if _, ok := c.round.Keys[hash]; ok {
		c.round.Keys[hash] = lastRecord{offset: r.Offset, lacking: r.Value != nil && r.Offset < c.leaderEnd}
	}
}

// readLeader reads the leader's log from offset up to its high watermark.
func (c *comparison) readLeader(offset int64) {
	unreadable := func() { c.done(verdict{}, errors.New("the leader's is not readable throughout")) }
	c.job.m.fetch(c.job.partition, c.leader, offset, func(data *protocol.FetchResponsePartitionData) {
		if data == nil || data.ErrorCode != kerr.None {
			unreadable()
			return
		}
		size, next := logcopy.ValidPrefix(data.Records, data.HighWatermark)
		for b := range record.StoredBatches(data.Records[:size]) {
			if c.round.EachKey(b, nil, c.noteLeader) != nil {
				unreadable()
				return
			}
		}
		c.leaderBytes += int64(size)
		if c.removedAfter = c.removedTo(data); offset == c.start {
			c.removedBefore = c.removedAfter
		}
		switch {
		case max(offset, next) >= data.HighWatermark:
			c.leaderStart, c.leaderEnd = data.LogStartOffset, data.HighWatermark
			c.start, c.end = c.end, c.job.log.LastStableOffset()
			c.readLocal(c.start, c.noteLater, c.endRound)
		case next <= offset:
			unreadable()
		default:
			c.readLeader(next)
		}
	})
}

// removedTo returns the offset below which the leader may have removed tombstones. Kafka does not say.
func (c *comparison) removedTo(data *protocol.FetchResponsePartitionData) int64 {
	notice, ok := data.CompactionNotice()
	if !ok && c.job.log.Config().Compact {
		return data.HighWatermark
	}
	return notice.RemovedTo
}

func (c *comparison) endRound() {
	count, first, last, lacksTombstone := 0, int64(math.MaxInt64), int64(0), false
	for _, r := range c.round.Keys {
		expiredDuringRead := r.isTombstone && r.offset >= c.removedBefore && r.offset < c.removedAfter
		if r.lacking && r.offset >= c.leaderStart && !expiredDuringRead {
			count, first, last = count+1, min(first, r.offset), max(last, r.offset)
			lacksTombstone = lacksTombstone || r.isTombstone
		}
	}
	c.doubtful += count
	next := c.round.Next()
	switch {
	case count > 0 && (lacksTombstone || !c.damageMayHideTombstones(last)):
		c.done(verdict{}, fmt.Errorf("broker %d, the leader, lacks %d records that this replica has at offsets %d to %d; check its disk",
			c.leader, count, first, last))
	case next != nil:
		c.beginRound(next)
	default:
		c.done(c.verdict, nil)
	}
}

// damageMayHideTombstones reports whether the local holes may have held a tombstone for each doubtful key,
// which the leader has since removed. last is the offset of the last doubtful value.
func (c *comparison) damageMayHideTombstones(last int64) bool {
	offsets, isAfterLast := int64(0), false
	for _, h := range c.holes {
		if removed := min(h.To, c.removedAfter) - h.From; removed > 0 {
			offsets, isAfterLast = offsets+removed, isAfterLast || h.From > last
		}
	}
	return isAfterLast && offsets >= int64(c.doubtful)
}
