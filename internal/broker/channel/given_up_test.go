package channel

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

type closedConn struct{}

func (closedConn) WhenClosed(fn func()) { fn() }
func (closedConn) HasPeerGone() bool    { return true }

func TestAWaitingChangeEndsWithItsClient(t *testing.T) {
	s := newScriptedController()
	gone := &rpc.Context{APIVersion: 7, Conn: closedConn{}}
	create := func(name string) protocol.Request {
		return &protocol.CreateTopicsRequest{Topics: []protocol.CreateTopicsRequestCreatableTopic{{Name: name}}}
	}
	var result error
	s.Forward(gone, create("x"), func(_ protocol.Response, _ int64, err error) { result = err })
	s.Send(gone, create("automatic"), 7, func(protocol.Response, error) {})
	s.create("a")
	s.elect(1)
	s.world.RunFor(time.Second)
	if want := []string{"automatic0", "a100"}; !slices.Equal(s.arrivals, want) || result == nil {
		t.Errorf("the controller got %v, want %v; the result is %v", s.arrivals, want, result)
	}
}
