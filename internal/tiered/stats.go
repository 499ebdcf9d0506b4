package tiered

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
	"github.com/ottla-io/ottla/internal/tiered/reader"
)

// Operation is a kind of work, as logs and metrics name it.
type Operation string

// The operations.
const (
	Copy    Operation = "copy"
	Fetch   Operation = "fetch"
	Delete  Operation = "delete"
	Rebuild Operation = "rebuild"
	Sign    Operation = "sign" // the renewal of credentials
)

const (
	causeCorrupt     = "corrupt"
	causeCredentials = "credentials"
	causeDenied      = "denied"
	causeThrottled   = "throttled"
	causeUnavailable = "unavailable"
)

// causeOf names the reason of a failure for a metric's label.
func causeOf(err error) string {
	var damage *storage.DamageError
	switch {
	case errors.Is(err, errUnconfirmed):
		return "controller"
	case errors.Is(err, metalog.ErrUnavailable):
		return "metadata"
	case errors.Is(err, env.ErrNoCredentials):
		return causeCredentials
	case errors.Is(err, env.ErrDamagedInTransit):
		return "checksum"
	case errors.Is(err, env.ErrStoreDenied), errors.Is(err, env.ErrObjectArchived):
		return causeDenied
	case errors.Is(err, env.ErrStoreThrottled):
		return causeThrottled
	case errors.Is(err, env.ErrObjectMissing), errors.Is(err, reader.ErrNoSegment):
		return "missing"
	case errors.Is(err, objects.ErrCorrupt), errors.Is(err, env.ErrObjectShort), errors.As(err, &damage):
		return causeCorrupt
	case errors.Is(err, objects.ErrUnsupported):
		return "unsupported"
	}
	return causeUnavailable
}

// Failure is a kind of error.
type Failure struct {
	Operation Operation
	Cause     string
}

// failures counts errors, and limits how often each kind is logged.
type failures struct {
	mu      sync.Mutex
	counts  map[Failure]int64
	nextLog map[Failure]time.Duration
}

const logInterval = 5 * time.Second

// count reports whether the failure is to be logged.
func (f *failures) count(kind Failure, now time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.counts == nil {
		f.counts, f.nextLog = map[Failure]int64{}, map[Failure]time.Duration{}
	}
	f.counts[kind]++
	if now < f.nextLog[kind] {
		return false
	}
	f.nextLog[kind] = now + logInterval
	return true
}

func (f *failures) snapshot() map[Failure]int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.counts)
}

func (m *Manager) report(operation Operation, id catalog.PartitionID, err error) {
	if kind := (Failure{operation, causeOf(err)}); !errors.Is(err, metalog.ErrCreating) && m.failures.count(kind, m.env.Monotonic()) {
		m.env.Logger().Warn("A tiered storage operation failed", "operation", operation, "cause", kind.Cause, "partition", id, "error", err)
	}
}

// quietAttempts is how many attempts in a row may meet a leader change without counting as failures.
const quietAttempts = 3

// leaderChangeErrors are the responses of a healthy broker while a leadership or a replica moves.
var leaderChangeErrors = []error{
	kerr.NotLeaderOrFollower, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.OffsetNotAvailable,
	kerr.LeaderNotAvailable, kerr.BrokerNotAvailable, kerr.ReplicaNotAvailable, kerr.UnknownTopicOrPartition,
}

// reportAttempt is report for an operation that is retried, and has failed so many times before.
func (m *Manager) reportAttempt(operation Operation, id catalog.PartitionID, failures int, err error) {
	if failures < quietAttempts && slices.ContainsFunc(leaderChangeErrors, func(target error) bool { return errors.Is(err, target) }) {
		m.env.Logger().Debug("Retrying a tiered storage operation after a leader change", "operation", operation, "partition", id, "error", err)
		return
	}
	m.report(operation, id, err)
}

var operationOf = map[env.ObjectVerb]Operation{
	env.ObjectPut: Copy, env.ObjectGet: Fetch, env.ObjectDelete: Delete, env.ObjectList: Delete, env.ObjectSign: Sign,
}

// storeDelayed reports a failure that clients and tasks do not see, because it is retried.
func (m *Manager) storeDelayed(verb env.ObjectVerb, err error) {
	if verb != env.ObjectSign { // the old credentials are still valid
		m.health.observe(operationOf[verb], err)
	}
	if kind := (Failure{operationOf[verb], causeOf(err)}); m.retries.count(kind, m.env.Monotonic()) {
		m.env.Logger().Warn("Retrying a request to the remote store", "operation", kind.Operation, "cause", kind.Cause, "error", err)
	}
}

type counter struct{ count, bytes atomic.Int64 }

func (c *counter) add(bytes int64) {
	c.count.Add(1)
	c.bytes.Add(bytes)
}

type counters struct{ copy, fetch, delete, rebuild counter }

// Amount is a number of segments or requests, and their size.
type Amount struct{ Count, Bytes int64 }

func (a *Amount) add(count, bytes int64) { a.Count, a.Bytes = a.Count+count, a.Bytes+bytes }

// TopicStats describe the local replicas of a tiered topic.
type TopicStats struct {
	Copied, Fetched, Deleted, Rebuilt Amount
	// These count only the partitions that this broker leads.
	Remote, CopyLag Amount
	DeleteLag       int64 // segments
}

// Stats is a snapshot for metrics.
type Stats struct {
	Topics                           map[string]TopicStats
	Failures, Retries                map[Failure]int64
	ChunkCacheBytes, IndexCacheBytes int64
	KnownSegments                    int64 // of all partitions that the broker keeps in memory
	Inventories                      int64 // passes over all segments of a partition
	QueuedReads                      int
	CopyThrottle, FetchThrottle      time.Duration
}

// Stats may be called from any goroutine, and on a nil Manager.
func (m *Manager) Stats() Stats {
	s := Stats{Topics: map[string]TopicStats{}}
	if m == nil {
		return s
	}
	s.ChunkCacheBytes, s.IndexCacheBytes, s.QueuedReads = m.reader.Usage()
	s.CopyThrottle, s.FetchThrottle = m.copyQuota.charge(m.env.Monotonic(), 0), m.fetchQuota.charge(m.env.Monotonic(), 0)
	s.Failures, s.Retries, s.KnownSegments = m.failures.snapshot(), m.retries.snapshot(), m.knownSegments.Load()
	s.Inventories = m.inventories.Load()
	m.mu.RLock()
	partitions := slices.Collect(maps.Values(m.partitions))
	m.mu.RUnlock()
	for _, p := range partitions {
		s.Topics[p.id.Topic] = p.addTo(s.Topics[p.id.Topic])
	}
	return s
}

func (p *partition) addTo(t TopicStats) TopicStats {
	add := func(a *Amount, c *counter) { a.add(c.count.Load(), c.bytes.Load()) }
	add(&t.Copied, &p.counters.copy)
	add(&t.Fetched, &p.counters.fetch)
	add(&t.Deleted, &p.counters.delete)
	add(&t.Rebuilt, &p.counters.rebuild)
	log, v := p.replica.Log(), p.view.Load()
	if leader, _ := p.replica.Leadership(); leader != p.m.node.NodeID || log == nil {
		return t
	}
	t.Remote.add(int64(len(v.spans)), v.storedBytes)
	if cfg := log.Config().Tier; cfg != nil && !cfg.CopyDisabled {
		segments, bytes, _ := log.SizeFrom(log.Copied())
		t.CopyLag.add(int64(segments), bytes)
	}
	t.DeleteLag += int64(v.deleting)
	return t
}
