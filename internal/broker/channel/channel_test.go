package channel

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// A request to an unresponsive controller goes to the next controller as soon as that is elected.
func TestRequestFollowsTheController(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	n := w.NewNode("n1")
	w.NewNode("n2")
	w.Cut("n1", "n2")
	carriedOut, answered := time.Duration(0), false
	c := New(n, "channel", Options{
		NodeID: 1, Timeout: time.Minute,
		Address: func(int32) string { return "n2:9093" },
		Local: func(_ *rpc.Context, _ protocol.Request, respond func(protocol.Response)) bool {
			carriedOut = w.Now()
			respond(protocol.NewCreateTopicsResponse())
			return true
		},
	})
	c.HandleLeaderChange(raft.LeaderAndEpoch{LeaderID: 2, Epoch: 1})
	c.Send(nil, protocol.NewCreateTopicsRequest(), 7, func(_ protocol.Response, err error) { answered = err == nil })
	w.RunFor(time.Second)
	if carriedOut != 0 || answered {
		t.Fatal("there is an answer, and nobody who could have given it")
	}
	changed := w.Now()
	c.HandleLeaderChange(raft.LeaderAndEpoch{LeaderID: 1, Epoch: 2})
	w.RunFor(time.Second)
	if !answered || carriedOut-changed > 5*time.Millisecond {
		t.Errorf("answered=%t, %v after the change", answered, carriedOut-changed)
	}
}
