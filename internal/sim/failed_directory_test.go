package sim_test

import (
	"slices"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// newSecondDirRun has a quiet partition with two replicas. The follower's is in its second directory.
func newSecondDirRun(t *testing.T, settings ...string) (r *electionRun, leader, follower *Member) {
	t.Helper()
	r = newElectionRun(t, Layout{Controllers: 1, Brokers: 2, Settings: settings})
	leader, follower = r.replicas[0], r.replicas[1]
	tp := replica.TopicPartition{Topic: WorkloadTopic}
	follower.Machine.Do("move", func() { r.Fail(follower.Node.Replicas().MoveTo(tp, SecondDir)) })
	r.await("the move", func() bool { return follower.Node.Logs().PathOf(tp, false) == SecondDir })
	r.RunFor(time.Second)
	return r, leader, follower
}

// The follower's metadata is late, so its leader learns of the failure first. The replica stays outside
// the ISR, and its replacement does not lead.
func TestReplicaInAFailedDirectoryStaysOutOfTheISR(t *testing.T) {
	for _, streaming := range []string{"true", "false"} {
		for _, withELR := range []bool{true, false} {
			r, leader, follower := newSecondDirRun(t, "min.insync.replicas=1", "broker.session.timeout.ms=9000",
				"ottla.replica.streaming.enable="+streaming)
			if !withELR {
				r.must(disableELR(r.Cluster))
			}
			end := r.logOf(leader).EndOffset()
			r.SetShape(r.Controllers()[0].Name, follower.Name, envsim.Shape{Delay: 2 * time.Second})
			failSecondDir(follower)
			r.await("the ISR shrinks", func() bool { return len(r.state().ISR) == 1 })
			rejoined := r.RunUntil(6*time.Second, func() bool { return len(r.state().ISR) > 1 })
			r.expect(!rejoined, "the offline replica has rejoined the ISR")
			r.SetShape(r.Controllers()[0].Name, follower.Name, envsim.Shape{})

			r.must(r.Shutdown(leader))
			r.must(r.Shutdown(follower))
			r.must(replaceSecondDir(r.Cluster, follower))
			r.start(follower, leader)
			r.awaitInSync()
			r.expect(r.logOf(leader).EndOffset() == end && r.logOf(follower).EndOffset() == end, "records are lost")
		}
	}
}

// The operator removes a failed directory from log.dirs. The broker has shut down cleanly, but its new
// empty log is no eligible leader.
func TestReplicaOfARemovedDirectoryLeavesTheELR(t *testing.T) {
	r, leader, follower := newSecondDirRun(t)
	end := r.logOf(leader).EndOffset()
	failSecondDir(follower)
	r.await("the ELR", func() bool { return slices.Contains(r.state().ELR, follower.ID) })
	r.must(r.Shutdown(leader))
	r.must(r.Shutdown(follower))
	r.must(r.Configure(follower, "log.dirs="+FirstDir))
	r.start(follower)
	r.RunFor(time.Second)
	r.expect(!r.state().HasLeader(), "the empty log leads")
	r.start(leader)
	r.awaitInSync()
	r.expect(r.logOf(leader).EndOffset() == end && r.logOf(follower).EndOffset() == end, "records are lost")
}

// A directory fails while a new leader creates its log there, before the controller knows that directory.
func TestLeaderThatCannotCreateItsLogIsReplaced(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 2})
	m := r.Broker(1)
	m.DiskFailed = true // the second directory has the fewest logs
	r.must(r.CreateTopic("new", 4, 2))
	r.RunFor(3 * time.Second)
	offline := 0
	for i, state := range r.NewestImage().Topics.ByName("new").Partitions {
		if m.Node.Logs().Log(replica.TopicPartition{Topic: "new", Partition: int32(i)}) == nil {
			offline++
			r.expect(state.Leader == 2 && len(state.ISR) == 1, "partition %d is offline on broker 1, but has the state %v", i, state)
		}
	}
	r.expect(offline > 0, "no replica is offline")
	r.whileDown(m, func() {})
	r.awaitInSync()
}
