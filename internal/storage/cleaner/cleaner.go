package cleaner

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/compaction"
)

// Options say how much the compaction of logs may use. Without threads nothing is compacted.
type Options struct {
	Threads           int           // log.cleaner.threads, 0 with log.cleaner.enable=false
	DedupeBuffer      int64         // log.cleaner.dedupe.buffer.size: bytes of all maps of keys together
	LoadFactor        float64       // log.cleaner.io.buffer.load.factor: the part of a map that is used
	IOBuffer          int           // log.cleaner.io.buffer.size: bytes of all buffers together
	MaxBytesPerSecond float64       // log.cleaner.io.max.bytes.per.second: read and written, of all threads together
	Backoff           time.Duration // log.cleaner.backoff.ms: after nothing was to be done
}

// OptionsFrom takes the options from a node's settings.
func OptionsFrom(n *config.Node) Options {
	o := Options{
		Threads: n.Int("log.cleaner.threads"), DedupeBuffer: n.Long("log.cleaner.dedupe.buffer.size"), LoadFactor: n.Double("log.cleaner.io.buffer.load.factor"),
		IOBuffer: n.Int("log.cleaner.io.buffer.size"), MaxBytesPerSecond: n.Double("log.cleaner.io.max.bytes.per.second"),
		Backoff: time.Duration(n.Long("log.cleaner.backoff.ms")) * time.Millisecond,
	}
	if !n.Bool("log.cleaner.enable") {
		o.Threads = 0
	}
	return o
}

// memory is for the map of one thread.
func (o Options) memory() int64 {
	return min(o.DedupeBuffer/int64(max(o.Threads, 1)), math.MaxInt32)
}

// buffer is what one thread reads at once.
func (o Options) buffer() int {
	return max(o.IOBuffer/max(o.Threads, 1)/2, record.BatchHeaderSize)
}

// usable is how many threads there can be.
func (o Options) usable() int {
	if o.Threads < 1 || !compaction.Usable(o.memory(), o.LoadFactor) {
		return 0
	}
	return o.Threads
}

// Cleaner compacts the logs of a Host with cleanup.policy=compact: again and again the dirtiest one.
type Cleaner struct {
	env   env.Env
	queue env.Queue
	host  Host

	mu          sync.Mutex
	o           Options          // of passes that begin from now on
	threads     map[int]struct{} // that look for dirty logs; nil before the start
	busy        map[*storage.Log]struct{}
	uncleanable map[*storage.Log]struct{} // cleaning them has failed
	throttle    throttle

	statsMu sync.Mutex // mu is held while logs are assessed
	stats   Stats
}

// Host owns the logs and their checkpoint files.
type Host interface {
	// Logs returns all logs in a stable order.
	Logs() []*storage.Log
	// Secure makes durable what the compaction of a log below offset relies on.
	Secure(l *storage.Log, offset int64) error
	// Cleaned checkpoints the cleaned offset of a log after a pass.
	Cleaned(l *storage.Log)
}

// New returns a cleaner that is not started. Closing the queue stops it.
func New(e env.Env, queue env.Queue, host Host, o Options) *Cleaner {
	return &Cleaner{env: e, queue: queue, host: host, o: o, busy: map[*storage.Log]struct{}{}, uncleanable: map[*storage.Log]struct{}{}}
}

// Threads returns the number of running cleaner threads.
func (c *Cleaner) Threads() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.threads)
}

// Start begins as many jobs as there are threads.
func (c *Cleaner) Start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.threads = map[int]struct{}{}
	c.beginThreads()
}

// Configure changes the options while logs are cleaned. Threads that are too many end after their pass.
func (c *Cleaner) Configure(o Options) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o == c.o {
		return
	}
	if o.MaxBytesPerSecond != c.o.MaxBytesPerSecond {
		c.env.Logger().Info(fmt.Sprintf("Updating logCleanerIoMaxBytesPerSecond: %.1f", o.MaxBytesPerSecond))
	}
	c.o, c.throttle = o, throttle{}
	if c.threads != nil {
		c.beginThreads()
	}
}

// beginThreads begins those that are missing. mu is held.
func (c *Cleaner) beginThreads() {
	if c.o.Threads < 1 {
		return
	}
	logger := c.env.Logger()
	if c.o.usable() == 0 {
		logger.Error("offset map is too small to fit in even a single message, so log cleaning will never make progress. You can increase log.cleaner.dedupe.buffer.size or decrease log.cleaner.threads")
		return
	}
	if c.o.DedupeBuffer/int64(c.o.Threads) > math.MaxInt32 {
		logger.Warn("Cannot use more than 2G of cleaner buffer space per cleaner thread, ignoring excess buffer space...")
	}
	logger.Info("Starting the log cleaner")
	for id := range c.o.Threads {
		if _, there := c.threads[id]; !there {
			c.threads[id] = struct{}{}
			c.later(id, 0)
		}
	}
}

// options are those of a pass that begins now; false if the thread is one too many, and ends.
func (c *Cleaner) options(id int) (Options, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id >= c.o.usable() {
		delete(c.threads, id)
		return c.o, false
	}
	return c.o, true
}

func threadName(id int) string { return fmt.Sprintf("kafka-log-cleaner-thread-%d", id) }

// later looks for a dirty log after a while.
func (c *Cleaner) later(id int, after time.Duration) {
	c.queue.After(after, threadName(id), func() {
		c.env.Go(threadName(id), func() { c.look(id) })
	})
}

// look cleans the dirtiest log if there is a dirty one.
func (c *Cleaner) look(id int) {
	o, ok := c.options(id)
	if !ok {
		return
	}
	f := c.grab()
	c.countSearch(f)
	if f.log == nil {
		c.later(id, o.Backoff)
		return
	}
	logger := slog.New(prefixed{c.env.Logger().Handler(), fmt.Sprintf("Cleaner %d: ", id)})
	if err := c.host.Secure(f.log, f.dirt.FirstUncleanable); err != nil {
		c.done(id, f.log, nil, err)
		return
	}
	c.proceed(id, f.log, newCleaning(c.env, f, logger, o))
}

// proceed goes on with a pass, until it is over or has to wait because it was too fast.
func (c *Cleaner) proceed(id int, l *storage.Log, p *cleaning) {
	for {
		bytes, done, err := p.step()
		c.countStep(p, bytes, done && err == nil)
		if done || err != nil {
			c.done(id, l, p, err)
			return
		}
		if wait := c.pace(bytes); wait > 0 {
			c.env.AfterFunc(wait, func() {
				c.env.Go(threadName(id), func() { c.proceed(id, l, p) })
			})
			return
		}
	}
}

func (c *Cleaner) pace(bytes int64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.throttle.pace(c.env.Monotonic(), bytes, c.o.MaxBytesPerSecond)
}

// done takes note of the end of a pass, and looks for the next log.
func (c *Cleaner) done(id int, l *storage.Log, p *cleaning, err error) {
	logger := slog.New(prefixed{c.env.Logger().Handler(), fmt.Sprintf("[%s]: ", threadName(id))})
	switch {
	case err == nil:
		c.host.Cleaned(l)
		p.report(id, logger)
	case errors.Is(err, storage.ErrCleaningAborted) || l.Gone():
	case isSenseless(err):
		logger.Warn(fmt.Sprintf("Unexpected exception thrown when cleaning log %s. Marking its partition (%s) as uncleanable", l.TopicPartition(), l.TopicPartition()), "err", err)
		c.mu.Lock()
		c.uncleanable[l] = struct{}{}
		c.mu.Unlock()
	default:
		err = fmt.Errorf("Failed to clean up log for %s in dir %s due to IOException: %w", l.TopicPartition(), filepath.Dir(l.Dir()), err) //nolint:staticcheck // Kafka's words
		l.ReportDiskError(err)
	}
	c.mu.Lock()
	delete(c.busy, l)
	backoff := c.o.Backoff
	c.mu.Unlock()
	if err != nil {
		c.later(id, backoff)
		return
	}
	c.later(id, 0)
}

// isSenseless tells an error of what is in a log from one of the disk.
func isSenseless(err error) bool {
	var damage *storage.DamageError
	var bad *record.Error
	return errors.As(err, &damage) || errors.As(err, &bad)
}

// found is what a look at all logs has found.
type found struct {
	log  *storage.Log // the dirtiest; nil if nothing has to be cleaned
	dirt compaction.Dirt
	// so many are dirty; in so many max.compaction.lag.ms is over, in one for so many ms.
	cleanable, delayed int
	maxDelay           int64
}

// FailedOn says whether cleaning a log has failed.
func (c *Cleaner) FailedOn(l *storage.Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, failed := c.uncleanable[l]
	return failed
}

// grab chooses the dirtiest log of those that may be cleaned now.
func (c *Cleaner) grab() found {
	logs := c.host.Logs()
	now := c.env.Now().UnixMilli()
	c.mu.Lock()
	defer c.mu.Unlock()
	for l := range c.uncleanable {
		if !slices.Contains(logs, l) {
			delete(c.uncleanable, l)
		}
	}
	var f found
	for _, l := range logs {
		_, busy := c.busy[l]
		_, uncleanable := c.uncleanable[l]
		cfg := l.Config()
		if busy || uncleanable || !cfg.Compact || cfg.Provisional || l.Held() || l.Gone() {
			continue
		}
		d, err := c.assess(l, now, cfg)
		if err != nil {
			c.uncleanable[l] = struct{}{}
			c.env.Logger().Warn(fmt.Sprintf("Failed to calculate log cleaning stats for partition %s. Marking its partition as uncleanable", l.TopicPartition()), "err", err)
			continue
		}
		f.add(l, d, cfg.MinDirtyRatio)
	}
	if f.log != nil {
		c.busy[f.log] = struct{}{}
	}
	return f
}

// add takes a log into account.
func (f *found) add(l *storage.Log, d compaction.Dirt, minRatio float64) {
	if d.Delay > 0 {
		f.delayed++
		f.maxDelay = max(f.maxDelay, d.Delay)
	}
	if ratio := d.Ratio(); d.Delay > 0 && d.CleanableBytes > 0 || ratio > minRatio {
		f.cleanable++
		if f.log == nil || ratio > f.dirt.Ratio() {
			f.log, f.dirt = l, d
		}
	}
}

// assess says how dirty a log is. What the checkpoint says of it and cannot be is forgotten.
func (c *Cleaner) assess(l *storage.Log, now int64, cfg *storage.LogConfig) (compaction.Dirt, error) {
	described, err := l.DescribeForCleaner(cfg)
	if err != nil {
		return compaction.Dirt{}, err
	}
	d := compaction.Assess(described, now)
	switch {
	case d.BelowStart && !cfg.Delete:
		c.env.Logger().Warn(fmt.Sprintf("Resetting first dirty offset of %s to log start offset %d since the checkpointed offset %d is invalid.", l.TopicPartition(), described.Start, described.Noted))
	case d.BehindEnd:
		c.env.Logger().Warn(fmt.Sprintf("The last checkpoint dirty offset for partition %s is %d, which is larger than the log end offset %d. Resetting to the log start offset %d.",
			l.TopicPartition(), described.Noted, described.End, described.Start))
	}
	if d.BelowStart || d.BehindEnd {
		l.SetCleanedOffset(d.FirstDirty)
	}
	return d, nil
}

// throttle spreads work over time.
type throttle struct{ free time.Duration }

// worthWaiting is how long a wait has to be to be worth it.
const worthWaiting = 10 * time.Millisecond

// pace takes note of some bytes at a time, and says how long to wait so that there are no more than perSecond.
func (t *throttle) pace(now time.Duration, bytes int64, perSecond float64) time.Duration {
	seconds := min(float64(bytes)/max(perSecond, 1), math.MaxInt32)
	t.free = max(t.free, now) + time.Duration(seconds*float64(time.Second))
	if wait := t.free - now; wait >= worthWaiting {
		return wait
	}
	return 0
}

// Uncleanable are the partitions whose logs could not be cleaned, and are not tried again in this life; sorted.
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
