package replica

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/flow"
	"github.com/ottla-io/ottla/internal/replica/mover"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
	"github.com/ottla-io/ottla/internal/replica/sessioncache"
	"github.com/ottla-io/ottla/internal/structures/striped"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Config configures a Manager.
type Config struct {
	NodeID int32
	// ReplicaLagMax is replica.lag.time.max.ms. A follower that has not caught up for this long
	// leaves the ISR.
	ReplicaLagMax time.Duration
	// FetchWait is replica.fetch.wait.max.ms.
	FetchWait time.Duration
	// HighWatermarkInterval is replica.high.watermark.checkpoint.interval.ms.
	HighWatermarkInterval time.Duration
	// SessionSlots is max.incremental.fetch.session.cache.slots.
	SessionSlots int
	// SessionEviction is how long a fetch session must have been unused before any new session may
	// evict it.
	SessionEviction time.Duration
	// SessionBudget, which may be nil, bounds the memory of fetch sessions.
	SessionBudget *budget.Budget
	// Streaming is ottla.replica.streaming.enable. StreamBytes and FollowerStreamBytes bound the bytes in
	// flight to all followers and to one.
	Streaming                        bool
	StreamBytes, FollowerStreamBytes int64
	// RackAware lets leaders redirect consumers to a follower in their rack
	// (replica.selector.class, KIP-392).
	RackAware bool
	// ThrottleWindow is replication.quota.window.size.seconds, and ThrottleWindows is
	// replication.quota.window.num.
	ThrottleWindow  time.Duration
	ThrottleWindows int
	// MoveWindow and MoveWindows are the same two settings for moves between log directories
	// (alter.log.dirs.replication.quota.window.*).
	MoveWindow  time.Duration
	MoveWindows int
	// MoveBytes is how many bytes a move between log directories copies in one step. MoveBackoff is
	// how long the move pauses after an error, or when it has nothing to copy.
	MoveBytes   int
	MoveBackoff time.Duration
	// CoordinateCompaction is ottla.compaction.coordination.enable. CompactionHold is
	// ottla.compaction.hold.ms: how long tombstones are kept for a replica that makes no progress.
	CoordinateCompaction bool
	CompactionHold       time.Duration
	// Conditions, which may be nil, receives the conditions of the replicas.
	Conditions *condition.Set
	// AbortRestsOn, if set, reports whether a batch has a record that the transaction coordinator fsyncs.
	AbortRestsOn func(topic string, batch record.Batch) bool
	// Balancer may be nil.
	Balancer Balancer
	// Tier is nil unless tiered storage is enabled.
	Tier *tiered.Manager
	// Settings returns the effective configs of a topic.
	Settings func(img *image.Image, topic string) config.Topic
	// Movers is num.replica.alter.log.dirs.threads, the number of replicas that can move between
	// log directories at the same time.
	Movers int
	// Assign, if set, tells the controller which log directory holds a replica, or will hold it
	// when a move completes. onAccepted, which may be nil, is called once when the controller has
	// stored the assignment.
	Assign func(topic uuid.UUID, partition int32, directory uuid.UUID, onAccepted func())
}

// FromNode builds a Config from the node's static configuration.
func FromNode(n *config.Node) Config {
	ms := n.Duration
	return Config{
		NodeID:                n.NodeID,
		ReplicaLagMax:         ms("replica.lag.time.max.ms"),
		FetchWait:             ms("replica.fetch.wait.max.ms"),
		HighWatermarkInterval: ms("replica.high.watermark.checkpoint.interval.ms"),
		MoveBytes:             n.Int("replica.fetch.max.bytes"),
		MoveBackoff:           ms("replica.fetch.backoff.ms"),
		SessionSlots:          n.Int("max.incremental.fetch.session.cache.slots"),
		SessionEviction:       2 * time.Minute, // as in Kafka
		Streaming:             n.Bool("ottla.replica.streaming.enable"),
		StreamBytes:           n.Long("ottla.replica.streaming.max.bytes"),
		FollowerStreamBytes:   n.Long("ottla.replica.streaming.follower.max.bytes"),
		CoordinateCompaction:  n.Bool("ottla.compaction.coordination.enable"),
		CompactionHold:        n.Duration("ottla.compaction.hold.ms"),
		Movers:                moverCount(n),
		RackAware:             n.String("replica.selector.class") == RackAwareSelector,
		ThrottleWindow:        n.Duration("replication.quota.window.size.seconds"),
		MoveWindow:            n.Duration("alter.log.dirs.replication.quota.window.size.seconds"),
		MoveWindows:           n.Int("alter.log.dirs.replication.quota.window.num"),
		ThrottleWindows:       n.Int("replication.quota.window.num"),
		Settings: func(img *image.Image, topic string) config.Topic {
			return config.Topic{Name: topic, Layers: Layers(n, img), Own: img.Configs.Get(image.ResourceTopic, topic)}
		},
	}
}

// Layers returns the three sources of a node's configs: its static configuration, its dynamic
// per-broker configs and the dynamic cluster-wide defaults.
func Layers(n *config.Node, img *image.Image) config.Layers {
	return config.Layers{
		Node:    n,
		Broker:  img.Configs.Get(image.ResourceBroker, fmt.Sprint(n.NodeID)),
		Cluster: img.Configs.Get(image.ResourceBroker, ""),
	}
}

// moverCount returns num.replica.alter.log.dirs.threads, which defaults to the number of log
// directories.
func moverCount(n *config.Node) int {
	if threads := n.Int("num.replica.alter.log.dirs.threads"); threads > 0 {
		return threads
	}
	return max(len(n.LogDirs), 1)
}

// Peers are a Manager's connections to the rest of the cluster.
type Peers struct {
	// BrokerEpoch returns this broker's epoch, or -1 before it has registered.
	BrokerEpoch func() int64
	// AlterISR proposes an ISR to the controller. It calls done exactly once, and only after
	// AlterISR itself has returned. An error that wraps a *kerr.Error is the controller's response;
	// any other error means that no response arrived.
	AlterISR func(c ISRChange, done func(ISRResult, error))
	// Fetchers replicates the partitions that this broker follows. If it is nil, nothing is
	// replicated.
	Fetchers Fetchers
}

// Manager owns the replicas of one broker (Kafka's ReplicaManager).
type Manager struct {
	env       env.Env
	cfg       Config
	logs      Logs
	purgatory purgatory.Purgatory
	Sessions  *Sessions
	Traffic   Traffic
	busy      busyTopics
	peers     Peers
	throttles throttles

	// The state of the extensions.
	recopies        recopies
	abortFlushes    abortFlushes
	salvage         atomic.Pointer[Salvage]
	mirroring       mirroring
	streamBudgets   *flow.Budgets
	isLeaving       atomic.Bool  // see BeginShutdown
	nextSlowWarning atomic.Int64 // see warnOfSlowFollowers
	// setAsideMu is held while records are set aside, so that two copies do not count on the same free
	// space, and so that Close can wait for a copy.
	setAsideMu sync.Mutex
	// repeatedDeletions lists the partitions for checkpointRepeatedDeletions. applyMu guards it.
	repeatedDeletions []TopicPartition

	applyMu sync.Mutex                  // held while an image is applied; taken before all other locks
	img     atomic.Pointer[image.Image] // the latest applied image

	// movesMu serializes client requests that start or cancel a move between log directories.
	movesMu sync.Mutex

	// mu guards the three fields below, and is held only for a lookup or an assignment. The maps change only
	// under applyMu.
	mu     striped.RWMutex
	byName map[string]*topic
	byID   map[uuid.UUID]*topic
	movers []*mover.Mover // they copy replicas between log directories; each is nil until first needed

	// checkpointScheduled is set while a write of the high watermark checkpoint is scheduled. A
	// write is scheduled only when a high watermark has changed.
	checkpointScheduled atomic.Bool
	lagging             laggingSet // the partitions for the next ISR check
	closed              atomic.Bool
}

// topic holds this broker's replicas of one topic.
type topic struct {
	name string
	id   uuid.UUID
	// slots is indexed by partition, and has nil where there is no local replica. Its length is fixed.
	slots       []atomic.Pointer[Partition]
	filledSlots int // applyMu guards it
}

// NewManager returns a Manager without replicas. Apply adds them.
func NewManager(e env.Env, cfg Config, logs Logs) *Manager {
	m := &Manager{
		env: e, cfg: cfg, logs: logs,
		byName: map[string]*topic{}, byID: map[uuid.UUID]*topic{},
	}
	m.Sessions = &Sessions{sessioncache.New[*session](e, sessioncache.Limits{
		Sessions: cfg.SessionSlots, Partitions: sessioncache.MaxPartitions, Memory: cfg.SessionBudget, EvictionAge: cfg.SessionEviction,
	})}
	m.streamBudgets = flow.NewBudgets(cfg.StreamBytes, cfg.FollowerStreamBytes)
	m.purgatory.Init(e)
	m.movers = make([]*mover.Mover, max(cfg.Movers, 1))
	m.throttles = newThrottles(e, &cfg)
	logs.OnRetention(func(tp TopicPartition) {
		if p, err := m.Partition(tp); err == nil {
			p.wake()
		}
	})
	m.Join(Peers{BrokerEpoch: func() int64 { return -1 }, AlterISR: func(ISRChange, func(ISRResult, error)) {}})
	m.img.Store(image.Empty)
	return m
}

// Join connects the Manager to its peers. Call it before the first call of Apply.
func (m *Manager) Join(p Peers) {
	if p.Fetchers == nil {
		p.Fetchers = noFetchers{}
	}
	m.peers = p
}

// Partition returns the local replica of a partition. It fails with NOT_LEADER_OR_FOLLOWER if only
// other brokers have replicas, and with UNKNOWN_TOPIC_OR_PARTITION if the partition does not exist.
func (m *Manager) Partition(tp TopicPartition) (*Partition, error) {
	p := m.topic(tp.Topic).partition(tp.Partition)
	if p == nil {
		return nil, m.notHostedError(tp.Topic, tp.Partition)
	}
	return p, nil
}

// PartitionByID is like Partition, and fails with UNKNOWN_TOPIC_ID for an unknown id.
func (m *Manager) PartitionByID(id uuid.UUID, index int32) (*Partition, error) {
	stripe := m.mu.RLock()
	p := m.byID[id].partition(index)
	stripe.RUnlock()
	if p != nil {
		return p, nil
	}
	t := m.img.Load().Topics.ByID(id)
	if t == nil {
		return nil, kerr.UnknownTopicId
	}
	return nil, m.notHostedError(t.Name, index)
}

// Image returns the latest applied image.
func (m *Manager) Image() *image.Image { return m.img.Load() }

// Waiting returns the number of requests in the purgatory.
func (m *Manager) Waiting() int { return m.purgatory.Len() }

// All returns the local replicas, sorted by topic and index.
func (m *Manager) All() (partitions []*Partition) {
	m.Each(func(p *Partition) { partitions = append(partitions, p) })
	return partitions
}

// topic returns the local replicas of a topic, or nil.
func (m *Manager) topic(name string) *topic {
	stripe := m.mu.RLock()
	defer stripe.RUnlock()
	return m.byName[name]
}

func (t *topic) partition(index int32) *Partition {
	if t == nil || index < 0 || int(index) >= len(t.slots) {
		return nil
	}
	return t.slots[index].Load()
}

// replicas iterates over the topic's local replicas by their index.
func (t *topic) replicas(yield func(*Partition) bool) {
	for i := range t.slots {
		if p := t.slots[i].Load(); p != nil && !yield(p) {
			return
		}
	}
}

// notHostedError returns the error for a partition without a local replica.
func (m *Manager) notHostedError(topic string, index int32) error {
	if m.img.Load().Topics.Partition(topic, index) != nil {
		return kerr.NotLeaderOrFollower
	}
	return kerr.UnknownTopicOrPartition
}

// Directories describes the log directories.
func (m *Manager) Directories() []Directory { return m.logs.Directories() }

// DirectoriesWithoutLogs describes the log directories, at a cost that does not grow with their logs.
func (m *Manager) DirectoriesWithoutLogs() []Directory { return m.logs.DirectoriesWithoutLogs() }

// isAlive reports whether a broker is registered and unfenced.
func (m *Manager) isAlive(broker int32) bool {
	b := m.img.Load().Cluster.Broker(broker)
	return b != nil && !b.Fenced
}

// scheduleCheckpoint makes sure that a changed high watermark is written to disk within the
// checkpoint interval.
func (m *Manager) scheduleCheckpoint() {
	if m.checkpointScheduled.Load() || m.closed.Load() || m.cfg.HighWatermarkInterval <= 0 || m.checkpointScheduled.Swap(true) {
		return
	}
	m.env.AfterFunc(m.cfg.HighWatermarkInterval, func() {
		m.env.Go("high watermark checkpoint", m.checkpointHighWatermarks)
	})
}

func (m *Manager) checkpointHighWatermarks() {
	m.checkpointScheduled.Store(false)
	if m.closed.Load() {
		return
	}
	if err := m.logs.CheckpointHighWatermarks(); err != nil {
		m.env.Logger().Error("Cannot write the high watermark checkpoint; check the disk", "error", err)
	}
}

// Close stops replication, completes all waiting requests and checkpoints the high watermarks. It
// does not close the logs. A concurrent Apply stops after its current partition.
func (m *Manager) Close() error {
	m.closed.Store(true)
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	m.peers.Fetchers.Close()
	m.closeMovers()
	for _, p := range m.All() {
		p.stop()
	}
	m.setAsideMu.Lock() // a copy ends at its next read, and removes what it has written
	defer m.setAsideMu.Unlock()
	m.logUnconfirmed()
	if err := m.logs.CheckpointHighWatermarks(); err != nil {
		return fmt.Errorf("checkpoint high watermarks: %w", err)
	}
	return nil
}
