package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/broker/lifecycle"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A broker and its controller, from nothing to running and to the end.
func TestBrokerStartsAndShutsDown(t *testing.T) {
	n := newNode(t)
	n.start()
	n.world.RunFor(3 * time.Second) // no controller: the registration waits
	if n.broker.State() != lifecycle.Starting || n.started {
		t.Fatalf("state %s without a controller", n.broker.State())
	}
	n.node.Do("elect", func() { n.quorum.elect(1) })
	if !n.world.RunUntil(150*time.Millisecond, func() bool { return n.started }) {
		n.world.Report(t.Output(), 60)
		t.Fatal("not running 150 ms after the controller")
	}
	if n.running != nil || n.broker.State() != lifecycle.Running {
		t.Fatalf("%v, state %s", n.running, n.broker.State())
	}
	reg := n.broker.Image().Cluster.Broker(1)
	if reg.Fenced || reg.Epoch != n.broker.Epoch() || len(reg.Endpoints) != 2 || len(reg.Features) != 7 || reg.Directories[0] != (uuid.UUID{7, 1}) {
		t.Errorf("registration %+v", reg)
	}
	n.world.RunFor(time.Minute)
	if n.broker.Image().Cluster.Broker(1).Fenced {
		t.Error("fenced in spite of heartbeats")
	}
	ended := false
	n.node.Do("stop", func() { n.broker.Shutdown(time.Minute, func() { ended = true }) })
	if !n.world.RunUntil(time.Second, func() bool { return ended }) {
		t.Fatal("the controlled shutdown does not end")
	}
	n.world.RunFor(time.Second)
	if !n.loader.Image().Cluster.Broker(1).Fenced {
		t.Error("not fenced by its shutdown")
	}
	want := []string{
		"Registered with the controller",
		"Transitioning from RECOVERY to RUNNING",
		"Starting controlled shutdown",
		"Finished controlled shutdown",
	}
	got := n.logged(want...)
	if len(got) != len(want) {
		t.Fatalf("logged:\n%s", strings.Join(got, "\n"))
	}
	for i := range want {
		if !strings.Contains(got[i], want[i]) {
			t.Errorf("logged %q, want %q", got[i], want[i])
		}
	}
}
