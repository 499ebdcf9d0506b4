package sim_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A partition stays in the recovery state until a follower joins. Meanwhile a clean restart of its leader
// is no unclean election, and a second crash is one.
func TestEachUncleanElectionIsReportedOnce(t *testing.T) {
	var trace strings.Builder
	c, err := NewClusterOf(1, envsim.Options{Trace: &trace}, Layout{Controllers: 1, Brokers: 2})
	if err != nil {
		t.Fatal(err)
	}
	r := &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}
	r.must(c.StartAll())
	r.must(c.CreateTopic(WorkloadTopic, 1, 2, "unclean.leader.election.enable=true", "min.insync.replicas=1"))
	r.awaitInSync()
	stale, m := r.Broker(1), r.Broker(2)
	expect := func(leader *Member, want int) {
		t.Helper()
		r.await("a leader", func() bool {
			return leader.Running && r.NewestImage().Topics.Partition(WorkloadTopic, 0).Leader == leader.ID
		})
		r.RunFor(time.Second)
		warnings := strings.Count(trace.String(), "Elected leaders uncleanly")
		counted := r.Controllers()[0].Node.Controller().Metrics().UncleanElections.Load()
		if warnings != want || counted != int64(want) {
			t.Fatalf("%d warnings and %d counted unclean elections, want %d", warnings, counted, want)
		}
	}
	r.must(r.Shutdown(stale))
	r.must(r.Shutdown(m))
	r.Restart(stale)
	expect(stale, 1)
	r.whileDown(stale, func() {})
	expect(stale, 1)
	r.must(r.Shutdown(stale))
	r.Restart(m)
	expect(m, 2)

	// One change ends the recovery, completes a reassignment and elects the added replica.
	mover := &TierRun{WorkloadRun: r.WorkloadRun}
	mover.MoveReplicas(WorkloadTopic, m.ID)
	r.Restart(stale)
	mover.MoveReplicas(WorkloadTopic, stale.ID)
	expect(stale, 2)
}

// A reassignment with nothing to copy completes at once, and the former leader deletes its log.
func TestAReassignmentThatDropsAcknowledgedRecordsWarns(t *testing.T) {
	warned := false
	c, err := NewClusterOf(1, envsim.Options{OnLog: func(line slog.Record) {
		warned = warned || line.Level == slog.LevelWarn && strings.HasPrefix(line.Message, "A reassignment deleted uncommitted records")
	}}, Layout{Controllers: 1, Brokers: 2})
	if err != nil {
		t.Fatal(err)
	}
	r := &electionRun{diskRun: &diskRun{tableRun: &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}}}
	r.must(c.StartAll())
	r.must(c.CreateTopic(WorkloadTopic, 1, 2))
	r.awaitInSync()
	leader, follower := r.leader(), r.Broker(r.state().Replicas[1])
	r.Cut(leader.Name, follower.Name)
	r.appendToLeader(1)
	_, err = r.Request(leader, &protocol.AlterPartitionReassignmentsRequest{
		TimeoutMs: 4000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{
			{Name: WorkloadTopic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: []int32{follower.ID}}}},
		},
	}, 0)
	r.must(err)
	r.await("the warning", func() bool { return warned })
}
