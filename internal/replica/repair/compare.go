package repair

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/storage/compaction"
	"github.com/ottla-io/ottla/internal/storage/scrub"
)

// maxComparedKeys bounds the memory of a comparison to about 100 MB. A log with more keys is compared
// in several rounds.
const maxComparedKeys = 2 << 20

// comparison proves that the leader's log can replace a damaged local one. Offsets cannot show that,
// because the replicas compact differently, and a lost segment looks like compaction. For each key, the
// leader must therefore have the last committed record that is readable here, or a later one. If that
// record is a tombstone, the leader may also have no record of the key.
//
// A round reads the local log, and then the leader's, for the keys whose hashes are in [from, to].
type comparison struct {
	job    *job
	leader int32
	done   func(leaderBytes int64, err error)

	start, end  int64 // the local offsets that are compared
	from, to    uint64
	keys        map[uint64]lastRecord // by hash; a key is removed once the leader's log has proved to have it
	leaderBytes int64
}

// lastRecord is the last local record of a key.
type lastRecord struct {
	offset int64
	// lacking is set while the leader is not known to agree: from the start for a value, and for a
	// tombstone once the leader has shown an earlier record of the key.
	lacking bool
}

// compareWith calls done with the size of the leader's log, or with the reason why that log must not
// replace the local one.
func (j *job) compareWith(leader int32, done func(leaderBytes int64, err error)) {
	c := &comparison{job: j, leader: leader, done: done, start: j.log.StartOffset(), end: j.log.LastStableOffset()}
	c.beginRound(0)
}

func (c *comparison) beginRound(from uint64) {
	c.from, c.to, c.keys, c.leaderBytes = from, math.MaxUint64, map[uint64]lastRecord{}, 0
	c.readLocal(c.start)
}

// readLocal notes the keys of the segment that holds offset, and of the later ones. It skips damage.
func (c *comparison) readLocal(offset int64) {
	log := c.job.log
	view, ok := log.SegmentAt(offset)
	if !ok || offset >= c.end {
		c.readLeader(c.start)
		return
	}
	aborted := log.AbortedIn(view.Segment.Base, view.Next)
	survey := scrub.NewSurvey(log, view, false /* uncached */, nil)
	var err, batchErr error
	survey.OnBatch = func(b record.Batch) {
		if !b.IsTransactional() || !slices.ContainsFunc(aborted, func(t compaction.AbortedTxn) bool {
			return t.ProducerID == b.ProducerID() && t.First <= b.BaseOffset() && b.BaseOffset() <= t.Last
		}) {
			batchErr = cmp.Or(batchErr, c.eachKey(b, c.noteLocal))
		}
	}
	for done := false; !done && err == nil; {
		_, done, err = survey.Step()
	}
	if err = errors.Join(err, batchErr); err != nil {
		c.done(0, fmt.Errorf("it cannot be compared with the leader's: %w", err))
		return
	}
	c.job.m.after(0, "repair", func() { c.readLocal(view.Next) })
}

func (c *comparison) noteLocal(hash uint64, r *record.Record) {
	if r.Offset < c.start || r.Offset >= c.end {
		return
	}
	c.keys[hash] = lastRecord{offset: r.Offset, lacking: r.Value != nil}
	if len(c.keys) > maxComparedKeys {
		c.to = c.from + (c.to-c.from)/2
		maps.DeleteFunc(c.keys, func(hash uint64, _ lastRecord) bool { return hash > c.to })
	}
}

func (c *comparison) noteLeader(hash uint64, r *record.Record) {
	if local, ok := c.keys[hash]; ok && r.Offset >= local.offset {
		delete(c.keys, hash)
	} else if ok {
		c.keys[hash] = lastRecord{offset: local.offset, lacking: true}
	}
}

// eachKey calls fn for the records of a batch whose keys belong to this round.
func (c *comparison) eachKey(b record.Batch, fn func(hash uint64, r *record.Record)) error {
	if b.IsControl() {
		return nil
	}
	dec := record.GetDecompressor()
	defer dec.Release()
	it := b.Iter(dec)
	for r := new(record.Record); it.Next(r); {
		sum := sha256.Sum256(r.Key)
		if hash := binary.BigEndian.Uint64(sum[:]); r.Key != nil && hash >= c.from && hash <= c.to {
			fn(hash, r)
		}
	}
	return it.Err()
}

// readLeader reads the leader's log from offset up to its high watermark.
func (c *comparison) readLeader(offset int64) {
	unreadable := func() { c.done(0, errors.New("the leader's is not readable throughout")) }
	c.job.m.fetch(c.job.partition, c.leader, offset, func(data *protocol.FetchResponsePartitionData) {
		if data == nil || data.ErrorCode != kerr.None {
			unreadable()
			return
		}
		size, next := replica.ValidPrefix(data.Records, data.HighWatermark)
		for rest := data.Records[:size]; len(rest) > 0; {
			b, after, err := record.NextStored(rest)
			if err != nil || c.eachKey(b, c.noteLeader) != nil {
				unreadable()
				return
			}
			rest = after
		}
		c.leaderBytes += int64(size)
		switch {
		case max(offset, next) >= data.HighWatermark:
			c.endRound(data.LogStartOffset)
		case next <= offset:
			unreadable()
		default:
			c.readLeader(next)
		}
	})
}

func (c *comparison) endRound(leaderStart int64) {
	count, first, last := 0, int64(math.MaxInt64), int64(0)
	for _, r := range c.keys {
		if r.lacking && r.offset >= leaderStart {
			count, first, last = count+1, min(first, r.offset), max(last, r.offset)
		}
	}
	switch {
	case count > 0:
		c.done(0, fmt.Errorf("broker %d, the leader, lacks %d records that this replica has at offsets %d to %d; check its disk",
			c.leader, count, first, last))
	case c.to < math.MaxUint64:
		c.beginRound(c.to + 1)
	default:
		c.done(c.leaderBytes, nil)
	}
}
