package sharepartition

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Host is what share-partitions need of their broker. Any goroutine may call it.
type Host interface {
	membership.Cluster
	share.Store
	FeatureLevel(name string) int16
	HasPartition(topic uuid.UUID, partition int32) bool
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
	// Ends returns where the leader epoch starts in the log, and the log end offset.
	Ends() (epochStart, end int64)
	// IsRemote reports whether an offset is only in remote storage, where Read returns nothing until
	// the records have been downloaded.
	IsRemote(offset int64) bool
	// OffsetAt is ListOffsets; -1 if no record is that new.
	OffsetAt(timestamp int64) (int64, error)
	// Prefetch reports whether a Read would find its records in memory. If not, a job reads them from the
	// disk, and then calls the function of OnHighWatermark.
	Prefetch(offset int64, maxBytes int) (isReady bool)
	// Read returns whole batches, at least one, up to the high watermark. With committed it stops at
	// the last stable offset and lists the aborted transactions. The bytes are the caller's.
	Read(offset int64, maxBytes int, committed bool) ([]byte, []AbortedTxn, error)
	// ReadableBytes is how much Read would return.
	ReadableBytes(offset int64, maxBytes int, committed bool) int
	OnHighWatermark(fn func(int64)) (remove func())
	// CountRead adds what a member has acquired to the broker's traffic.
	CountRead(records, bytes int64)
}

// AbortedTxn is an aborted transaction in a log.
type AbortedTxn struct{ ProducerID, FirstOffset int64 }

// Manager holds the share sessions and share-partitions of one broker. Any goroutine may call it.
type Manager struct {
	// Budget bounds the sessions. It may be nil, and is set before the first request.
	Budget *budget.Budget
	// Conditions may be nil, and is set before the first request.
	Conditions *condition.Set

	env          env.Env
	host         Host
	sessionCount atomic.Int64
	outages      outages
	tallies      tallies

	mu     sync.Mutex
	lanes  map[string]*lane             // by group
	conns  map[uint64]map[*session]bool // the sessions that end with a connection
	closed bool
}

// lane is the queue and the state of one group. It exists while the group has any.
type lane struct {
	*Manager
	group      string
	queue      env.Queue
	requests   int                 // that await their response; guarded by Manager.mu
	sessions   map[string]*session // by member
	partitions map[share.Key]*partition
}

// NewManager makes a manager without sessions.
func NewManager(e env.Env, host Host) *Manager {
	return &Manager{env: e, host: host, lanes: map[string]*lane{}, conns: map[uint64]map[*session]bool{}}
}

// post runs a request on its group's lane; false after Close. The request ends with lane.responded.
func (m *Manager) post(groupID string, request func(*lane)) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	l := m.lanes[groupID]
	if l == nil {
		l = &lane{
			Manager: m, group: groupID, queue: m.env.NewQueue("share-group"),
			sessions: map[string]*session{}, partitions: map[share.Key]*partition{},
		}
		m.lanes[groupID] = l
	}
	l.requests++
	l.queue.Post("share request", func() { request(l) })
	return true
}

func (l *lane) responded() {
	l.mu.Lock()
	l.requests--
	l.mu.Unlock()
	l.closeIfIdle()
}

// closeIfIdle checks in a later event, because the current one may go on to add state.
func (l *lane) closeIfIdle() {
	if len(l.sessions)+len(l.partitions) > 0 {
		return
	}
	l.queue.Post("close an idle lane", func() {
		l.mu.Lock()
		idle := !l.closed && l.lanes[l.group] == l && l.requests+len(l.sessions)+len(l.partitions) == 0
		if idle {
			delete(l.lanes, l.group)
		}
		l.mu.Unlock()
		if idle {
			l.queue.Close(nil)
		}
	})
}

func (m *Manager) activeLanes() []*lane {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.lanes), func(a, b *lane) int { return strings.Compare(a.group, b.group) })
}

// OnLeadersChanged drops the share-partitions that this broker no longer leads.
func (m *Manager) OnLeadersChanged() {
	for _, l := range m.activeLanes() {
		l.queue.Post("leaders changed", func() { l.eachPartition(func(*partition) {}) })
	}
}

// Close stops all lanes and calls done. The clients' connections must be closed already.
func (m *Manager) Close(done func()) {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	coordinator.Each(m.activeLanes(), func(l *lane, closed func(struct{})) { l.queue.Close(func() { closed(struct{}{}) }) }, func([]struct{}) { done() })
}

// eachPartition visits the share-partitions that this broker still leads, and drops the others.
func (l *lane) eachPartition(visit func(*partition)) {
	for _, key := range slices.SortedFunc(maps.Keys(l.partitions), share.Key.Compare) {
		if p := l.current(key); p != nil {
			visit(p)
		}
	}
}

// current is the open share-partition of a key; nil if there is none, or another broker leads.
func (l *lane) current(key share.Key) *partition {
	if p := l.partitions[key]; p != nil && !p.log.Leads() {
		if log, err := l.host.OpenLog(key.Topic, key.Partition); err == nil {
			p.enterEpoch(log)
		} else {
			p.drop(kerr.NotLeaderOrFollower)
		}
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
	p := &partition{lane: l, key: key, leaderEpoch: log.LeaderEpoch()}
	for _, s := range l.sessions {
		if _, uses := s.keys[key]; uses {
			p.users++
		}
	}
	l.partitions[key] = p
	p.watch(log)
	p.load(nil)
	return p, nil
}
