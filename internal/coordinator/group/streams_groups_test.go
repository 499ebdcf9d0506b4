package group

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

type streamsBeat = protocol.StreamsGroupHeartbeatRequest

func (testHost) IsUserTopic(string) bool { return true }

// joinOfStreams is the join of a static member whose topology joins topic t with itself.
func joinOfStreams(member string, joined ...int16) *streamsBeat {
	none := []protocol.StreamsGroupHeartbeatRequestTaskIds{}
	return &streamsBeat{
		GroupId: "g", MemberId: member, InstanceId: new(member), ProcessId: new(member), RebalanceTimeoutMs: 60_000,
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &protocol.StreamsGroupHeartbeatRequestTopology{Epoch: 1, Subtopologies: []protocol.StreamsGroupHeartbeatRequestSubtopology{{
			SubtopologyId: "0", SourceTopics: []string{"t", "t"}, CopartitionGroups: []protocol.StreamsGroupHeartbeatRequestCopartitionGroup{{SourceTopics: joined}},
		}}},
	}
}

func (w *world) streamsBeat(req *streamsBeat) (resp *protocol.StreamsGroupHeartbeatResponse) {
	w.svc.StreamsGroupHeartbeat(&rpc.Context{APIVersion: 1}, req, func(r *protocol.StreamsGroupHeartbeatResponse) { resp = r })
	w.clock.advance(4 * time.Second)
	return resp
}

func (w *world) streamsMembers() (members []protocol.StreamsGroupDescribeResponseMember) {
	req := &protocol.StreamsGroupDescribeRequest{GroupIds: []string{"g"}}
	w.svc.StreamsGroupDescribe(&rpc.Context{}, req, func(r *protocol.StreamsGroupDescribeResponse) { members = r.Groups[0].Members })
	w.clock.settle()
	return members
}

func TestWhichTopologiesMayJoinAStreamsGroup(t *testing.T) {
	w := newWorld()
	for _, c := range []struct {
		name   string
		epoch  int32
		joined []int16
		want   string
	}{
		{"a negative epoch", -1, []int16{0, 1}, "STREAMS_INVALID_TOPOLOGY"},
		{"the first", 1, []int16{0, 1}, "NONE"},
		{"the first", 1, []int16{0, 1}, "NONE"}, // a static member repeats its join
		{"a join's inputs in another order", 1, []int16{1, 0}, "NONE"},
		{"another join", 1, []int16{0}, "STREAMS_INVALID_TOPOLOGY_EPOCH"},
		{"a later epoch", 2, []int16{0}, "INVALID_REQUEST"},
	} {
		req := joinOfStreams(c.name, c.joined...)
		req.Topology.Epoch = c.epoch
		if got := kerr.Name(w.streamsBeat(req).ErrorCode); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestARestartedStreamsMemberInheritsNoRack(t *testing.T) {
	w, first := newWorld(), joinOfStreams("a")
	first.RackId = new("r")
	w.streamsBeat(first)
	w.streamsBeat(&streamsBeat{GroupId: "g", MemberId: "a", InstanceId: new("a"), MemberEpoch: -2})
	w.streamsBeat(joinOfStreams("a"))
	if rack := w.streamsMembers()[0].RackId; rack != nil {
		t.Errorf("the member has the rack %s", *rack)
	}
}

func TestAStreamsMemberIsDescribedWithTheTasksThatItHasYetToRevoke(t *testing.T) {
	w := newWorld()
	w.streamsBeat(joinOfStreams("a"))
	epoch := w.streamsBeat(joinOfStreams("a")).MemberEpoch
	w.streamsBeat(joinOfStreams("b"))
	kept := w.streamsBeat(&streamsBeat{GroupId: "g", MemberId: "a", MemberEpoch: epoch, RebalanceTimeoutMs: -1}).ActiveTasks[0].Partitions
	if described := w.streamsMembers()[0].Assignment.ActiveTasks[0].Partitions; len(kept) != 2 || len(described) != 3 {
		t.Errorf("the member is to keep %v, and is described with %v", kept, described)
	}
}
