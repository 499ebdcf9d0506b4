package channel

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// scriptedController responds to each request after 100 ms, with the next error of its script or with success.
type scriptedController struct {
	*Manager
	world    *sim.World
	script   []*kerr.Error
	arrivals []string // the topic and the millisecond of each request
	results  []string
}

func newScriptedController(script ...*kerr.Error) *scriptedController {
	c := &scriptedController{world: sim.NewWorld(1, sim.Options{}), script: script}
	n := c.world.NewNode("n1")
	c.Manager = New(n, "channel", Options{NodeID: 1, Timeout: 2 * time.Second, Local: func(_ *rpc.Context, req protocol.Request, respond func(protocol.Response)) bool {
		result := protocol.CreateTopicsResponseCreatableTopicResult{Name: req.(*protocol.CreateTopicsRequest).Topics[0].Name}
		c.arrivals = append(c.arrivals, fmt.Sprint(result.Name, c.world.Now().Round(50*time.Millisecond).Milliseconds()))
		if len(c.script) > 0 {
			if e := c.script[0]; e != nil {
				result.ErrorCode = e.Code
			}
			c.script = c.script[1:]
		}
		n.AfterFunc(100*time.Millisecond, func() {
			respond(&protocol.CreateTopicsResponse{Topics: []protocol.CreateTopicsResponseCreatableTopicResult{result}})
		})
		return true
	}})
	return c
}

// create forwards one request for each letter. A capital letter only validates.
func (c *scriptedController) create(letters string) {
	for _, letter := range letters {
		req := &protocol.CreateTopicsRequest{ValidateOnly: letter < 'a', Topics: []protocol.CreateTopicsRequestCreatableTopic{{Name: string(letter)}}}
		c.Forward(&rpc.Context{APIVersion: 7}, req, func(_ protocol.Response, _ int64, err error) {
			c.results = append(c.results, fmt.Sprintf("%c %v", letter, err))
		})
	}
}

func (c *scriptedController) elect(epoch int32) {
	c.HandleLeaderChange(raft.LeaderAndEpoch{LeaderID: 1, Epoch: epoch})
}

func TestWhenChangesAreSent(t *testing.T) {
	inactive, denied := kerr.NotController, kerr.TopicAuthorizationFailed
	for name, c := range map[string]struct {
		letters string
		script  []*kerr.Error
		want    []string
	}{
		"an active controller":         {"abc", nil, []string{"a0", "b100", "c100"}},
		"a controller not yet active":  {"abc", []*kerr.Error{inactive}, []string{"a0", "a150", "b250", "c250"}},
		"a denial proves nothing":      {"abc", []*kerr.Error{denied, inactive}, []string{"a0", "b100", "b250", "c350"}},
		"a controller that resigns":    {"abcd", []*kerr.Error{nil, inactive, inactive, inactive}, []string{"a0", "b100", "c100", "d100", "b250", "c350", "d350"}},
		"a change accepted too early":  {"abc", []*kerr.Error{nil, inactive}, []string{"a0", "b100", "c100", "b250", "c350"}},
		"reads do not wait for a turn": {"aBc", nil, []string{"a0", "B0", "c100"}},
	} {
		s := newScriptedController(c.script...)
		s.elect(1)
		s.create(c.letters)
		s.world.RunFor(time.Minute)
		if !slices.Equal(s.arrivals, c.want) || len(s.results) != len(c.letters) {
			t.Errorf("%s: the controller got %v, want %v; results: %v", name, s.arrivals, c.want, s.results)
		}
	}
}

func TestEachControllerMustAcceptAChangeFirst(t *testing.T) {
	s := newScriptedController()
	s.elect(1)
	s.create("a")
	s.world.RunFor(50 * time.Millisecond)
	s.elect(2) // the response to a is that of the previous epoch
	s.create("bc")
	s.world.RunFor(950 * time.Millisecond)
	s.elect(3)
	s.create("de")
	s.world.RunFor(time.Second)
	if want := []string{"a0", "b100", "c200", "d1000", "e1100"}; !slices.Equal(s.arrivals, want) {
		t.Errorf("the controller got %v, want %v", s.arrivals, want)
	}
}

func TestAChangeThatHasTimedOutIsNeverSent(t *testing.T) {
	s := newScriptedController()
	s.create("a")
	s.world.RunFor(1500 * time.Millisecond)
	s.create("b")
	s.world.RunFor(time.Second)
	s.elect(1)
	s.world.RunFor(time.Second)
	if want := []string{"a " + ErrNoController.Error(), "b <nil>"}; !slices.Equal(s.arrivals, []string{"b2500"}) || !slices.Equal(s.results, want) {
		t.Errorf("the controller got %v; results: %v", s.arrivals, s.results)
	}
}
