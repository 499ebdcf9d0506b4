package fetcher

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

// The metadata can remove a throttle while an update is being built. The leader then still applies it, and
// only another update ends that.
func TestAPartitionThatWasSentAsThrottledStaysDirty(t *testing.T) {
	w, p := ledBy(t, &testLeader{})
	f := w.fetchers.assigned[p]
	state, isDirty := f.partitions[0], false
	w.node.Do("end of an update", func() {
		state.sent.throttles = protocol.ThrottledBy(protocol.FollowerThrottle)
		f.markDirty(state)
		f.pruneDirty()
		isDirty = state.dirty
	})
	if w.sim.RunFor(time.Millisecond); !isDirty {
		t.Error("no later update would tell the leader that the throttle is gone")
	}
}
