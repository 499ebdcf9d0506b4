package kept

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// recheckInterval is how often a Keeper that has records checks whether an operator has removed them.
const recheckInterval = time.Minute

// Host is the broker whose records a Keeper owns. The Keeper holds no lock when it calls it.
type Host interface {
	// Directories returns the paths of the online log directories.
	Directories() []string
	// LogsWithKeptFiles returns the logs in a log directory whose own directories may have kept files.
	LogsWithKeptFiles(dir string) []Log
	// Topic returns the topic with an id. ok is false if the metadata lacks it.
	Topic(id uuid.UUID) (topic Topic, ok bool)
	// MayDelete reports whether retention may act on the settings in a log directory.
	MayDelete(dir string) bool
	// HasSpace reports whether a small file can be written to a log directory without waiting for space.
	HasSpace(dir string) bool
}

// Log is a log that the broker serves.
type Log interface {
	Dir() string
	TopicPartition() layout.TopicPartition
	TopicID() uuid.UUID
}

// Topic has the settings by which retention would treat a topic's log on this broker.
type Topic struct {
	Name        string
	IsUsable    bool  // false for a tiered topic on a broker without a tier
	HasDelete   bool  // in its cleanup.policy
	RetentionMs int64 // negative for none
}

// Keeper owns the kept records of a broker. It is safe for concurrent use, and only Stop blocks.
type Keeper struct {
	env        env.Env
	host       Host
	conditions *condition.Set

	directories map[string]*directory // belongs to the running pass

	// writeMu is held while a pass writes a directory's times. It is taken before mu.
	writeMu sync.Mutex

	mu                   sync.Mutex
	isStarted, isStopped bool
	isRunning            bool // a pass runs
	isRecheckPlanned     bool
	isEmpty              bool  // the last pass has found nothing, and nothing was set aside since it began
	next                 *work // nil unless another pass is needed
	deleted              deletedTopics
	list                 []condition.Kept
}

// work is what callers have asked of the next pass.
type work struct {
	causes           map[string]string // by path
	appliesRetention bool
}

// NewKeeper returns a Keeper that lists nothing before Start.
func NewKeeper(e env.Env, host Host, conditions *condition.Set) *Keeper {
	return &Keeper{env: e, host: host, conditions: conditions, directories: map[string]*directory{}}
}

// Start lists the kept records. Call it once the logs are loaded and the metadata is known.
func (k *Keeper) Start() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isStarted = true
	k.nextWork()
	k.run()
}

// Stop ends the Keeper's work. It writes no file after Stop has returned.
func (k *Keeper) Stop() {
	k.writeMu.Lock()
	defer k.writeMu.Unlock()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isStopped = true
}

// Note must follow each creation or removal of kept records at a path. cause, which may be empty, says why they were
// set aside.
func (k *Keeper) Note(path, cause string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isEmpty = false
	k.nextWork().causes[path] = cause
	if k.isStarted {
		k.run()
	}
}

// ApplyRetention deletes the records that are older than their topic's retention.ms.
func (k *Keeper) ApplyRetention() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isStarted && !k.isEmpty {
		k.nextWork().appliesRetention = true
		k.run()
	}
}

// DeleteTopics deletes the records of topics whose deletion the broker has replayed. That also covers the records
// that appear within the given time, when the directory of a deleted log is removed.
func (k *Keeper) DeleteTopics(ids map[uuid.UUID]bool, within time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.deleted.add(ids, k.env.Monotonic(), within)
	if !k.isEmpty {
		k.nextWork()
		k.run()
	}
}

// List returns the kept records as of the last pass, sorted by path within each log directory.
func (k *Keeper) List() []condition.Kept {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.list)
}

// nextWork asks for another pass. mu is held.
func (k *Keeper) nextWork() *work {
	if k.next == nil {
		k.next = &work{causes: map[string]string{}}
	}
	return k.next
}

// run starts the pass that is needed, unless one is running. mu is held.
func (k *Keeper) run() {
	if k.isRunning || k.isStopped || k.next == nil {
		return
	}
	w := k.next
	k.next, k.isRunning = nil, true
	k.env.Go("check-kept-records", func() { k.pass(w) })
}

func (k *Keeper) pass(w *work) {
	var list []condition.Kept
	online, isComplete := k.host.Directories(), true
	for _, path := range slices.Sorted(maps.Keys(k.directories)) {
		if !slices.Contains(online, path) {
			delete(k.directories, path)
			raiseConditions(k.conditions, path, nil)
		}
	}
	for _, path := range online {
		d := k.directory(path)
		isListed := d.refresh(w.causes) == nil // its logs report a failed directory
		isComplete = isComplete && isListed
		if isListed {
			d.deleteEnded(w.appliesRetention)
			d.storeTimes()
		}
		raiseConditions(k.conditions, path, d.entries)
		list = append(list, d.report()...)
	}
	k.finishPass(list, isComplete)
}

func (k *Keeper) directory(path string) *directory {
	if k.directories[path] == nil {
		k.directories[path] = &directory{Keeper: k, path: path}
	}
	return k.directories[path]
}

func (k *Keeper) finishPass(list []condition.Kept, isComplete bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.list, k.isRunning = list, false
	k.isEmpty = isComplete && len(list) == 0 && k.next == nil
	k.run()
	if !k.isEmpty && !k.isRecheckPlanned && !k.isStopped {
		k.isRecheckPlanned = true
		k.env.AfterFunc(recheckInterval, k.recheck)
	}
}

func (k *Keeper) recheck() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isRecheckPlanned = false
	k.nextWork()
	k.run()
}

func (k *Keeper) hasStopped() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.isStopped
}

func (k *Keeper) isDeleted(topicID uuid.UUID) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.deleted.ids[topicID]
}
