package group

import (
	"encoding/hex"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Topics is what the coordinator asks about the cluster's topics. Any goroutine.
type Topics interface {
	// TopicByName and TopicByID find a topic in the newest image; ok is false if it is not there.
	TopicByName(name string) (Topic, bool)
	TopicByID(id uuid.UUID) (Topic, bool)
}

// Topic is a topic of the cluster.
type Topic = membership.Topic

// Deps is what a Service works with.
type Deps struct {
	Topics Topics
	Logs   coordinator.Logs
	Host   Host
}

// Service is the group coordinator of one node. Its methods may be called from any goroutine; answers come from any.
type Service struct {
	env     env.Env
	cfg     Config
	topics  Topics
	host    Host
	runtime *coordinator.Runtime[*shard]
}

// NewService makes a coordinator that has no partitions yet: OnElection brings them.
func NewService(e env.Env, cfg Config, d Deps) *Service {
	s := &Service{env: e, cfg: cfg, topics: d.Topics, host: d.Host}
	s.runtime = coordinator.NewRuntime(e, coordinator.Config{
		Name: "GroupCoordinator", Topic: OffsetsTopic, CommitTimeout: cfg.CommitTimeout,
		LoadBufferSize: cfg.LoadBufferSize, Compression: cfg.Compression, AppendLinger: cfg.AppendLinger, Budget: cfg.Budget,
	}, d.Logs, func(sh *coordinator.Shard) *shard {
		return newShard(&s.cfg, s.host, shardRuntime{sh})
	})
	return s
}

// shardRuntime adds to a shard what only groups need.
type shardRuntime struct{ *coordinator.Shard }

// NewMemberID is the prefix and a random UUID (version 4) in its usual text. It shortens a prefix
// with which the id would not fit into a string of the protocol.
func (r shardRuntime) NewMemberID(prefix string) string {
	var u [16]byte
	r.Env().Rand().Read(u[:])
	u[6] = u[6]&0x0f | 0x40
	u[8] = u[8]&0x3f | 0x80
	h := hex.EncodeToString(u[:])
	suffix := "-" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
	return wire.Truncate(prefix, wire.MaxStringLen-len(suffix)) + suffix
}

// OnElection makes this node the coordinator of a partition of __consumer_offsets that it leads now.
func (s *Service) OnElection(partition, leaderEpoch int32) { s.runtime.Load(partition, leaderEpoch) }

// OnResignation ends that: another node leads in leaderEpoch, or -1 if the partition is no longer here.
func (s *Service) OnResignation(partition, leaderEpoch int32) {
	s.runtime.Unload(partition, leaderEpoch)
}

// OnTopicsDeleted removes the offsets that groups have committed for topics which are no more.
func (s *Service) OnTopicsDeleted(topics []Topic) {
	if len(topics) == 0 {
		return
	}
	topics = slices.Clone(topics)
	for _, p := range s.runtime.Partitions() {
		s.runtime.Do(p, "topics deleted", func(sh *shard) { sh.deleteTopics(topics) }, func(error) {})
	}
}

// Close unloads everything and calls done.
func (s *Service) Close(done func()) { s.runtime.Close(done) }

// PartitionOf is the partition of __consumer_offsets that a group lives in, as the cluster is now.
func (s *Service) PartitionOf(groupID string) int32 {
	n := s.cfg.OffsetsTopicPartitions
	if t, ok := s.topics.TopicByName(OffsetsTopic); ok {
		n = t.Partitions
	}
	return PartitionFor(groupID, n)
}

// do runs an event of one group on its shard.
func (s *Service) do(name, groupID string, event func(*shard), refuse func(error)) {
	s.runtime.Do(s.PartitionOf(groupID), name, event, refuse)
}
