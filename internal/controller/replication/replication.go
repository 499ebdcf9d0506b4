package replication

import (
	"cmp"
	"iter"
	"log/slog"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/election"
	"github.com/ottla-io/ottla/internal/controller/features"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

type partition = registration.Partition

// Config holds the settings of a Manager, its clock and its sources of randomness.
type Config struct {
	// The defaults apply if a CreateTopics request gives -1 (KIP-464).
	DefaultPartitions        int32
	DefaultReplicationFactor int16
	// SliceChanges is the most partition changes that a large operation makes in one event.
	SliceChanges int
	// Limit bounds the records, and so the partitions, of one request.
	Limit operation.Limit
	// CompareLogs is ottla.unclean.recovery.enable, and ReportTimeout ottla.unclean.recovery.timeout.ms.
	CompareLogs   bool
	ReportTimeout time.Duration

	Monotonic  func() time.Duration
	NewTopicID func() uuid.UUID
	IntN       func(n int) int // returns a random number in [0, n)
}

// Manager holds the topics and partitions (Kafka's ReplicationControlManager).
//
// Unlike Kafka, which keeps BrokersToIsrs, it has no index from brokers to partitions. That index
// would take more memory than the partitions, while a scan of 200,000 partitions takes a few
// milliseconds. The counters below let most events skip the scan.
type Manager struct {
	Config
	logger   *slog.Logger
	registry *timeline.Registry
	features *features.Manager
	cluster  *cluster.Manager
	configs  *configs.Manager

	topics     timeline.Map[uuid.UUID, *Topic]
	idsByName  timeline.Map[string, uuid.UUID]
	collisions timeline.Map[string, *timeline.Set[string]] // topic names by topicname.CollisionKey

	leaderCounts  timeline.Map[int32, int] // no entry for a broker that leads no partition
	numLeaderless *timeline.Counter
	numImbalanced *timeline.Counter // partitions whose leader is not their preferred replica
	reassigning   *timeline.Set[topicPartition]

	// Only the active controller fills these two, from the reports of the brokers.
	reports logReports
	health  Health
}

// Topic is a topic with its partitions, which are numbered from 0 (Kafka's TopicControlInfo).
type Topic struct {
	Name       string
	ID         uuid.UUID
	partitions *timeline.List[partition]
}

// NumPartitions returns the number of partitions.
func (t *Topic) NumPartitions() int { return t.partitions.Len() }

// Partition returns the partition with the given number.
func (t *Topic) Partition(id int32) (*registration.Partition, bool) { return t.partitions.Get(id) }

// Partitions iterates over the partitions in order.
func (t *Topic) Partitions() iter.Seq2[int32, *registration.Partition] { return t.partitions.All() }

func (t *Topic) partitionName(id int32) string { return t.Name + "-" + strconv.Itoa(int(id)) }

type topicPartition struct {
	topicID   uuid.UUID
	partition int32
}

func compareTopicPartition(a, b topicPartition) int {
	return cmp.Or(a.topicID.Compare(b.topicID), cmp.Compare(a.partition, b.partition))
}

// New returns a manager without topics.
func New(logger *slog.Logger, r *timeline.Registry, cfg Config, f *features.Manager, brokers *cluster.Manager,
	settings *configs.Manager) *Manager {
	return &Manager{
		Config: cfg, logger: logger, registry: r, features: f, cluster: brokers, configs: settings,
		reports: newLogReports(),

		topics:        timeline.NewMap[uuid.UUID, *Topic](r, uuid.UUID.Compare),
		idsByName:     timeline.NewOrderedMap[string, uuid.UUID](r),
		collisions:    timeline.NewOrderedMap[string, *timeline.Set[string]](r),
		leaderCounts:  timeline.NewOrderedMap[int32, int](r),
		numLeaderless: timeline.NewCounter(r),
		numImbalanced: timeline.NewCounter(r),
		reassigning:   timeline.NewSet(r, compareTopicPartition),
	}
}

// Topics iterates over the topics in the order of their ids.
func (m *Manager) Topics() iter.Seq2[uuid.UUID, *Topic] { return m.topics.All() }

// TopicNames iterates over the names of all topics.
func (m *Manager) TopicNames() iter.Seq[string] {
	return func(yield func(string) bool) {
		for name := range m.idsByName.All() {
			if !yield(name) {
				return
			}
		}
	}
}

// HasTopics reports whether the cluster has any topic.
func (m *Manager) HasTopics() bool { return m.topics.Len() > 0 }

// ReplicationFactor returns the replication factor of a topic whose creator names none.
func (m *Manager) ReplicationFactor() int16 {
	return int16(m.configs.Decide("default.replication.factor", int64(m.DefaultReplicationFactor)))
}

// partitionCount returns the number of partitions of a topic whose creator names none.
func (m *Manager) partitionCount() int32 {
	return int32(m.configs.Decide("num.partitions", int64(m.DefaultPartitions)))
}

// TopicByName returns the named topic, or nil if it does not exist.
func (m *Manager) TopicByName(name string) *Topic {
	id, ok := m.idsByName.Get(name)
	if !ok {
		return nil
	}
	t, _ := m.topics.Get(id)
	return t
}

// LeadsPartitions reports whether a broker is the leader of any partition.
func (m *Manager) LeadsPartitions(brokerID int32) bool { return m.leaderCounts.Has(brokerID) }

// HasLeaderlessPartitions reports whether any partition is offline.
func (m *Manager) HasLeaderlessPartitions() bool { return m.numLeaderless.Get() > 0 }

// find returns a partition and its topic. Either is nil if it does not exist.
func (m *Manager) find(tp topicPartition) (*Topic, *partition) {
	t, ok := m.topics.Get(tp.topicID)
	if !ok {
		return nil, nil
	}
	p, _ := t.partitions.Get(tp.partition)
	return t, p
}

// newBuilder starts a change of one partition. Any active broker may become its leader.
func (m *Manager) newBuilder(p *partition, t *Topic, id int32) *election.Builder {
	return m.newBuilderWith(p, t, id, m.configs.MinISR(t.Name), m.cluster.IsActive)
}

// newBuilderWith is newBuilder for operations that change many partitions. They look up minISR only
// once for each topic, and may override which brokers count as active.
func (m *Manager) newBuilderWith(p *partition, t *Topic, id int32, minISR int,
	isActive func(int32) bool) *election.Builder {
	return election.NewBuilder(election.Context{
		Partition:   p,
		TopicID:     t.ID,
		PartitionID: id,
		Version:     m.features.MetadataVersion(),
		ELREnabled:  m.features.ELREnabled(),
		MinISR:      effectiveMinISR(p, minISR),
		DefaultDir:  m.defaultDir,
		LastResorts: m.health.lastResorts(p, t.ID, id),
		CompareLogs: m.compareLogs,
		IsAcceptableLeader: func(brokerID int32) bool {
			return isActive(brokerID) && p.HasReplica(brokerID) && m.cluster.IsDirOnline(brokerID, p.Directory(brokerID))
		},
	})
}

// effectiveMinISR caps a topic's min.insync.replicas at the replicas of one partition, including
// those that a reassignment is adding. Kafka's controller takes the cap from partition 0.
func effectiveMinISR(p *partition, configured int) int { return min(configured, len(p.Replicas)) }

func (m *Manager) defaultDir(brokerID int32) uuid.UUID {
	if !m.features.MetadataVersion().DirectoryAssignment() {
		return uuid.DirMigrating
	}
	return m.cluster.DefaultDir(brokerID)
}

// errUnknownTopic cuts a name that no topic can have, because a response repeats it for each partition.
func errUnknownTopic(name string) error {
	return operation.Rejectf(kerr.UnknownTopicOrPartition, "topic %.249s does not exist", name)
}

// findByName returns a partition and its topic, or UNKNOWN_TOPIC_OR_PARTITION if either does not
// exist.
func (m *Manager) findByName(name string, id int32) (*Topic, *partition, error) {
	t := m.TopicByName(name)
	if t == nil {
		return nil, nil, errUnknownTopic(name)
	}
	p, ok := t.partitions.Get(id)
	if !ok {
		return nil, nil, operation.Rejectf(kerr.UnknownTopicOrPartition,
			"partition %s does not exist; the topic has partitions 0 to %d", t.partitionName(id), t.partitions.Len()-1)
	}
	return t, p, nil
}
