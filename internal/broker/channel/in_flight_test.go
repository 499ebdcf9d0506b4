package channel

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// slowController counts the changes that it gets, and responds to each after a delay.
type slowController struct {
	closingController
	node      *sim.Node
	delay     time.Duration
	changes   int
	isStandby bool // it refuses each change at once
	busyTill  map[env.Conn]time.Duration
}

func (s *slowController) Message(c env.Conn, frame *env.Buffer) {
	now := s.node.Monotonic()
	due := now
	s.code = kerr.None
	switch {
	case wire.NewDecoder(frame.B).Int16() != protocol.KeyEnvelope:
	case s.isStandby:
		s.code = kerr.NotController.Code
	default:
		s.changes++
		due += s.delay
	}
	s.busyTill[c] = max(due, s.busyTill[c]+time.Millisecond) // responses keep their order
	responder := s.closingController
	s.node.AfterFunc(s.busyTill[c]-now, func() { responder.Message(c, frame) })
}

// link is a channel to controller 2, which leads epoch 1 on the machine n2.
type link struct {
	*Manager
	t          *testing.T
	world      *sim.World
	controller *slowController
	address    string
	results    []error
}

func newLink(t *testing.T, delay time.Duration) *link {
	l := &link{t: t, world: sim.NewWorld(1, sim.Options{}), address: "n2:9093"}
	l.Manager = New(l.world.NewNode("n1"), "channel", Options{
		NodeID: 1, Timeout: 30 * time.Second, KeepOpen: true, Address: func(int32) string { return l.address },
	})
	l.startController(l.world.NewNode("n2"), delay)
	l.elect(2, 1)
	l.world.RunFor(time.Minute)
	return l
}

func (l *link) startController(n *sim.Node, delay time.Duration) {
	c := &slowController{closingController: closingController{t: l.t}, node: n, delay: delay, busyTill: map[env.Conn]time.Duration{}}
	if _, err := n.Net().Listen(":9093", env.ListenOptions{MaxMessage: 1000}, func(env.Conn) env.Handler { return c }); err != nil {
		l.t.Fatal(err)
	}
	l.controller = c
}

func (l *link) elect(id, epoch int32) {
	l.HandleLeaderChange(raft.LeaderAndEpoch{LeaderID: id, Epoch: epoch})
}

func (l *link) create() {
	req := &protocol.CreateTopicsRequest{Topics: make([]protocol.CreateTopicsRequestCreatableTopic, 1)}
	l.Forward(&rpc.Context{APIVersion: 7}, req, func(_ protocol.Response, _ int64, err error) { l.results = append(l.results, err) })
}

func (l *link) awaitChanges(n int) {
	l.t.Helper()
	if !l.world.RunUntil(time.Minute, func() bool { return l.controller.changes >= n }) {
		l.t.Fatalf("the controller has got %d changes, want %d", l.controller.changes, n)
	}
}

func TestAChangeOnASoundConnectionIsSentOnce(t *testing.T) {
	for name, story := range map[string]func(*link){
		"the controller has restarted": func(l *link) {
			l.controller.node.Kill()
			l.create()
			l.world.RunFor(15 * time.Second)
			l.startController(l.controller.node.Restart(), 5*time.Second)
			l.awaitChanges(1)
			l.elect(raft.NoNode, 2)
			l.elect(2, 2)
		},
		"the controller is slow to become active": func(l *link) {
			l.controller.isStandby, l.controller.delay = true, 5*time.Second
			l.create()
			l.world.RunFor(15 * time.Second)
			l.controller.isStandby = false
			l.awaitChanges(1)
			l.elect(2, 2)
		},
		"the same process leads a new epoch": func(l *link) {
			l.create()
			l.awaitChanges(1)
			l.elect(2, 2)
		},
		"the leader was unknown for a while": func(l *link) {
			l.controller.delay = 20 * time.Second
			l.create()
			l.awaitChanges(1)
			l.elect(raft.NoNode, 1)
			l.world.RunFor(5 * time.Second)
			l.elect(2, 1)
		},
		"an earlier request times out": func(l *link) {
			l.elect(raft.NoNode, 1)
			validation := &protocol.CreateTopicsRequest{ValidateOnly: true}
			l.Forward(&rpc.Context{APIVersion: 7}, validation, func(protocol.Response, int64, error) {})
			l.world.RunFor(l.Timeout - 200*time.Millisecond)
			l.create()
			l.elect(2, 2)
			l.awaitChanges(2)
			l.controller.changes-- // the validation
		},
	} {
		l := newLink(t, 500*time.Millisecond)
		story(l)
		l.world.RunFor(time.Minute)
		if l.controller.changes != 1 || len(l.results) != 1 || l.results[0] != nil {
			t.Errorf("%s: the controller has got the change %d times, and the results are %v", name, l.controller.changes, l.results)
		}
	}
}

func TestAChangeLeavesAFrozenControllerAtOnce(t *testing.T) {
	for name, successor := range map[string]func(*link) int32{
		"another controller": func(l *link) int32 {
			l.address = "n3:9093"
			l.startController(l.world.NewNode("n3"), 0)
			return 3
		},
		"its id at a new address": func(l *link) int32 {
			l.address = "n3:9093"
			l.startController(l.world.NewNode("n3"), 0)
			return 2
		},
		"its id at the same address": func(l *link) int32 {
			l.controller.node.Crash()
			l.startController(l.controller.node.Restart(), 0)
			return 2
		},
	} {
		for _, waited := range []time.Duration{100 * time.Millisecond, 3 * time.Second} {
			l := newLink(t, 0)
			l.controller.node.Freeze()
			l.create()
			l.world.RunFor(waited)
			l.elect(raft.NoNode, 2)
			l.elect(successor(l), 2)
			l.world.RunFor(50 * time.Millisecond)
			if len(l.results) != 1 || l.results[0] != nil {
				t.Errorf("%s after %v: the results are %v", name, waited, l.results)
			}
		}
	}
}

func TestAKeptConnectionThatStaysSilentIsClosed(t *testing.T) {
	l := newLink(t, time.Hour)
	l.create()
	l.awaitChanges(1)
	l.controller.delay = 0
	l.elect(2, 2)
	l.world.RunFor(sentPatience + 50*time.Millisecond)
	if len(l.results) != 1 || l.results[0] != nil {
		t.Errorf("the results are %v", l.results)
	}
}

// The new process could refuse the first change while it becomes active, and accept the second. The
// channel would then repeat the second to restore their order.
func TestARestartedControllerMustAcceptAChangeFirst(t *testing.T) {
	l := newLink(t, 0)
	l.create()
	l.world.RunFor(time.Second)
	l.controller.node.Kill()
	l.startController(l.controller.node.Restart(), time.Second)
	l.world.RunFor(2 * time.Second)
	l.create()
	l.create()
	l.world.RunFor(500 * time.Millisecond)
	if l.controller.changes != 1 {
		t.Errorf("the controller has got %d changes before it has accepted one", l.controller.changes)
	}
}

func TestAChangeThatTimesOutWhileConnectingIsNeverSent(t *testing.T) {
	l := newLink(t, 0)
	l.elect(raft.NoNode, 1)
	l.create()
	l.world.RunFor(l.Timeout - time.Second)
	l.controller.node.Freeze()
	l.elect(2, 2)
	l.world.RunFor(2 * time.Second)
	l.controller.node.Thaw()
	l.world.RunFor(time.Minute)
	if l.controller.changes != 0 || !errors.Is(l.results[0], ErrNoController) {
		t.Errorf("the controller has got %d changes, and the results are %v", l.controller.changes, l.results)
	}
}
