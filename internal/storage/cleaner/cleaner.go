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
// dirtiest logs with cleanup.policy=compact, and compacts them. One compaction of one log is called a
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
	waiting     map[int]env.Timer              // threads that wait for current settings; see Wake
	fullDisks   fullDisks
	throttle    throttle

	round round

	statsMu sync.Mutex
	stats   Stats
}

// Host owns the logs and their checkpoint files.
type Host interface {
	// Logs returns all logs in a stable order.
	Logs() []*storage.Log
	// CompactionFilter returns a function for one selection, which is false for the logs whose
	// cleanup.policy may be outdated.
	CompactionFilter() func(*storage.Log) bool
	// PrepareCleaning is called before a flushed log is compacted below offset. It checkpoints the
	// log's recovery point.
	PrepareCleaning(l *storage.Log, offset int64) error
	// Cleaned is called after a pass, which has moved the log's cleaned offset.
	Cleaned(l *storage.Log)
	// Idle is called when a thread finds no log to compact. It checkpoints the cleaned offsets that have moved.
	Idle()
}

// New returns a cleaner that is not started. Closing the queue stops it.
func New(e env.Env, queue env.Queue, host Host, o Options) *Cleaner {
	return &Cleaner{
		env: e, queue: queue, host: host, opts: o, busy: map[*storage.Log]struct{}{},
		uncleanable: map[*storage.Log]struct{}{}, postponed: map[*storage.Log]time.Duration{}, waiting: map[int]env.Timer{},
		fullDisks: fullDisks{failures: map[*storage.Log]ownFailures{}},
	}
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

// schedule makes a thread look for dirty logs after a delay.
func (c *Cleaner) schedule(id int, after time.Duration) env.Timer {
	return c.queue.After(after, threadName(id), func() {
		c.env.Go(threadName(id), func() { c.cleanDirtiest(id) })
	})
}

// cleanDirtiest starts the passes over the dirtiest logs, if any is dirty.
func (c *Cleaner) cleanDirtiest(id int) {
	o, ok := c.optionsForNextPass(id)
	if !ok {
		return
	}
	selected, held := c.selectBatch(o)
	if len(selected) > 0 {
		c.startBatch(id, selected, o)
		return
	}
	c.host.Idle()
	if held != nil {
		c.awaitSettings(id, held, o.Backoff)
		return
	}
	c.schedule(id, o.Backoff)
}

// awaitSettings makes a thread search again at the next Wake, or after limit. The host mostly holds a log back only
// for a moment, so the thread must not sleep as if no log were dirty.
func (c *Cleaner) awaitSettings(id int, held *storage.Log, limit time.Duration) {
	c.mu.Lock()
	c.waiting[id] = c.schedule(id, limit)
	c.mu.Unlock()
	if c.host.CompactionFilter()(held) { // the host's Wake may have come during the search
		c.Wake()
	}
}

// Wake tells the threads that the host no longer holds logs back. It does not block.
func (c *Cleaner) Wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(c.waiting)) {
		if c.waiting[id].Stop() {
			c.schedule(id, 0)
		}
	}
	clear(c.waiting)
}

// pace charges bytes to the I/O throttle, and returns how long the thread must pause.
func (c *Cleaner) pace(bytes int64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.throttle.pace(c.env.Monotonic(), bytes, c.opts.MaxBytesPerSecond)
}

// finishPass handles the outcome of a pass. After a failure only that log waits, so that the thread
// goes on with the others.
func (c *Cleaner) finishPass(p *pass, err error) {
	l := p.l
	switch {
	case err == nil:
		c.host.Cleaned(l)
		p.report()
	case errors.Is(err, storage.ErrCleaningAborted) || l.Unusable(): // the log was truncated, moved or closed
	case errors.Is(err, storage.ErrDiskFull): // the new segment is removed, and a later pass tries again
		c.noteFullDisk(l)
	case isCorruption(err):
		c.markUncleanable(l)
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
	} else {
		delete(c.fullDisks.failures, l)
	}
	c.mu.Unlock()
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
