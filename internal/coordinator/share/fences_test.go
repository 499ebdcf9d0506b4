package share

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

// Each step is an operation on one share-partition, and names its error and the state afterwards.
func TestStaleLeadersAndStatesAreFenced(t *testing.T) {
	r := newRig(t)
	serve := func(op Op, partition int32, in State) (out State, code string) {
		r.svc.serve(op, Key{Group: "fences", Partition: partition}, in, func(s State, err error) { out, code = s, kerr.Name(kerr.Code(err)) })
		r.world.RunFor(time.Second)
		return out, code
	}
	in := func(stateEpoch, leaderEpoch int32, start int64, completed int32) State {
		return State{StateEpoch: stateEpoch, LeaderEpoch: leaderEpoch, StartOffset: start, Completed: completed}
	}
	const invalid, missing = "INVALID_REQUEST", "state=0 leader=0 start=-1 completed=-1"
	for i, c := range []struct {
		op         Op
		in         State
		err, after string // after is empty if nothing changes
	}{
		{Read, in(0, 0, 0, 0), invalid, missing},
		{Write, in(0, 0, 0, 0), invalid, ""},
		{Delete, in(-1, -1, 0, 0), "NONE", ""},
		{Initialize, in(-1, 0, 0, 0), invalid, ""},
		{Initialize, in(5, -1, NoOffset, 0), "NONE", "state=5 leader=0 start=-1 completed=-1"},
		{Initialize, in(5, -1, 10, 0), "NONE", "state=5 leader=0 start=10 completed=0"},
		{Initialize, in(4, 0, 0, 0), "FENCED_STATE_EPOCH", ""},
		{Read, in(0, -1, 0, 0), invalid, ""},
		{Write, in(-1, 0, 0, 0), invalid, ""},

		// A leader's read fences its predecessors.
		{Read, in(-1, 3, 0, 0), "NONE", "state=5 leader=3 start=10 completed=0"},
		{Summarize, in(0, 9, 0, 0), "NONE", ""},
		{Read, in(0, 2, 0, 0), "FENCED_LEADER_EPOCH", ""},
		{Write, in(5, 2, 20, 0), "FENCED_LEADER_EPOCH", ""},
		{Write, in(4, 3, 20, 0), "FENCED_STATE_EPOCH", ""},

		// A late write does not undo progress.
		{Write, in(5, 3, 20, 2), "NONE", "state=5 leader=3 start=20 completed=2"},
		{Write, in(5, 3, 19, 7), "NONE", ""},
		{Write, in(5, 3, 20, 1), "NONE", ""},
		{Write, in(5, 3, 20, 3), "NONE", "state=5 leader=3 start=20 completed=3"},
		{Write, in(5, 3, 21, 1), "NONE", "state=5 leader=3 start=21 completed=1"},
		{Initialize, in(5, 0, NoOffset, 0), "NONE", ""},
		{Write, in(5, 3, NoOffset, 0), "NONE", ""},

		// A reset does, and old leaders stay fenced.
		{Initialize, in(5, 0, 7, 0), "NONE", "state=5 leader=0 start=7 completed=0"},
		{Write, in(5, 2, 20, 0), "FENCED_LEADER_EPOCH", ""},
		{Write, in(5, 3, 20, 0), "NONE", "state=5 leader=0 start=20 completed=0"},
		{Read, in(5, 4, NoOffset, 0), "NONE", "state=5 leader=4 start=20 completed=0"},
		{Initialize, in(6, 0, NoOffset, 0), "NONE", "state=6 leader=0 start=-1 completed=-1"},
		{Delete, in(0, 0, 0, 0), "NONE", missing},
	} {
		describe := func() string {
			s, _ := serve(Summarize, 0, State{})
			return fmt.Sprintf("state=%d leader=%d start=%d completed=%d", s.StateEpoch, s.LeaderEpoch, s.StartOffset, s.Completed)
		}
		if c.after == "" {
			c.after = describe()
		}
		_, code := serve(c.op, 0, c.in)
		if got := describe(); code != c.err || got != c.after {
			t.Errorf("step %d: %s and %s, want %s and %s", i, code, got, c.err, c.after)
		}
	}
	for partition, want := range map[int32]string{-1: invalid, r.partitions: "UNKNOWN_TOPIC_OR_PARTITION"} {
		if _, code := serve(Initialize, partition, State{}); code != want {
			t.Errorf("partition %d: %s, want %s", partition, code, want)
		}
	}
}
