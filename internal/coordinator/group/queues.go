package group

import (
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Queue is what the group coordinator knows of a share group. Its progress is with the share coordinator and the leaders.
type Queue struct {
	ID         string
	Workers    map[string]condition.Owner // by member id
	Partitions []QueuePartition           // those that have state
	ChangedAgo time.Duration              // since a member came or went, or the offsets were reset
	// IsAbandoned is set if the group has had no members for offsets.retention.minutes. Another group would have expired.
	IsAbandoned bool
}

// QueuePartition is a partition of a Queue.
type QueuePartition struct {
	Topic     string
	TopicID   uuid.UUID
	Partition int32
	Workers   []string // the sorted ids of the members that are assigned it
}

// Queues describes the share group with an id, or with "" all of this coordinator, in no order.
func (s *Service) Queues(id string, done func([]Queue)) {
	coordinator.Survey(s.runtime, func(sh *shard) (all []Queue) {
		for name, g := range sh.groups {
			if g.groupType() == shareType && (id == "" || id == name) {
				all = append(all, sh.queueOf(g))
			}
		}
		return all
	}, done)
}

func (s *shard) queueOf(group anyGroup) Queue {
	q := Queue{ID: group.groupID(), Workers: map[string]condition.Owner{}, ChangedAgo: duration.Millis(max(s.nowMs()-group.lastChangeMs(), 0))}
	q.IsAbandoned = group.isEmpty() && q.ChangedAgo >= s.cfg.OffsetsRetention
	g, _ := groupAs[*sharegroup.Group](s, q.ID)
	assigned := map[membership.Unit][]string{}
	for _, m := range g.Sorted() {
		q.Workers[m.ID] = condition.Owner{Member: m.ID, Client: m.Meta.ClientId, Host: m.Meta.ClientHost}
		for _, e := range m.Assigned {
			assigned[e.Unit] = append(assigned[e.Unit], m.ID)
		}
	}
	for t, partitions := range g.Initialized().ByTopic(s.host) {
		for _, index := range partitions {
			unit := membership.Unit{Key: membership.TopicKey(t.ID), Partition: index}
			q.Partitions = append(q.Partitions, QueuePartition{t.Name, t.ID, index, assigned[unit]})
		}
	}
	return q
}

// shareLag leaves out the records that the log has lost, which Kafka counts. It is -1 with an error.
func (s *Service) shareLag(topic string, partition int32, state share.State, done func(int64, error)) {
	s.host.LogStartOffset(topic, partition, func(start int64, err error) {
		if err != nil {
			done(-1, err)
			return
		}
		s.host.EndOffset(topic, partition, func(end int64, err error) {
			if err != nil {
				done(-1, err)
				return
			}
			depth, _ := state.Depth(start, end)
			done(depth, nil)
		})
	})
}
