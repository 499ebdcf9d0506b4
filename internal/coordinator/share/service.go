package share

import (
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// StateTopic is the internal topic that holds the state of share-partitions.
const StateTopic = "__share_group_state"

// Config is the coordinator's settings. NewConfig names their keys.
type Config struct {
	NodeID                          int32
	Runtime                         coordinator.Config
	UpdatesPerSnapshot              int
	PruneInterval, SnapshotInterval time.Duration
}

// NewConfig reads the settings of a node.
func NewConfig(n *config.Node) Config {
	return Config{
		NodeID: n.NodeID,
		Runtime: coordinator.Config{
			Name: "ShareCoordinator", Topic: StateTopic,
			SkipsDamage:    true, // older state delivers records again
			CommitTimeout:  n.Duration("share.coordinator.write.timeout.ms"),
			AppendLinger:   n.Duration("share.coordinator.append.linger.ms"),
			LoadBufferSize: n.Int("share.coordinator.load.buffer.size"),
			Compression:    record.Compression(n.Int("share.coordinator.state.topic.compression.codec")),
		},
		UpdatesPerSnapshot: n.Int("share.coordinator.snapshot.update.records.per.snapshot"),
		PruneInterval:      n.Duration("share.coordinator.state.topic.prune.interval.ms"),
		SnapshotInterval:   n.Duration("share.coordinator.cold.partition.snapshot.interval.ms"),
	}
}

// Cluster is what the coordinator needs of its broker. Any goroutine may call it.
type Cluster interface {
	// Leader is the broker that leads a partition, or -1; exists is false if there is no such partition.
	Leader(topic string, partition int32) (broker int32, exists bool)
	// LeaderByID is the broker that leads a partition, or -1.
	LeaderByID(topic uuid.UUID, partition int32) int32
	// PartitionCount is 0 for a topic that does not exist.
	PartitionCount(topic string) int32
	HasPartition(topic uuid.UUID, partition int32) bool
	// CreateInternalTopic and DeleteRecords start their work and do not wait for it.
	CreateInternalTopic(name string)
	DeleteRecords(topic string, partition int32, before int64)
	// Send sends a request to another broker and calls done once.
	Send(broker int32, req protocol.Request, version int16, done func(protocol.Response, error))
}

// Service is the share coordinator of one node. Any goroutine may call it.
type Service struct {
	// Leader may be nil, and is set before the first election.
	Leader Leader

	env     env.Env
	cfg     Config
	cluster Cluster
	runtime *coordinator.Runtime[*shard]
	closed  atomic.Bool
}

// NewService makes a coordinator that has no partitions yet: OnElection brings them.
func NewService(e env.Env, cfg Config, cluster Cluster, logs coordinator.Logs) *Service {
	s := &Service{env: e, cfg: cfg, cluster: cluster}
	s.runtime = coordinator.NewRuntime(e, cfg.Runtime, logs, s.newShard)
	return s
}

// OnElection makes this node the coordinator of a partition of __share_group_state that it now leads.
func (s *Service) OnElection(partition, leaderEpoch int32) { s.runtime.Load(partition, leaderEpoch) }

// OnResignation unloads a partition that another node leads in leaderEpoch; -1 if the replica is gone.
func (s *Service) OnResignation(partition, leaderEpoch int32) {
	s.runtime.Unload(partition, leaderEpoch)
}

// Close unloads everything and calls done.
func (s *Service) Close(done func()) {
	s.closed.Store(true)
	s.runtime.Close(done)
}

func (s *Service) partitionOf(key Key) int32 {
	return coordinator.PartitionFor(key.String(), max(s.cluster.PartitionCount(StateTopic), 1))
}

// serve runs an operation on this node. With an error the State is zero.
func (s *Service) serve(op Op, key Key, in State, done func(State, error)) {
	fail := func(err error) { done(State{}, err) }
	s.runtime.Do(s.partitionOf(key), "share state", func(sh *shard) {
		if err := sh.check(op, key, in); err != nil {
			fail(err)
			return
		}
		out, records := sh.run(op, key, in)
		sh.watchLetters(key, in.Batches)
		sh.rt.Write(records, func(err error) {
			if err != nil {
				out = State{}
			}
			done(out, err)
		})
	}, fail)
}
