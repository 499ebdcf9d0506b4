package sharepartition

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

type oneSessionHost struct{ stuckHost }

func (oneSessionHost) Setting(string, membership.Setting) string { return "1" }

func TestAWaitingRequestTakesThePlaceOfASessionThatEnds(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	m := NewManager(w.NewNode("broker"), oneSessionHost{})
	got := map[string]int16{}
	send := func(member string, epoch int32) {
		req := &protocol.ShareFetchRequest{GroupId: new("g"), MemberId: &member, ShareSessionEpoch: epoch, MaxWaitMs: 500}
		m.ShareFetch(&rpc.Context{}, req, func(r *protocol.ShareFetchResponse) { got[member] = r.ErrorCode })
		w.RunFor(10 * time.Millisecond)
	}
	send("first", openEpoch)
	send("second", openEpoch)
	send("third", openEpoch)
	send("first", closeEpoch)
	w.RunFor(510 * time.Millisecond)
	want := map[string]int16{"first": kerr.None, "second": kerr.None, "third": kerr.ShareSessionLimitReached.Code}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
