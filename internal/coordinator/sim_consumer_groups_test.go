package coordinator_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestConsumerGroupSeeds has members join, leave, crash and hang. No partition may have two owners,
// a former owner may not commit, and after healing every partition must find an owner. Further groups
// have a second topic, and members that change their subscriptions and their protocol.
func TestConsumerGroupSeeds(t *testing.T) {
	RunSeeds(t, []string{group.OffsetsTopic, growingTopic}, func(r *WorkloadRun) func(*Actor) error {
		spawnMixedGroups(r)
		for _, id := range []string{"a", "b", "c"} {
			g := &modelGroup{id: id, topics: []string{WorkloadTopic}}
			for id == "c" && len(g.topics) <= membership.InlineWork/3 { // from three members on, a job assigns
				g.topics = append(g.topics, fmt.Sprint(len(g.topics)))
			}
			for i := range 4 {
				r.Spawn(fmt.Sprint(id, i), func(a *Actor) {
					m := &modelConsumer{Actor: a, group: g}
					m.run(m.heartbeat)
				})
			}
		}
		return func(*Actor) error { return nil } // members return only when their group has converged
	}, "partition handed over", "refused commit", "change of protocol")
}

// lease is how long after a heartbeat a member counts on its partitions. It is the session timeout
// less the time for which a deposed coordinator may go on responding in a storm.
const lease = 20 * time.Second

type modelGroup struct {
	id        string
	members   []*modelConsumer
	owners    [WorkloadPartitions]*modelConsumer // who was given each partition last
	converged bool
	topics    []string // of a consumer group; only WorkloadTopic exists
	standbys  int      // how many standby tasks a streams group needs
}

func (g *modelGroup) hasConverged() bool {
	owned, standbys := 0, 0
	for _, m := range g.members {
		standbys += len(m.standby)
		if owned += len(m.owned); !m.Stopping || m.epoch != g.members[0].epoch || m.Now() > m.heard+time.Second || len(m.owned) > 1 {
			return g.converged
		}
	}
	g.converged = g.converged || owned == WorkloadPartitions && standbys == g.standbys
	return g.converged
}

type modelConsumer struct {
	*Actor
	group       *modelGroup
	incarnation int
	epoch       int32
	target      []int32
	owned       []int32       // includes what it is slow to revoke
	heard       time.Duration // when its last successful heartbeat was sent

	// In a streams group, partitions stand for tasks.
	process string
	standby []int32
}

func (m *modelConsumer) memberID() string { return fmt.Sprint(m.Name, "-", m.incarnation) }

func (m *modelConsumer) run(heartbeat func()) {
	for m.group.members = append(m.group.members, m); !m.group.hasConverged(); m.Sleep(5 * RetryBackoff) {
		if m.Workload.Chance(0.5) {
			m.owned = m.target
		}
		switch heartbeat(); {
		case m.Stopping:
		case m.Workload.Chance(0.05):
			if m.epoch, m.owned, m.standby = -1, nil, nil; m.Workload.Chance(0.95) { // else it crashes
				heartbeat()
			}
			m.restart()
			m.Sleep(4 * time.Second)
		case m.Workload.Chance(0.002):
			m.Sleep(90 * time.Second)
		case m.epoch > 1 && m.Workload.Chance(0.2):
			m.commitLate()
		}
	}
}

func (m *modelConsumer) restart() {
	m.incarnation++
	m.epoch, m.target, m.owned, m.standby = 0, nil, nil, nil
}

// stillMember takes the error of a heartbeat, and restarts a member that was fenced.
func (m *modelConsumer) stillMember(err error) bool {
	if m.epoch >= 0 && err != nil {
		m.Count("fenced member")
		m.restart()
	}
	return m.epoch >= 0 && err == nil
}

func (m *modelConsumer) heartbeat() {
	req := &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: m.group.id, MemberId: m.memberID(), MemberEpoch: m.epoch, RebalanceTimeoutMs: 60_000, SubscribedTopicRegex: new(""),
		TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{{TopicId: m.TopicID, Partitions: m.owned}}[:min(len(m.owned), 1)],
	}
	if m.epoch == 0 {
		req.SubscribedTopicNames = m.group.topics
	}
	sent := m.Now()
	resp, err := Retry(m.Actor, m.CoordinatorOf(group.OffsetsTopic, m.group.id), 1, req, func(r *protocol.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
	if !m.stillMember(err) {
		return
	}
	m.epoch, m.heard, m.target = resp.MemberEpoch, sent, nil
	for _, t := range resp.Assignment.TopicPartitions {
		m.target = t.Partitions
	}
	for _, p := range m.target {
		m.take(p)
	}
}

func (m *modelConsumer) take(p int32) {
	if other := m.group.owners[p]; other != nil && other != m {
		if m.Count("partition handed over"); slices.Contains(other.owned, p) && m.Now() < other.heard+lease {
			m.Fail(fmt.Errorf("partition %d is owned twice: by %s and %s", p, other.memberID(), m.memberID()))
		}
	}
	if m.group.owners[p] = m; !slices.Contains(m.owned, p) {
		m.owned = append(slices.Clone(m.owned), p)
	}
}

// commitLate commits in an earlier epoch for a partition that another member has by now.
func (m *modelConsumer) commitLate() {
	p := int32(m.Workload.IntN(WorkloadPartitions))
	if owner := m.group.owners[p]; owner == nil || owner == m {
		return
	}
	resp, ok := Call[*protocol.OffsetCommitResponse](m.Actor, m.CoordinatorOf(group.OffsetsTopic, m.group.id)(), 9, &protocol.OffsetCommitRequest{
		GroupId: m.group.id, MemberId: m.memberID(), GenerationIdOrMemberEpoch: m.epoch - 1, RetentionTimeMs: -1,
		Topics: []protocol.OffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{PartitionIndex: p}}}},
	})
	if m.Count("refused commit"); ok && resp.Topics[0].Partitions[0].ErrorCode == kerr.None {
		m.Fail(fmt.Errorf("%s committed for partition %d, which it does not own", m.memberID(), p))
	}
}
