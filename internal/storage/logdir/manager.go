package logdir

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/latency"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/cleaner"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ManagerOptions are the log directories of a node and how often what is done about them.
type ManagerOptions struct {
	Directories []DirectoryOptions
	// Settings are the effective settings of a topic as far as they are known when logs are loaded: the node's.
	Settings func(topic string) config.Topic

	ProducerExpiry        time.Duration  // producer.id.expiration.ms
	ProducerCheck         time.Duration  // producer.id.expiration.check.interval.ms
	InitialDelay          *time.Duration // log.initial.task.delay.ms, if it is given
	RetentionCheck        time.Duration  // log.retention.check.interval.ms
	FlushCheck            time.Duration  // log.flush.scheduler.interval.ms
	RecoveryPointInterval time.Duration  // log.flush.offset.checkpoint.interval.ms
	LogStartInterval      time.Duration  // log.flush.start.offset.checkpoint.interval.ms
	DeleteDelay           time.Duration  // log.segment.delete.delay.ms, of whole logs
	Cleaner               cleaner.Options
	RecoveryThreads       int // num.recovery.threads.per.data.dir: for loading and closing
	OpenFiles             int // how many files the logs keep open; 0: as many as seem good
	// Producers, which may be nil, bounds the producer state of all logs.
	Producers *producer.Ledger

	// OnOffline is told of a directory that failed, and whose logs went with it, sorted: the partitions' own, and copies on their way into
	// the directory. Any goroutine.
	OnOffline func(directory uuid.UUID, logs, futures []storage.TopicPartition, err error)
}

// DirectoryOptions name a log directory.
type DirectoryOptions struct {
	Path     string
	ID       uuid.UUID
	Err      error // it cannot be used
	Cordoned bool  // it takes no new logs
}

// ManagerOptionsFrom takes the intervals from a node's settings.
func ManagerOptionsFrom(n *config.Node) ManagerOptions {
	ms := func(key string) time.Duration {
		v := n.Long(key)
		if v > int64(math.MaxInt64/time.Millisecond) {
			return math.MaxInt64
		}
		return time.Duration(v) * time.Millisecond
	}
	var initialDelay *time.Duration
	if _, given := n.Given("log.initial.task.delay.ms"); given {
		initialDelay = new(ms("log.initial.task.delay.ms"))
	}
	return ManagerOptions{
		InitialDelay:   initialDelay,
		ProducerExpiry: ms("producer.id.expiration.ms"), ProducerCheck: ms("producer.id.expiration.check.interval.ms"),
		RetentionCheck: ms("log.retention.check.interval.ms"), FlushCheck: ms("log.flush.scheduler.interval.ms"),
		RecoveryPointInterval: ms("log.flush.offset.checkpoint.interval.ms"), LogStartInterval: ms("log.flush.start.offset.checkpoint.interval.ms"),
		DeleteDelay: ms("log.segment.delete.delay.ms"), RecoveryThreads: n.Int("num.recovery.threads.per.data.dir"),
		Cleaner: cleaner.OptionsFrom(n),
	}
}

// Manager keeps the log directories of a node and the logs in them. Its methods may be called from any goroutine.
type Manager struct {
	// FlushTimes counts how long the fsyncs of a log take.
	FlushTimes latency.Histogram
	// ReadErrors counts the reads that have failed with an I/O error.
	ReadErrors atomic.Int64

	env   env.Env
	fsys  env.FS
	files *filecache.Cache
	o     ManagerOptions

	onRetention atomic.Pointer[func(storage.TopicPartition)]
	queue       env.Queue

	cleaner *cleaner.Cleaner
	// tuned are the options that may change while the node runs.
	tuned atomic.Pointer[tuning]

	dirs []*directory
	// lostRecords: see LostRecords.
	lostRecords atomic.Bool

	// loading is held while logs are loaded; before all others.
	loading sync.Mutex
	// changes is held by who makes or removes a log, files included; before mu.
	changes sync.Mutex
	// writing is held by who writes leader epochs; before mu.
	writing sync.Mutex
	// mu is never held while something is read or written.
	mu        sync.Mutex
	logs      map[storage.TopicPartition]*entry
	futures   map[storage.TopicPartition]*entry // each to replace the log of its partition, which is in another directory
	preferred map[storage.TopicPartition]string // the directory in which a log is to be made
	dirty     map[*storage.Log]struct{}         // leader epochs to be written
	sorted    []*entry                          // the result of sortedLocked; nil after a change
	ended     bool
	// rivals are logs whose names others have, see rivals.go.
	rivals []*entry
}

// entry is a log and where it is.
type entry struct {
	log    *storage.Log
	dir    *directory
	future bool
}

// OpenManager locks the directories. Logs are there after Load. Errors: a directory that another process uses, or none that can be
// used.
func OpenManager(e env.Env, o ManagerOptions) (*Manager, error) {
	m := &Manager{env: e, fsys: e.FS(), files: filecache.New(e.FS(), o.OpenFiles), o: o, dirty: map[*storage.Log]struct{}{},
		logs: map[storage.TopicPartition]*entry{}, futures: map[storage.TopicPartition]*entry{}, preferred: map[storage.TopicPartition]string{}}
	m.tune(o)
	usable := 0
	for _, d := range o.Directories {
		dir := &directory{DirectoryOptions: d, logs: map[storage.TopicPartition]*storage.Log{}, stale: map[string]map[storage.TopicPartition]struct{}{}}
		m.dirs = append(m.dirs, dir)
		if dir.err = d.Err; d.Err != nil {
			m.env.Logger().Error("A log directory is offline", "dir", d.Path, "err", d.Err)
			continue
		}
		lock, err := LockDirectory(m.fsys, d.Path)
		switch {
		case errors.Is(err, env.ErrLocked):
			m.unlock()
			return nil, err
		case err != nil:
			m.env.Logger().Error("A log directory is offline", "dir", d.Path, "err", err)
			dir.err = err
		default:
			dir.lock = lock
			usable++
		}
	}
	if usable == 0 {
		err := errors.New("Shutdown broker because none of the specified log dirs from log.dirs can be created or validated") //nolint:staticcheck // Kafka's words
		for _, d := range m.dirs {
			err = fmt.Errorf("%w: %w", err, d.err)
		}
		return nil, err
	}
	m.queue = e.NewQueue("log-manager")
	m.cleaner = cleaner.New(e, m.queue, cleanerHost{m}, o.Cleaner)
	return m, nil
}

// unlock gives the directories to others.
func (m *Manager) unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		if d.lock != nil {
			_ = d.lock.Close()
			d.lock = nil
		}
	}
}

// Abandon gives the directories up as they are: logs are not closed in order, and will be recovered.
func (m *Manager) Abandon() {
	m.end()
	for _, e := range append(m.settled(), m.rivals...) {
		_ = e.log.CloseFiles()
	}
	m.unlock()
	m.queue.Close(nil)
}

// end lets nothing begin any more.
func (m *Manager) end() {
	m.changes.Lock()
	defer m.changes.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ended = true
}

// settled waits, after the end, for logs that are just being loaded, and gives all, sorted.
func (m *Manager) settled() []*entry {
	m.loading.Lock()
	defer m.loading.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sortedLocked()
}

// PreviousEpoch is the broker epoch of the last life if all directories were shut down in order then, else -1.
func (m *Manager) PreviousEpoch() int64 {
	epoch := int64(-1)
	for i, d := range m.dirs {
		e, clean, err := checkpoint.ReadCleanShutdown(m.fsys, d.Path)
		if m.failure(d) != nil || err != nil || !clean || i > 0 && e != epoch {
			m.env.Logger().Info("Unable to read the broker epoch in " + d.Path + ".")
			return -1
		}
		epoch = e
	}
	return epoch
}

// Log finds the log of a partition; nil if there is none.
func (m *Manager) Log(tp storage.TopicPartition) *storage.Log {
	if e := m.entry(tp); e != nil {
		return e.log
	}
	return nil
}

func (m *Manager) entry(tp storage.TopicPartition) *entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.logs[tp]
}

// DirectoryOf is the id of the directory that a log is in; false if there is none.
func (m *Manager) DirectoryOf(tp storage.TopicPartition) (uuid.UUID, bool) {
	e := m.entry(tp)
	if e == nil {
		return uuid.Zero, false
	}
	return e.dir.ID, true
}

// book is where a log is found. mu is held.
func (m *Manager) book(future bool) map[storage.TopicPartition]*entry {
	if future {
		return m.futures
	}
	return m.logs
}

// tuning are the ManagerOptions that may change while the node runs, but for the cleaner's.
type tuning struct {
	producerExpiry, deleteDelay time.Duration
	recoveryThreads             int
}

func (m *Manager) tune(o ManagerOptions) {
	m.tuned.Store(&tuning{o.ProducerExpiry, o.DeleteDelay, o.RecoveryThreads})
}

// ConfigureNode changes what may change of a node's own settings while it runs (KIP-226). How long producers are remembered counts for a log
// when its topic is configured next.
func (m *Manager) ConfigureNode(n *config.Node) {
	o := ManagerOptionsFrom(n)
	m.tune(o)
	m.cleaner.Configure(o.Cleaner)
	m.cordon(n.CordonedLogDirs())
}

// logConfig takes what a log needs from the settings of its topic and of the node.
func (m *Manager) logConfig(settings config.Topic) storage.LogConfig {
	return storage.LogConfigFrom(settings, m.tuned.Load().producerExpiry)
}

// Configure changes the settings of the logs of a topic. It skips a log that OpenAll has not
// returned, which may belong to an earlier topic of that name.
func (m *Manager) Configure(topic string, settings config.Topic) {
	cfg := m.logConfig(settings)
	for _, e := range m.all() {
		if e.log.TopicPartition().Topic == topic && !e.log.Config().Provisional {
			e.log.Configure(cfg)
		}
	}
}

// sortedLocked are all logs by topic and partition, copies under way behind those of partitions. mu is held.
func (m *Manager) sortedLocked() []*entry {
	byName := func(a, b *entry) int { return a.log.TopicPartition().Compare(b.log.TopicPartition()) }
	if m.sorted == nil {
		m.sorted = slices.Concat(slices.SortedFunc(maps.Values(m.logs), byName), slices.SortedFunc(maps.Values(m.futures), byName))
	}
	return slices.Clone(m.sorted)
}

// OpenFileCount returns how many files the logs have open.
func (m *Manager) OpenFileCount() int { return m.files.Count() }
