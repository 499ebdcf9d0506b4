package isr

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

const maxRecords, maxEpochs = 3, 5

// records holds the leader epoch of each offset, which with the offset identifies a record.
type records struct {
	epochs [maxRecords]int8
	end    int8
}

func (r records) prefix(end int8) records {
	r.end = min(r.end, end)
	clear(r.epochs[r.end:])
	return r
}

func (r records) contains(other records) bool { return r.prefix(other.end) == other }

// common returns the records that two logs share.
func (r records) common(other records) records {
	for !other.contains(r) {
		r = r.prefix(r.end - 1)
	}
	return r
}

func (r records) String() string { return fmt.Sprint(r.epochs[:r.end]) }

// epochStarts has the start offset of each leader epoch plus one, or 0 if the log does not know the epoch.
type epochStarts [maxEpochs]int8

// load returns the product's leader epoch cache with those entries.
func (starts epochStarts) load() *checkpoint.LeaderEpochs {
	cache := new(checkpoint.LeaderEpochs)
	for epoch, start := range starts {
		cache.Assign(int32(epoch), int64(start)-1)
	}
	return cache
}

var (
	epochCache = memoize(epochStarts.load)
	editEpochs = memoize(func(e epochEdit) (after epochStarts) {
		cache := e.before.load()
		if e.epoch < 0 {
			cache.TruncateEnd(int64(e.offset))
		} else {
			cache.Assign(int32(e.epoch), int64(e.offset))
		}
		for _, entry := range cache.All() {
			after[entry.Epoch] = int8(entry.Start) + 1
		}
		return after
	})
)

// epochEdit starts an epoch at offset, or truncates there if epoch is -1.
type epochEdit struct {
	before        epochStarts
	epoch, offset int8
}

// modelLog implements divergence.Log.
type modelLog struct {
	records
	starts        epochStarts
	highWatermark int8
	// gaps has a bit for each offset that compaction has removed. Its record stays in records, for the invariants.
	gaps int8
}

func (l *modelLog) StartOffset() int64   { return 0 }
func (l *modelLog) HighWatermark() int64 { return int64(l.highWatermark) }
func (l *modelLog) EndOffset() int64     { return int64(l.end) }
func (l *modelLog) LatestEpoch() int32   { return epochCache(l.starts).LatestLocked() }

func (l *modelLog) EndOffsetForEpoch(epoch int32) (int32, int64) {
	return epochCache(l.starts).EndOffsetFor(epoch, l.EndOffset())
}

func (l *modelLog) startEpoch(epoch int8) { l.starts = editEpochs(epochEdit{l.starts, epoch, l.end}) }

func (l *modelLog) append(epoch int8) {
	l.startEpoch(epoch)
	l.epochs[l.end] = epoch
	l.end++
}

func (l *modelLog) isGap(offset int8) bool { return l.gaps&(1<<offset) != 0 }

// misdated returns an offset for which the leader epoch cache names another epoch than the record had, or -1.
func (l *modelLog) misdated() int8 {
	for offset := range l.end {
		if epochCache(l.starts).AtLocked(int64(offset)) != int32(l.epochs[offset]) {
			return offset
		}
	}
	return -1
}

func (l *modelLog) truncate(end int8) {
	l.gaps &= 1<<end - 1
	l.records = l.prefix(end)
	l.starts = editEpochs(epochEdit{l.starts, -1, end})
	l.highWatermark = min(l.highWatermark, end)
}

// memoize calls a pure function once for each argument.
func memoize[K comparable, V any](fn func(K) V) func(K) V {
	results := map[K]V{}
	return func(key K) V {
		result, ok := results[key]
		if !ok {
			result = fn(key)
			results[key] = result
		}
		return result
	}
}
