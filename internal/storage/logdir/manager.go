package logdir

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/cleaner"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/kept"
	"github.com/ottla-io/ottla/internal/storage/logends"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/recent"
	"github.com/ottla-io/ottla/internal/storage/space"
	"github.com/ottla-io/ottla/internal/storage/stall"
	"github.com/ottla-io/ottla/internal/structures/latency"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ManagerOptions holds a node's log directories and the intervals of their periodic tasks.
type ManagerOptions struct {
	Directories []DirectoryOptions
	// Settings returns a topic's settings. While the logs are loaded, they hold only the node's
	// defaults, because the metadata is not known yet.
	Settings func(topic string) config.Topic

	ProducerExpiry        time.Duration  // producer.id.expiration.ms
	ProducerCheck         time.Duration  // producer.id.expiration.check.interval.ms
	InitialDelay          *time.Duration // log.initial.task.delay.ms, or nil if it is not set
	RetentionCheck        time.Duration  // log.retention.check.interval.ms
	FlushCheck            time.Duration  // log.flush.scheduler.interval.ms
	RecoveryPointInterval time.Duration  // log.flush.offset.checkpoint.interval.ms
	LogStartInterval      time.Duration  // log.flush.start.offset.checkpoint.interval.ms
	DeleteDelay           time.Duration  // log.segment.delete.delay.ms: how long the directory of a deleted log stays
	Cleaner               cleaner.Options
	RecoveryThreads       int  // num.recovery.threads.per.data.dir, for loading and closing
	LoadsWidely           bool // that setting is not given, so more logs load at once
	OpenFiles             int  // the limit on the logs' open files; 0 for the default
	// Ends, which may be nil, keeps the end offsets of all logs for the next process.
	Ends *logends.Table
	// Producers, which may be nil, bounds the producer state of all logs.
	Producers *producer.Ledger
	// Space, which may be nil, keeps a reserve on each disk. The Manager's Env must have its FS.
	Space       *space.Monitor
	CheckStarts bool // ottla.deletion.guard.enable
	Conditions  *condition.Set
	// TopicName, which may be nil, returns the name of the topic with an id. ok is false if the metadata lacks it.
	TopicName func(id uuid.UUID) (name string, ok bool)
	// SettingsCurrent, which may be nil, reports whether the logs have the settings that the cluster
	// has committed. It is called from any goroutine, and must not block.
	SettingsCurrent func() bool
	// JournalBytes is the size of each directory's journal, or 0 for none. JournalFixedBytes is the part that
	// always has disk blocks, or 0 for journal.FixedBytes.
	JournalBytes, JournalFixedBytes int64

	// OnOffline is called, on any goroutine, when a directory has failed. logs lists the partitions
	// whose logs it held, and futures those that were being moved into it. Both are sorted.
	OnOffline func(directory uuid.UUID, logs, futures []storage.TopicPartition, err error)
}

// DirectoryOptions describes one log directory.
type DirectoryOptions struct {
	Path     string
	ID       uuid.UUID
	Err      error // set if it is offline from the start
	Cordoned bool  // it takes no new logs
}

// ManagerOptionsFrom reads the options from a node's settings.
func ManagerOptionsFrom(n *config.Node) ManagerOptions {
	ms := n.Duration
	var initialDelay *time.Duration
	if _, given := n.Given("log.initial.task.delay.ms"); given {
		initialDelay = new(ms("log.initial.task.delay.ms"))
	}
	_, hasRecoveryThreads := n.Given("num.recovery.threads.per.data.dir")
	var journalBytes int64
	if n.Bool("ottla.log.journal.enable") {
		journalBytes = n.Long("ottla.log.journal.bytes")
	}
	return ManagerOptions{
		JournalBytes:          journalBytes,
		CheckStarts:           n.Bool("ottla.deletion.guard.enable"),
		InitialDelay:          initialDelay,
		ProducerExpiry:        ms("producer.id.expiration.ms"),
		ProducerCheck:         ms("producer.id.expiration.check.interval.ms"),
		RetentionCheck:        ms("log.retention.check.interval.ms"),
		FlushCheck:            ms("log.flush.scheduler.interval.ms"),
		RecoveryPointInterval: ms("log.flush.offset.checkpoint.interval.ms"),
		LogStartInterval:      ms("log.flush.start.offset.checkpoint.interval.ms"),
		DeleteDelay:           ms("log.segment.delete.delay.ms"),
		RecoveryThreads:       n.Int("num.recovery.threads.per.data.dir"),
		LoadsWidely:           !hasRecoveryThreads,
		Cleaner:               cleaner.OptionsFrom(n),
	}
}

// Manager is Kafka's LogManager: it owns a node's log directories and their logs. It is safe for
// concurrent use.
type Manager struct {
	// FlushTimes records the duration of the logs' fsyncs.
	FlushTimes latency.Histogram
	// ReadErrors counts the reads that have failed with an I/O error.
	ReadErrors atomic.Int64

	recent recent.Pool
	aside  asideWatch
	kept   *kept.Keeper
	// Stalls measures how long appends wait for each directory.
	Stalls *stall.Monitor
	// JournalStats counts the work of the directories' journals.
	JournalStats journal.Stats

	env   env.Env
	fsys  env.FS
	files *filecache.Cache
	opts  ManagerOptions

	onDamage    atomic.Pointer[func(l *storage.Log, base int64) bool]
	onRetention atomic.Pointer[func(storage.TopicPartition)]
	queue       env.Queue

	cleaner *cleaner.Cleaner
	// dynamic holds the options that can change at run time.
	dynamic atomic.Pointer[dynamicOptions]

	dirs   []*directory
	events eventLog
	// retentionWait is the state of a retention check that waits for current settings.
	retentionWait retentionWait
	// lostRecords is the result of LostRecords.
	lostRecords  atomic.Bool
	followsCrash atomic.Bool

	// loadingMu is held while logs are loaded, or a journal is created. It is taken before all other locks.
	loadingMu sync.Mutex
	// changesMu is held while a log and its files are created or removed. It is taken before mu.
	changesMu sync.Mutex
	// epochWritesMu is held while leader epoch checkpoints are written. It is taken before mu.
	epochWritesMu sync.Mutex
	// mu guards the fields below, and is never held during I/O.
	mu          sync.Mutex
	logs        map[storage.TopicPartition]*entry
	futures     map[storage.TopicPartition]*entry // future logs: the copies being made by moves between directories
	preferred   map[storage.TopicPartition]string // the directory in which to create a log; see Prefer
	dirtyEpochs map[*storage.Log]struct{}         // logs whose leader epochs need writing
	sorted      []*entry                          // the cached result of sortedLocked; nil after a change
	stopped     bool
	// duplicates holds the logs whose partition already had a log in another directory at load
	// time. They stay here until the metadata shows which to keep; see duplicates.go.
	duplicates []*entry
	setAside   map[setAsideKey]setAsideLog // the logs that StartOver has set aside
}

// entry is a log and its directory.
type entry struct {
	log    *storage.Log
	dir    *directory
	future bool
}

// Values for the parameters named future, which select one of a partition's two possible logs.
const (
	currentLog = false
	futureLog  = true
)

// OpenManager locks the directories; Load then opens their logs. It fails if another process holds
// a directory, or if none is usable.
func OpenManager(e env.Env, o ManagerOptions) (*Manager, error) {
	m := &Manager{
		env: e, fsys: e.FS(), files: filecache.New(e.FS(), o.OpenFiles), opts: o, events: eventLog{env: e},
		Stalls: stall.NewMonitor(e),
		logs:   map[storage.TopicPartition]*entry{}, futures: map[storage.TopicPartition]*entry{},
		preferred: map[storage.TopicPartition]string{}, dirtyEpochs: map[*storage.Log]struct{}{},
		setAside: map[setAsideKey]setAsideLog{},
	}
	m.kept = kept.NewKeeper(e, keptHost{m}, o.Conditions)
	m.setDynamic(o)
	usable := 0
	for _, d := range o.Directories {
		dir := &directory{
			DirectoryOptions: d, err: d.Err, stalls: m.Stalls.NewMeter(d.Path),
			logs: map[storage.TopicPartition]*storage.Log{}, staleEntries: map[string]map[storage.TopicPartition]struct{}{},
			late: lateCheckpoints{outdated: map[string]bool{}},
		}
		m.dirs = append(m.dirs, dir)
		if d.Err != nil {
			m.env.Logger().Error("Log directory is offline; repair it and restart the node", "dir", d.Path, "error", d.Err)
			continue
		}
		lock, err := LockDirectory(m.fsys, d.Path)
		switch {
		case errors.Is(err, env.ErrLocked):
			m.unlock()
			return nil, err
		case err != nil:
			m.env.Logger().Error("Log directory is offline; repair it and restart the node", "dir", d.Path, "error", err)
			dir.err = err
		default:
			dir.lockFile = lock
			usable++
		}
	}
	if usable == 0 {
		err := errors.New("no directory in log.dirs is usable")
		for _, d := range m.dirs {
			err = fmt.Errorf("%w: %w", err, d.err)
		}
		return nil, err
	}
	m.queue = e.NewQueue("log-manager")
	m.cleaner = cleaner.New(e, m.queue, cleanerHost{m}, o.Cleaner)
	return m, nil
}

// unlock releases the directories' lock files.
func (m *Manager) unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		if d.lockFile != nil {
			_ = d.lockFile.Close()
			d.lockFile = nil
		}
	}
}

// Abandon releases the directories without a clean shutdown, so the next start recovers their logs.
func (m *Manager) Abandon() {
	m.stop()
	m.events.flush()
	for _, e := range append(m.awaitLoading(), m.duplicates...) {
		_ = e.log.CloseFiles()
	}
	for _, d := range m.dirs {
		_ = d.journal.Load().Close()
	}
	m.unlock()
	m.queue.Close(nil)
}

// stop prevents new logs and new periodic work.
func (m *Manager) stop() {
	m.Stalls.Close()
	m.kept.Stop()
	m.changesMu.Lock()
	defer m.changesMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
}

// awaitLoading waits for a load in progress to end, which it does early after stop. It then returns
// all logs, sorted.
func (m *Manager) awaitLoading() []*entry {
	m.loadingMu.Lock()
	defer m.loadingMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sortedLocked()
}

// PreviousEpoch returns the broker epoch of the last clean shutdown. It returns -1 unless every
// directory has a clean-shutdown marker with the same epoch.
func (m *Manager) PreviousEpoch() int64 {
	epoch := int64(-1)
	for i, d := range m.dirs {
		e, clean, err := checkpoint.ReadCleanShutdown(m.fsys, d.Path)
		if m.failure(d) != nil || err != nil || !clean || i > 0 && e != epoch {
			m.env.Logger().Debug("Log directory has no broker epoch from a clean shutdown", "dir", d.Path)
			return -1
		}
		epoch = e
	}
	return epoch
}

// Log returns the log of a partition, or nil.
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

// DirectoryOf returns the id of the directory that holds a partition's log, if there is one.
func (m *Manager) DirectoryOf(tp storage.TopicPartition) (uuid.UUID, bool) {
	e := m.entry(tp)
	if e == nil {
		return uuid.Zero, false
	}
	return e.dir.ID, true
}

// entries returns the map of current logs or of future logs. mu is held.
func (m *Manager) entries(future bool) map[storage.TopicPartition]*entry {
	if future {
		return m.futures
	}
	return m.logs
}

// dynamicOptions holds the ManagerOptions that can change at run time, except the cleaner's.
type dynamicOptions struct {
	producerExpiry, deleteDelay time.Duration
	recoveryThreads             int
}

func (m *Manager) setDynamic(o ManagerOptions) {
	threads := o.RecoveryThreads
	if o.LoadsWidely { // loading mostly waits for fsyncs, as a creation does
		const filesPerThread = 16 // of the limit, most of which belongs to connections and to the cache of open files
		threads = max(threads, min(createConcurrency, m.env.FS().FileLimit()/filesPerThread/max(len(m.opts.Directories), 1)))
	}
	m.dynamic.Store(&dynamicOptions{o.ProducerExpiry, o.DeleteDelay, threads})
}

// ConfigureNode applies the node's dynamic settings (KIP-226). A new producer.id.expiration.ms
// reaches a log when its topic is next configured.
func (m *Manager) ConfigureNode(n *config.Node) {
	o := ManagerOptionsFrom(n)
	m.setDynamic(o)
	m.cleaner.Configure(o.Cleaner)
	m.cordon(n.CordonedLogDirs())
}

// logConfig builds a log's settings from those of its topic and the node.
func (m *Manager) logConfig(settings config.Topic) storage.LogConfig {
	return storage.LogConfigFrom(settings, m.dynamic.Load().producerExpiry)
}

// Configure changes the settings of the logs of a topic that has so many partitions. It skips a log that was
// loaded from disk and has not been passed through OpenAll yet, because that log may belong to a deleted topic of
// the same name.
func (m *Manager) Configure(topic string, partitions int, settings config.Topic) {
	if m.Stopped() {
		return
	}
	cfg := m.logConfig(settings)
	for index := range int32(partitions) {
		tp := storage.TopicPartition{Topic: topic, Partition: index}
		for _, e := range []*entry{m.find(tp, currentLog), m.find(tp, futureLog)} {
			if e != nil && !e.log.Config().Provisional {
				e.log.Configure(cfg)
			}
		}
	}
}

// sortedLocked returns the current logs and then the future logs, each sorted by partition. mu is
// held.
func (m *Manager) sortedLocked() []*entry {
	byName := func(a, b *entry) int { return a.log.TopicPartition().Compare(b.log.TopicPartition()) }
	if m.sorted == nil {
		m.sorted = slices.Concat(slices.SortedFunc(maps.Values(m.logs), byName),
			slices.SortedFunc(maps.Values(m.futures), byName))
	}
	return slices.Clone(m.sorted)
}

// OpenFileCount returns how many files the logs have open.
func (m *Manager) OpenFileCount() int { return m.files.Count() }
