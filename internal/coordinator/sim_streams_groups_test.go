package coordinator_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestStreamsGroupSeeds is TestConsumerGroupSeeds for a stateful topology on two processes. In
// addition, no process may hold a task twice, and after healing every task must have its standby.
func TestStreamsGroupSeeds(t *testing.T) {
	RunSeeds(t, []string{group.OffsetsTopic}, func(r *WorkloadRun) func(*Actor) error {
		for _, id := range []string{"a", "b", "c"} {
			g := &modelGroup{id: id, standbys: WorkloadPartitions}
			for i := range 4 {
				r.Spawn(fmt.Sprint(id, i), func(a *Actor) {
					m := &modelConsumer{Actor: a, group: g, process: fmt.Sprint("process", i%2)}
					m.run(m.streamsHeartbeat)
				})
			}
		}
		return func(*Actor) error { return nil } // members return only when their group has converged
	}, "partition handed over", "refused commit")
}

func (m *modelConsumer) streamsRequest() *protocol.StreamsGroupHeartbeatRequest {
	tasks := func(partitions []int32) []protocol.StreamsGroupHeartbeatRequestTaskIds {
		return []protocol.StreamsGroupHeartbeatRequestTaskIds{{SubtopologyId: "0", Partitions: partitions}}[:min(len(partitions), 1)]
	}
	req := &protocol.StreamsGroupHeartbeatRequest{
		GroupId: m.group.id, MemberId: m.memberID(), MemberEpoch: m.epoch, RebalanceTimeoutMs: 60_000, ProcessId: &m.process,
		ActiveTasks: tasks(m.owned), StandbyTasks: tasks(m.standby), WarmupTasks: tasks(nil),
	}
	if m.epoch == 0 {
		req.Topology = &protocol.StreamsGroupHeartbeatRequestTopology{Subtopologies: []protocol.StreamsGroupHeartbeatRequestSubtopology{{
			SubtopologyId: "0", SourceTopics: []string{WorkloadTopic},
			StateChangelogTopics: []protocol.StreamsGroupHeartbeatRequestTopicInfo{{Name: "changelog", ReplicationFactor: 3}},
		}}}
	}
	return req
}

func (m *modelConsumer) streamsHeartbeat() {
	sent := m.Now()
	resp, err := Retry(m.Actor, m.CoordinatorOf(group.OffsetsTopic, m.group.id), 1, m.streamsRequest(),
		func(r *protocol.StreamsGroupHeartbeatResponse) int16 { return r.ErrorCode })
	if !m.stillMember(err) {
		return
	}
	if m.epoch, m.heard = resp.MemberEpoch, sent; resp.ActiveTasks == nil {
		return
	}
	m.target, m.standby = partitionsOfTasks(resp.ActiveTasks), partitionsOfTasks(resp.StandbyTasks)
	for _, p := range m.target {
		m.take(p)
	}
	for _, other := range m.group.members {
		if other == m || other.process != m.process || m.Now() >= other.heard+lease {
			continue
		}
		for _, p := range slices.Concat(m.target, m.standby) {
			if slices.Contains(other.owned, p) || slices.Contains(other.standby, p) {
				m.Fail(fmt.Errorf("%s has task %d twice: in %s and %s", m.process, p, other.memberID(), m.memberID()))
			}
		}
	}
}

func partitionsOfTasks(tasks []protocol.StreamsGroupHeartbeatResponseTaskIds) (partitions []int32) {
	for _, t := range tasks {
		partitions = append(partitions, t.Partitions...)
	}
	return partitions
}
