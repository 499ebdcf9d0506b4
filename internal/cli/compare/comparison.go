package compare

import (
	"bytes"
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxSuspects bounds the keys that differed in the first reading and are read a second time.
const maxSuspects = 10_000

// comparison compares the replicas of one partition while producers and the cleaners go on.
type comparison struct {
	readers  []*reader
	seed     maphash.Seed
	keyLimit int // the keys that one pass holds in memory
	// onProgress receives the offsets read and to be read in the current pass.
	onProgress func(done, total int64)
}

// differences is the result of a comparison. It is empty for equal replicas.
type differences struct {
	brokers          []int32 // those compared, in the order of keyHistory.offsets
	openTransactions []openTransaction
	keys             []*keyHistory // sorted by key
	moreKeys         bool          // more than maxSuspects keys differed
}

// openTransaction is a transaction that one broker has not ended, although another has.
type openTransaction struct {
	broker, endedOn int32
	firstOffset     int64
}

// keyHistory is a key and the offset of its current record on each replica, or -1 without one.
type keyHistory struct {
	key     []byte
	offsets []int64
	entry   tableEntry
}

// visitor receives the records of a pass in offset order.
type visitor struct {
	// record gets each distinct record, with the replicas that have it.
	record func(keyHash uint64, r *kgo.Record, holders replicaSet)
	// excuse gets the keys that were written after the pass had fixed its end. A cleaner may have removed
	// their earlier records from some replicas, so they cannot be compared.
	excuse func(keyHash uint64)
}

func (c *comparison) run(ctx context.Context) (d differences, err error) {
	if d.openTransactions, err = c.compareTransactions(ctx); err != nil {
		return d, err
	}
	suspects, more, err := c.findSuspects(ctx)
	if err != nil || len(suspects) == 0 {
		return d, err
	}
	d.keys, err = c.confirm(ctx, suspects)
	d.moreKeys = more && len(d.keys) > 0
	return d, err
}

// rewind moves the readers to the highest log start offset, since retention runs separately on each
// replica, and returns that offset.
func (c *comparison) rewind(ctx context.Context) (start int64, _ error) {
	for _, r := range c.readers {
		offset, err := r.LogStart(ctx)
		if err != nil {
			return 0, err
		}
		start = max(start, offset)
	}
	for _, r := range c.readers {
		r.MoveTo(start)
	}
	return start, nil
}

// compareTransactions relies on the last stable offset being a function of the committed records. A
// replica that has committed as much as another one therefore cannot have a lower last stable offset.
func (c *comparison) compareTransactions(ctx context.Context) (open []openTransaction, _ error) {
	if _, err := c.rewind(ctx); err != nil {
		return nil, err
	}
	var highest, stablest int64
	var stablestBroker int32
	for _, r := range c.readers {
		w, err := r.Watermarks(ctx)
		if err != nil {
			return nil, err
		}
		highest = max(highest, w.High)
		if w.LastStable > stablest {
			stablest, stablestBroker = w.LastStable, r.broker
		}
	}
	for _, r := range c.readers {
		w, err := r.AwaitHighWatermark(ctx, highest)
		if err != nil {
			return nil, err
		}
		if w.LastStable < stablest {
			open = append(open, openTransaction{r.broker, stablestBroker, w.LastStable})
		}
	}
	return open, nil
}

// findSuspects returns the hashes of up to maxSuspects keys that differ, and whether there are more.
func (c *comparison) findSuspects(ctx context.Context) (suspects map[uint64]*keyHistory, more bool, _ error) {
	suspects, t := map[uint64]*keyHistory{}, newTables(c.keyLimit)
	for again := true; again; again = t.nextRange() {
		err := c.pass(ctx, visitor{
			record: func(hash uint64, r *kgo.Record, holders replicaSet) { t.apply(hash, holders, r.Value == nil) },
			excuse: func(hash uint64) { delete(t.entries, hash) },
		})
		if err != nil {
			return nil, false, err
		}
		for hash, entry := range t.entries {
			if !entry.differs(len(c.readers)) {
				continue
			}
			if len(suspects) == maxSuspects {
				return suspects, true, nil
			}
			suspects[hash] = &keyHistory{offsets: slices.Repeat([]int64{-1}, len(c.readers))}
		}
	}
	return suspects, false, nil
}

// confirm reads the log again, and returns the suspects that still differ. A key can differ once in
// equal replicas: a cleaner may remove its tombstone while the pass is between the value and the tombstone.
func (c *comparison) confirm(ctx context.Context, suspects map[uint64]*keyHistory) ([]*keyHistory, error) {
	err := c.pass(ctx, visitor{
		record: func(hash uint64, r *kgo.Record, holders replicaSet) {
			if h := suspects[hash]; h != nil {
				h.add(r, holders)
			}
		},
		excuse: func(hash uint64) { delete(suspects, hash) },
	})
	maps.DeleteFunc(suspects, func(_ uint64, h *keyHistory) bool { return !h.entry.differs(len(c.readers)) })
	return slices.SortedFunc(maps.Values(suspects), func(a, b *keyHistory) int { return bytes.Compare(a.key, b.key) }), err
}

// shownKeyBytes bounds what is kept and printed of a key.
const shownKeyBytes = 64

func (h *keyHistory) add(r *kgo.Record, holders replicaSet) {
	h.key, h.entry = bytes.Clone(r.Key[:min(len(r.Key), shownKeyBytes)]), h.entry.apply(holders, r.Value == nil)
	for replica := range h.offsets {
		switch {
		case holders&(1<<replica) == 0:
		case r.Value == nil:
			h.offsets[replica] = -1
		default:
			h.offsets[replica] = r.Offset
		}
	}
}

// pass reads all replicas side by side, up to the lowest last stable offset, and then reads what each
// has committed beyond that.
func (c *comparison) pass(ctx context.Context, v visitor) error {
	start, err := c.rewind(ctx)
	if err != nil {
		return err
	}
	end := int64(math.MaxInt64)
	for _, r := range c.readers {
		w, err := r.Watermarks(ctx)
		if err != nil {
			return err
		}
		end = min(end, w.LastStable)
	}
	for reported := start; ; {
		record, holders, err := c.nextRecord(ctx, end)
		if err != nil {
			return err
		}
		if record == nil {
			return c.readTails(ctx, v)
		}
		if record.Key != nil { // compaction drops a record without a key
			v.record(c.hash(record), record, holders)
		}
		if record.Offset-reported > 1000 {
			reported = record.Offset
			c.onProgress(reported-start, end-start)
		}
	}
}

func (c *comparison) hash(r *kgo.Record) uint64 { return maphash.Bytes(c.seed, r.Key) }

// nextRecord takes the record with the lowest offset from all replicas that have that very record.
func (c *comparison) nextRecord(ctx context.Context, end int64) (first *kgo.Record, holders replicaSet, _ error) {
	for i, r := range c.readers {
		switch record, err := r.Peek(ctx, end); {
		case err != nil:
			return nil, 0, err
		case record == nil:
		case first == nil || record.Offset < first.Offset:
			first, holders = record, 1<<i
		case isSameRecord(record, first):
			holders |= 1 << i
		}
	}
	for i, r := range c.readers {
		if holders&(1<<i) != 0 {
			r.Take()
		}
	}
	return first, holders, nil
}

func isSameRecord(a, b *kgo.Record) bool {
	return a.Offset == b.Offset && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && (a.Value == nil) == (b.Value == nil)
}

func (c *comparison) readTails(ctx context.Context, v visitor) error {
	for _, r := range c.readers {
		w, err := r.Watermarks(ctx)
		for err == nil {
			var record *kgo.Record
			if record, err = r.Peek(ctx, w.LastStable); record == nil {
				break
			}
			v.excuse(c.hash(record))
			r.Take()
		}
		if err != nil {
			return fmt.Errorf("read the newest records: %w", err)
		}
	}
	return nil
}
