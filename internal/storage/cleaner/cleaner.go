package cleaner

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/compaction"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Options is Kafka's CleanerConfig. With no threads, nothing is compacted.
type Options struct {
	Threads           int           // log.cleaner.threads, 0 with log.cleaner.enable=false
	DedupeBuffer      int64         // log.cleaner.dedupe.buffer.size: all offset maps together
	LoadFactor        float64       // log.cleaner.io.buffer.load.factor: how full an offset map may get
	IOBuffer          int           // log.cleaner.io.buffer.size: all I/O buffers together
	MaxBytesPerSecond float64       // log.cleaner.io.max.bytes.per.second: reads and writes of all threads
	Backoff           time.Duration // log.cleaner.backoff.ms: the pause when no log is dirty
}

// OptionsFrom reads the options from a node's settings.
func OptionsFrom(n *config.Node) Options {
	o := Options{
		Threads:           n.Int("log.cleaner.threads"),
		DedupeBuffer:      n.Long("log.cleaner.dedupe.buffer.size"),
		LoadFactor:        n.Double("log.cleaner.io.buffer.load.factor"),
		IOBuffer:          n.Int("log.cleaner.io.buffer.size"),
		MaxBytesPerSecond: n.Double("log.cleaner.io.max.bytes.per.second"),
		Backoff:           n.Duration("log.cleaner.backoff.ms"),
	}
	if !n.Bool("log.cleaner.enable") {
		o.Threads = 0
	}
	return o
}

// mapBytes returns the size of one thread's offset map.
func (o Options) mapBytes() int64 {
	return min(o.DedupeBuffer/int64(max(o.Threads, 1)), math.MaxInt32)
}

// readBytes returns the size of one thread's read buffer, which is half of the thread's share of
// the I/O buffers.
func (o Options) readBytes() int {
	return max(o.IOBuffer/max(o.Threads, 1)/2, record.BatchHeaderSize)
}

// usableThreads returns Threads, or 0 if the offset maps would be too small to work.
func (o Options) usableThreads() int {
	if o.Threads < 1 || !compaction.Usable(o.mapBytes(), o.LoadFactor) {
		return 0
	}
	return o.Threads
}

// Cleaner is Kafka's LogCleaner and LogCleanerManager. Each of its threads repeatedly selects the
// dirtiest log with cleanup.policy=compact, and compacts it. One compaction of one log is called a
// pass. A thread is not a goroutine that stays alive, but a chain of background jobs and timers.
type Cleaner struct {
	env   env.Env
	queue env.Queue
	host  Host

	mu          sync.Mutex
	opts        Options                        // applies to passes that start from now on
	threads     map[int]struct{}               // ids of the running threads; nil before Start
	busy        map[*storage.Log]struct{}      // logs that a thread is compacting
	uncleanable map[*storage.Log]struct{}      // logs whose compaction has failed
	postponed   map[*storage.Log]time.Duration // logs that sit out Backoff, with the monotonic time of their failed pass
	throttle    throttle

	statsMu sync.Mutex // not mu, because that is held during the slow search for the dirtiest log
	stats   Stats
}

// Host owns the logs and their checkpoint files.
type Host interface {
	// Logs returns all logs in a stable order.
	Logs() []*storage.Log
	// CompactionFilter returns a function for one selection, which is false for the logs whose
	// cleanup.policy may be outdated.
	CompactionFilter() func(*storage.Log) bool
	// PrepareCleaning is called before a log is compacted below offset. It flushes the log and
	// checkpoints its recovery point.
	PrepareCleaning(l *storage.Log, offset int64) error
	// Cleaned checkpoints the cleaned offset of a log after a pass.
	Cleaned(l *storage.Log)
}

// New returns a cleaner that is not started. Closing the queue stops it.
func New(e env.Env, queue env.Queue, host Host, o Options) *Cleaner {
	return &Cleaner{env: e, queue: queue, host: host, opts: o, busy: map[*storage.Log]struct{}{},
		uncleanable: map[*storage.Log]struct{}{}, postponed: map[*storage.Log]time.Duration{}}
}

// Threads returns the number of running cleaner threads.
func (c *Cleaner) Threads() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.threads)
}

// Start starts the threads.
func (c *Cleaner) Start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.threads = map[int]struct{}{}
	c.startThreads()
}

// Configure changes the options at run time. Surplus threads stop after their current pass.
func (c *Cleaner) Configure(o Options) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o == c.opts {
		return
	}
	if o.MaxBytesPerSecond != c.opts.MaxBytesPerSecond {
		c.env.Logger().Info("Changed the log cleaner's I/O limit", "bytesPerSecond", o.MaxBytesPerSecond)
	}
	c.opts, c.throttle = o, throttle{}
	if c.threads != nil {
		c.startThreads()
	}
}

// startThreads starts the threads that are not running. mu is held.
func (c *Cleaner) startThreads() {
	if c.opts.Threads < 1 {
		return
	}
	logger := c.env.Logger()
	if c.opts.usableThreads() == 0 {
		logger.Error("Compaction is off because an offset map cannot hold one key; raise log.cleaner.dedupe.buffer.size",
			"bytesPerThread", c.opts.mapBytes(), "threads", c.opts.Threads)
		return
	}
	if c.opts.DedupeBuffer/int64(c.opts.Threads) > math.MaxInt32 {
		logger.Warn("Each cleaner thread uses at most 2 GiB; lower log.cleaner.dedupe.buffer.size or add threads",
			"bytes", c.opts.DedupeBuffer, "threads", c.opts.Threads)
	}
	logger.Debug("Starting log cleaner threads", "threads", c.opts.Threads)
	for id := range c.opts.Threads {
		if _, running := c.threads[id]; !running {
			c.threads[id] = struct{}{}
			c.schedule(id, 0)
		}
	}
}

// optionsForNextPass returns the options for a thread's next pass. If the configured number of
// threads no longer includes this thread, it unregisters the thread and returns false.
func (c *Cleaner) optionsForNextPass(id int) (Options, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id >= c.opts.usableThreads() {
		delete(c.threads, id)
		return c.opts, false
	}
	return c.opts, true
}

func threadName(id int) string { return fmt.Sprintf("kafka-log-cleaner-thread-%d", id) }

// schedule makes a thread search for the dirtiest log after a delay.
func (c *Cleaner) schedule(id int, after time.Duration) {
	c.queue.After(after, threadName(id), func() {
		c.env.Go(threadName(id), func() { c.cleanDirtiest(id) })
	})
}

// cleanDirtiest starts a pass over the dirtiest log, if any is dirty.
func (c *Cleaner) cleanDirtiest(id int) {
	o, ok := c.optionsForNextPass(id)
	if !ok {
		return
	}
	selected := c.selectLog()
	if selected.log == nil && selected.held != nil {
		c.awaitSettings(id, selected.held, o.Backoff)
		return
	}
	c.countSearch(selected)
	if selected.log == nil {
		c.schedule(id, o.Backoff)
		return
	}
	if err := c.host.PrepareCleaning(selected.log, selected.dirt.FirstUncleanable); err != nil {
		c.finishPass(id, selected.log, nil, err)
		return
	}
	c.runPass(id, selected.log, newPass(c.env, selected, o))
}

// settingsRetry is how often a thread asks whether a log's settings are current again.
const settingsRetry = 20 * time.Millisecond

// awaitSettings makes a thread search again once the host allows a log's compaction, or after limit.
// The host refuses while any metadata record is unapplied, which is mostly for a moment. So the
// thread must not sleep as if no log were dirty. It asks about one log, because a search visits all.
func (c *Cleaner) awaitSettings(id int, held *storage.Log, limit time.Duration) {
	c.queue.After(settingsRetry, threadName(id), func() {
		c.env.Go(threadName(id), func() {
			if limit <= settingsRetry || c.host.CompactionFilter()(held) {
				c.cleanDirtiest(id)
				return
			}
			c.awaitSettings(id, held, limit-settingsRetry)
		})
	})
}

// runPass continues a pass until it is done or the throttle pauses it.
func (c *Cleaner) runPass(id int, l *storage.Log, p *pass) {
	for {
		bytes, done, err := p.step()
		c.countStep(p, bytes, done && err == nil)
		if done || err != nil {
			c.finishPass(id, l, p, err)
			return
		}
		if wait := c.pace(bytes); wait > 0 {
			c.env.AfterFunc(wait, func() {
				c.env.Go(threadName(id), func() { c.runPass(id, l, p) })
			})
			return
		}
	}
}

// pace charges bytes to the I/O throttle, and returns how long the thread must pause.
func (c *Cleaner) pace(bytes int64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.throttle.pace(c.env.Monotonic(), bytes, c.opts.MaxBytesPerSecond)
}

// finishPass handles the outcome of a pass, and schedules the thread's next search. After a failure
// only that log waits, so that the thread goes on with the others.
func (c *Cleaner) finishPass(id int, l *storage.Log, p *pass, err error) {
	switch {
	case err == nil:
		c.host.Cleaned(l)
		p.report()
	case errors.Is(err, storage.ErrCleaningAborted) || l.Unusable(): // the log was truncated, moved or closed
	case errors.Is(err, storage.ErrDiskFull): // the new segment is removed, and a later pass tries again
	case isCorruption(err):
		c.mu.Lock()
		c.uncleanable[l] = struct{}{}
		c.mu.Unlock()
		if reportDamage(l, err) {
			c.env.Logger().Warn("Paused compacting a log until its damaged records are repaired; check the disk",
				"partition", l.TopicPartition(), "error", err)
		} else {
			c.env.Logger().Warn("Stopped compacting a log with damaged records; shut the node down and run ottla storage check",
				"partition", l.TopicPartition(), "error", err)
		}
	default:
		err = fmt.Errorf("compact %s in %s: %w", l.TopicPartition(), filepath.Dir(l.Dir()), err)
		l.ReportDiskError(err)
	}
	c.mu.Lock()
	delete(c.busy, l)
	if err != nil {
		c.postponed[l] = c.env.Monotonic()
	}
	c.mu.Unlock()
	c.schedule(id, 0)
}

// reportDamage asks for the repair of the segment that an error names, and reports whether one will run.
// A repair ends with Retry.
func reportDamage(l *storage.Log, err error) bool {
	damage, ok := errors.AsType[*storage.DamageError](err)
	if !ok {
		return false
	}
	base, ok := layout.ParseOffsetName(filepath.Base(damage.File), layout.LogSuffix)
	return ok && l.ReportDamage(base)
}

// isCorruption distinguishes damaged records from I/O errors.
func isCorruption(err error) bool {
	var damage *storage.DamageError
	var bad *record.Error
	return errors.As(err, &damage) || errors.As(err, &bad)
}

// selection is the result of assessing all logs, like Kafka's LogToClean and PreCleanStats.
type selection struct {
	log       *storage.Log // the dirtiest log, or nil if none needs compaction
	held      *storage.Log // one of the logs that were left out because their settings may be outdated, or nil
	dirt      compaction.Dirt
	cleanable int   // the number of logs that need compaction
	delayed   int   // the number of logs that are past max.compaction.lag.ms
	maxDelay  int64 // the longest such delay, in ms
}

// Retry makes a log eligible again after its compaction has failed.
func (c *Cleaner) Retry(l *storage.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.uncleanable, l)
}

// FailedOn reports whether the compaction of a log has failed.
func (c *Cleaner) FailedOn(l *storage.Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, failed := c.uncleanable[l]
	return failed
}

// selectLog picks the dirtiest eligible log and marks it busy.
func (c *Cleaner) selectLog() selection {
	logs := c.host.Logs()
	held, mayCompact := map[*storage.Log]bool{}, c.host.CompactionFilter()
	for _, l := range logs {
		if l.Config().Compact && !mayCompact(l) {
			held[l] = true
		}
	}
	now := env.ExpiryTime(c.env).UnixMilli()
	c.mu.Lock()
	defer c.mu.Unlock()
	for l := range c.uncleanable {
		if !slices.Contains(logs, l) {
			delete(c.uncleanable, l)
		}
	}
	maps.DeleteFunc(c.postponed, func(_ *storage.Log, at time.Duration) bool { return c.env.Monotonic()-at >= c.opts.Backoff })
	var selected selection
	for _, l := range logs {
		_, busy := c.busy[l]
		_, uncleanable := c.uncleanable[l]
		_, postponed := c.postponed[l]
		cfg := l.Config()
		if busy || uncleanable || postponed || !cfg.Compact || cfg.Provisional || l.CleaningPaused() || l.Unusable() {
			continue
		}
		if held[l] {
			selected.held = l
			continue
		}
		d, err := c.assess(l, now, cfg)
		if err != nil {
			c.uncleanable[l] = struct{}{}
			reportDamage(l, err)
			c.env.Logger().Warn("Stopped compacting a log whose segments cannot be read; check the disk",
				"partition", l.TopicPartition(), "error", err)
			continue
		}
		selected.add(l, d, cfg.MinDirtyRatio)
	}
	if selected.log != nil {
		c.busy[selected.log] = struct{}{}
	}
	return selected
}

// add considers one log for the selection. A log needs compaction if its dirty ratio exceeds
// minRatio, or if it has cleanable records older than max.compaction.lag.ms.
func (s *selection) add(l *storage.Log, dirt compaction.Dirt, minRatio float64) {
	if dirt.Delay > 0 {
		s.delayed++
		s.maxDelay = max(s.maxDelay, dirt.Delay)
	}
	if ratio := dirt.Ratio(); dirt.Delay > 0 && dirt.CleanableBytes > 0 || ratio > minRatio {
		s.cleanable++
		if s.log == nil || ratio > s.dirt.Ratio() {
			s.log, s.dirt = l, dirt
		}
	}
}

// assess measures how dirty a log is.
func (c *Cleaner) assess(l *storage.Log, now int64, cfg *storage.LogConfig) (compaction.Dirt, error) {
	described, err := l.DescribeForCleaner(cfg)
	if err != nil {
		return compaction.Dirt{}, err
	}
	return compaction.Assess(described, now), nil
}

// throttle limits the I/O rate. paidUntil is the time at which the bytes transferred so far would
// be finished at exactly the permitted rate. A thread that is ahead of that time must pause.
type throttle struct{ paidUntil time.Duration }

// minWait is the shortest pause. A shorter pause is skipped, and adds to the next one.
const minWait = 10 * time.Millisecond

// pace accounts for bytes at time now, and returns the pause that keeps the rate within perSecond.
func (t *throttle) pace(now time.Duration, bytes int64, perSecond float64) time.Duration {
	seconds := min(float64(bytes)/max(perSecond, 1), math.MaxInt32)
	t.paidUntil = max(t.paidUntil, now) + duration.Scale(time.Second, seconds)
	if wait := t.paidUntil - now; wait >= minWait {
		return wait
	}
	return 0
}

// Uncleanable returns the sorted partitions whose compaction has failed. They are not retried until
// a repair or a restart.
func (c *Cleaner) Uncleanable() []storage.TopicPartition {
	var out []storage.TopicPartition
	c.mu.Lock()
	for l := range c.uncleanable {
		out = append(out, l.TopicPartition())
	}
	c.mu.Unlock()
	slices.SortFunc(out, storage.TopicPartition.Compare)
	return out
}
