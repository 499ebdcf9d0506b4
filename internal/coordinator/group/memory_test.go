package group

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
)

func TestAssignmentAboveTheLimitGetsARetriableError(t *testing.T) {
	w, cfg := newWorld(), testConfig()
	cfg.Budget = budget.NewBudget(w.clock, "groups", "limit", 100_000)
	w.svc = NewService(w.clock, cfg, Deps{Topics: w.topics, Logs: w.logs})
	w.svc.OnElection(0, 5)
	w.svc.OnElection(1, 5)
	w.clock.settle()
	side, joined := &ourSide{w: w}, protocol.NewJoinGroupResponse()
	side.send(protocol.KeyJoinGroup, 3, &protocol.JoinGroupRequest{
		GroupId: "g", SessionTimeoutMs: 30_000, RebalanceTimeoutMs: 30_000, ProtocolType: "p",
		Protocols: []protocol.JoinGroupRequestProtocol{{Name: "range"}},
	}, func(r protocol.Response) { joined = r.(*protocol.JoinGroupResponse) })
	w.clock.advance(3 * time.Second)
	assign := func(bytes int) string {
		code := "no response"
		side.send(protocol.KeySyncGroup, 3, &protocol.SyncGroupRequest{
			GroupId: "g", MemberId: joined.MemberId, GenerationId: joined.GenerationId,
			Assignments: []protocol.SyncGroupRequestAssignment{{MemberId: joined.MemberId, Assignment: make([]byte, bytes)}},
		}, func(r protocol.Response) { code = kerr.Name(r.(*protocol.SyncGroupResponse).ErrorCode) })
		w.clock.advance(time.Second)
		return code
	}
	if got := assign(200_000); got != "COORDINATOR_NOT_AVAILABLE" {
		t.Errorf("an assignment above the limit: %s", got)
	}
	if got := assign(10); got != kerr.Name(0) {
		t.Errorf("an assignment that fits: %s", got)
	}
}
