package sharepartition

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Host is what share-partitions need of their broker. Any goroutine may call it.
type Host interface {
	membership.Cluster
	share.Store
	FeatureLevel(name string) int16
	// OpenLog finds a partition that this broker leads.
	// Errors: UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
	OpenLog(topic uuid.UUID, partition int32) (Log, error)
	// CurrentLeader is where a client of a listener finds a partition; the endpoint may be nil.
	CurrentLeader(topic uuid.UUID, partition int32, listener string) (protocol.ShareFetchResponseLeaderIdAndEpoch, *protocol.ShareFetchResponseNodeEndpoint)
	// PrepareDeadLetterTopic checks that a topic may take dead letters, and returns its batch size
	// limit. The error is retriable while the topic is being created.
	PrepareDeadLetterTopic(name string) (maxBatchBytes int, err error)
	ProduceDeadLetters(topic string, sourcePartition int32, batch record.Batch, done func(error))
}

// Log is a partition in one leader epoch.
type Log interface {
	LeaderEpoch() int32
	// Leads reports whether this broker still leads in that epoch.
	Leads() bool
	StartOffset() int64
	// IsRemote reports whether an offset is only in remote storage, where Read returns nothing until
	// the records have been downloaded.
	IsRemote(offset int64) bool
	// OffsetAt is ListOffsets; -1 if no record is that new.
	OffsetAt(timestamp int64) (int64, error)
	// Read returns whole batches, at least one, up to the high watermark. With committed it stops at
	// the last stable offset and lists the aborted transactions. The bytes are the caller's.
	Read(offset int64, maxBytes int, committed bool) ([]byte, []AbortedTxn, error)
	// ReadableBytes is how much Read would return.
	ReadableBytes(offset int64, maxBytes int, committed bool) int
	OnHighWatermark(fn func(int64)) (remove func())
}

// AbortedTxn is an aborted transaction in a log.
type AbortedTxn struct{ ProducerID, FirstOffset int64 }

// laneCount is how many groups can be served at the same time.
const laneCount = 4

// Manager holds the share sessions and share-partitions of one broker. Any goroutine may call it.
type Manager struct {
	env          env.Env
	host         Host
	sessionCount atomic.Int64

	mu     sync.Mutex
	lanes  [laneCount]*lane // nil until first used
	closed bool
}

// lane is a queue, and the state of the groups that it serves.
type lane struct {
	*Manager
	queue      env.Queue
	sessions   map[sessionKey]*session
	partitions map[share.Key]*partition
	users      map[share.Key]int // how many sessions have a share-partition
	watched    map[uint64]bool   // connections that report when they close
}

// NewManager makes a manager without sessions.
func NewManager(e env.Env, host Host) *Manager { return &Manager{env: e, host: host} }

// post runs an event on a group's lane; false after Close.
func (m *Manager) post(groupID string, event func(*lane)) bool {
	i := coordinator.PartitionFor(groupID, laneCount)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	if m.lanes[i] == nil {
		m.lanes[i] = &lane{
			Manager: m, queue: m.env.NewQueue(fmt.Sprint("share-", i)), sessions: map[sessionKey]*session{},
			partitions: map[share.Key]*partition{}, users: map[share.Key]int{}, watched: map[uint64]bool{},
		}
	}
	l := m.lanes[i]
	l.queue.Post("share request", func() { event(l) })
	return true
}

func (m *Manager) activeLanes() []*lane {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.lanes[:]), func(l *lane) bool { return l == nil })
}

// OnLeadersChanged drops the share-partitions that this broker no longer leads.
func (m *Manager) OnLeadersChanged() {
	for _, l := range m.activeLanes() {
		l.queue.Post("leaders changed", func() {
			for _, key := range slices.SortedFunc(maps.Keys(l.partitions), share.Key.Compare) {
				l.current(key)
			}
		})
	}
}

// Close stops all lanes and calls done. The clients' connections must be closed already.
func (m *Manager) Close(done func()) {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	coordinator.Each(m.activeLanes(), func(l *lane, closed func(struct{})) { l.queue.Close(func() { closed(struct{}{}) }) }, func([]struct{}) { done() })
}

// current is the open share-partition of a key; nil if there is none in the present leader epoch.
func (l *lane) current(key share.Key) *partition {
	if p := l.partitions[key]; p != nil && !p.log.Leads() {
		p.drop(kerr.NotLeaderOrFollower)
	}
	return l.partitions[key]
}

func (l *lane) open(key share.Key) (*partition, error) {
	if p := l.current(key); p != nil {
		return p, nil
	}
	log, err := l.host.OpenLog(key.Topic, key.Partition)
	if err != nil {
		return nil, err
	}
	p := &partition{lane: l, key: key, log: log}
	l.partitions[key] = p
	p.open()
	return p, nil
}
