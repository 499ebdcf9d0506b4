package cleaner

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/compaction"
)

// roundLifetime is how long the order of a search holds. Then a log that has become dirtier can overtake the others.
const roundLifetime = 5 * time.Second

// round is the result of one search, which all threads share. A search visits every log, so one search for each
// pass would make the compaction of many logs quadratic.
type round struct {
	mu         sync.Mutex     // held while a thread selects logs, which may wait for a disk; taken before Cleaner.mu
	logs       []*storage.Log // the dirty logs that no thread has taken yet, the dirtiest first
	searchedAt time.Duration  // on the monotonic clock
}

// candidate is a log that needs compaction, like Kafka's LogToClean.
type candidate struct {
	log      *storage.Log
	dirt     compaction.Dirt
	failures int // its last passes that have failed for lack of space
}

// bytes returns the size of the segments that a pass rewrites.
func (d candidate) bytes() int64 { return d.dirt.CleanBytes + d.dirt.CleanableBytes }

// selection is one thread's choice of logs.
type selection struct {
	*Cleaner
	nowMs      int64
	backoff    time.Duration
	mayCompact func(*storage.Log) bool

	held     *storage.Log // one of the logs that were left out because their settings may be outdated, or nil
	delayed  int          // the number of logs that are past max.compaction.lag.ms
	maxDelay int64        // the longest such delay, in ms
}

// selectBatch returns the logs that a thread should compact next, and marks them as busy.
func (c *Cleaner) selectBatch(o Options) (selected []candidate, held *storage.Log) {
	c.round.mu.Lock()
	defer c.round.mu.Unlock()
	s := &selection{Cleaner: c, nowMs: env.ExpiryTime(c.env).UnixMilli(), backoff: o.Backoff, mayCompact: c.host.CompactionFilter()}
	if c.env.Monotonic()-c.round.searchedAt < roundLifetime {
		selected = s.take(o)
	}
	if len(selected) == 0 {
		s.search()
		selected = s.take(o)
	}
	return selected, s.held
}

// take removes one batch from the round. It assesses each log again, because the search may be some seconds old.
func (s *selection) take(o Options) (selected []candidate) {
	var bytes int64
	for len(s.round.logs) > 0 && len(selected) < maxBatchLogs && bytes <= o.batchBytes() {
		if next, isDirty := s.assess(s.round.logs[0]); isDirty {
			bytes += next.bytes()
			// The new segments of a batch exist at the same time, so a log that may not fit goes alone.
			if len(selected) > 0 && (bytes > o.batchBytes() || !next.log.Volume().HasRoomToCompact(bytes)) {
				break
			}
			selected = append(selected, next)
		}
		s.round.logs = s.round.logs[1:]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, next := range selected {
		s.busy[next.log] = struct{}{}
	}
	return selected
}

// search begins a new round.
func (s *selection) search() {
	s.forgetFailures()
	s.delayed, s.maxDelay = 0, 0
	var dirty []candidate
	for _, l := range s.host.Logs() {
		if next, isDirty := s.assess(l); isDirty {
			dirty = append(dirty, next)
		}
	}
	slices.SortStableFunc(dirty, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.failures, b.failures), cmp.Compare(b.dirt.Ratio(), a.dirt.Ratio()))
	})
	s.round.logs = nil
	s.round.searchedAt = s.env.Monotonic()
	for _, next := range dirty {
		s.round.logs = append(s.round.logs, next.log)
	}
	if len(dirty) > 0 || s.held == nil {
		s.countSearch(dirty, s.maxDelay)
	}
	if s.delayed > 0 && len(dirty) > 0 {
		s.env.Logger().Debug("Logs are past max.compaction.lag.ms", "count", s.delayed, "cleanable", len(dirty),
			"maxDelayMs", s.maxDelay)
	}
}

// forgetFailures ends the pauses that are over, and forgets the logs that are gone.
func (c *Cleaner) forgetFailures() {
	c.mu.Lock()
	failed := slices.Concat(slices.Collect(maps.Keys(c.uncleanable)), slices.Collect(maps.Keys(c.fullDisks.failures)))
	c.mu.Unlock()
	gone := slices.DeleteFunc(failed, func(l *storage.Log) bool { return !l.Unusable() }) // which may wait for a disk
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range gone {
		delete(c.uncleanable, l)
		delete(c.fullDisks.failures, l)
	}
	maps.DeleteFunc(c.postponed, func(_ *storage.Log, at time.Duration) bool { return c.env.Monotonic()-at >= c.opts.Backoff })
}

// assess reports whether a log can and should be compacted now. It should if its dirty ratio exceeds
// min.cleanable.dirty.ratio. With max.compaction.lag.ms, it also should if it has cleanable records that are older,
// or an expired tombstone.
func (s *selection) assess(l *storage.Log) (next candidate, isDirty bool) {
	cfg := l.Config()
	if !cfg.Compact || cfg.Provisional {
		return next, false
	}
	if l.CleaningPaused() || s.isTakenOrFailed(l) || l.Unusable() {
		s.noteDelayOf(l, cfg)
		return next, false
	}
	if !s.mayCompact(l) {
		s.held = l
		return next, false
	}
	described, err := s.rollAndDescribe(l, cfg)
	if err != nil {
		s.markUncleanable(l)
		reportDamage(l, err)
		s.env.Logger().Warn("Stopped compacting a log whose segments cannot be read; check the disk",
			"partition", l.TopicPartition(), "error", err)
		return next, false
	}
	dirt := compaction.Assess(described, s.nowMs)
	s.noteDelay(dirt)
	next = candidate{log: l, dirt: dirt, failures: s.failuresOf(l)}
	isOverdue := dirt.Delay > 0 && dirt.CleanableBytes > 0
	isDirty = isOverdue || dirt.Ratio() > cfg.MinDirtyRatio
	if !isDirty && cfg.HasCompactionDeadline() {
		next.dirt = compaction.AssessCompacted(described, s.nowMs)
		isDirty = described.HasExpiredTombstone(next.dirt, s.nowMs, l.Absences().HoldFrom(s.env.Monotonic()))
	}
	return next, isDirty && !s.mustRest(next)
}

func (s *selection) rollAndDescribe(l *storage.Log, cfg *storage.LogConfig) (compaction.Log, error) {
	if cfg.HasCompactionDeadline() {
		// After any other error, the log has failed and reported that, or the next search tries again.
		if err := l.RollForDeadline(s.backoff); isCorruption(err) {
			return compaction.Log{}, err
		}
	}
	return l.DescribeForCleaner(cfg)
}

// noteDelayOf counts the delay of a log that the thread cannot take now.
func (s *selection) noteDelayOf(l *storage.Log, cfg *storage.LogConfig) {
	if !cfg.HasCompactionDeadline() || l.Unusable() {
		return
	}
	if described, err := l.DescribeForCleaner(cfg); err == nil {
		s.noteDelay(compaction.Assess(described, s.nowMs))
	}
}

func (s *selection) noteDelay(dirt compaction.Dirt) {
	if dirt.Delay > 0 {
		s.delayed++
		s.maxDelay = max(s.maxDelay, dirt.Delay)
	}
}

func (c *Cleaner) isTakenOrFailed(l *storage.Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, isBusy := c.busy[l]
	_, isUncleanable := c.uncleanable[l]
	_, isPostponed := c.postponed[l]
	return isBusy || isUncleanable || isPostponed
}

func (c *Cleaner) markUncleanable(l *storage.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.uncleanable[l] = struct{}{}
}
