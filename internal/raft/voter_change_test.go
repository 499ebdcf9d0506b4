package raft

import (
	"testing"
	"time"
)

// The earlier leader may have appended a change that the new one lacks. Two changes from the same four voters
// leave majorities that need not overlap. The explorer's bound four-voters has that history.
func TestANewLeaderChangesNoVoterBeforeItsFirstCommit(t *testing.T) {
	c, run := earlyCluster(t, 1, 4, 0)
	old := c.leader()
	old.node.Kill()
	if !run(time.Minute, func() bool { return c.leader() != nil && c.leader() != old }) || c.leads(old) {
		t.Fatal("inconclusive: the test has not met a leader without a commit")
	}
	q := c.leader().q
	if q.checkChange(q.state.(*leaderState), "remove").err == nil {
		t.Error("a leader may change the voters while an earlier leader's change can still be committed")
	}
	run(time.Second, nil)
	if r := q.checkChange(q.state.(*leaderState), "remove"); r.err != nil {
		t.Errorf("after its first commit: %s", r.message)
	}
}
