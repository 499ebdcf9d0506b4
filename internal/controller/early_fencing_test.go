package controller

import (
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// testConn collects the callbacks that wait for the connection to close.
type testConn struct{ waiting []func() }

func (c *testConn) WhenClosed(fn func()) { c.waiting = append(c.waiting, fn) }

// Rejected heartbeats leave no state behind, even while their connection stays open.
func TestRejectedHeartbeatsLeaveNoState(t *testing.T) {
	w := newLoadedWorld(t, 1, 0)
	w.c.cfg.EarlyFencing = true
	conn, trackedBefore := &testConn{}, w.c.earlyFencing.Len()
	for i := range 100 {
		req := protocol.NewBrokerHeartbeatRequest()
		req.BrokerId, req.BrokerEpoch = int32(i), 1_000_000+int64(i)
		refused := false
		w.c.BrokerHeartbeat(&rpc.Context{
			APIVersion: 2, Conn: conn, ConnID: 1,
		}, req, func(r *protocol.BrokerHeartbeatResponse) { refused = r.ErrorCode != 0 })
		w.env.run()
		if !refused {
			t.Fatalf("a heartbeat of epoch %d was accepted", req.BrokerEpoch)
		}
	}
	if n := w.c.heartbeats.Load().Len(); n > 1 {
		t.Errorf("%d sessions of one broker", n)
	}
	if n := w.c.earlyFencing.Len() - trackedBefore; n > 0 || len(conn.waiting) > 0 {
		t.Errorf("%d of 100 refused incarnations are remembered, %d wait for the end of the connection", n, len(conn.waiting))
	}
}
