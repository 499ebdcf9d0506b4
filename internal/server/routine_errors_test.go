package server

import (
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

func TestARepeatedAutoJoinIsNoFaultOfAClient(t *testing.T) {
	for isFromTool, want := range map[bool]weight{true: fault, false: routine} {
		req := protocol.NewAddRaftVoterRequest()
		req.AckWhenCommitted = isFromTool
		x := call{api: &api{key: protocol.KeyAddRaftVoter}, exchange: &genericCall[any]{req: req}}
		if got := x.weightOf(kerr.DuplicateVoter.Code); got != want {
			t.Errorf("from a tool: %v; the weight is %d, want %d", isFromTool, got, want)
		}
	}
}
