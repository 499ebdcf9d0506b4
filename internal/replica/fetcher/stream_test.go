package fetcher

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/divergence"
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

// After a truncation, the leader may have read a push from the very offset that the follower has sought since.
// The leader had not yet compared the logs there.
func TestAPushFromBeforeASeekIsDropped(t *testing.T) {
	for updatesApplied, wantEnd := range map[uint64]int64{2: 5, 3: 6} {
		w, p := ledBy(t, &testLeader{})
		f := w.fetchers.assigned[p]
		w.node.Do("push", func() {
			st := &stream{f: f, updates: 2}
			f.transport = st
			defer func() { f.transport = &f.poller }()
			state := f.partitions[0]
			state.inSession, state.run.Next = true, divergence.NoOffset
			if _, flags := st.entry(state, state.sent); flags != protocol.Seek {
				t.Errorf("the third update has the flags %v, want a seek", flags)
			}
			push := protocol.NewFetchResponse()
			push.SessionId = f.sessionID
			push.Responses = []protocol.FetchResponseFetchableTopicResponse{
				{TopicId: p.ID, Partitions: []protocol.FetchResponsePartitionData{*partitionData(5, 0, leaderBatch(5, 0, 1))}},
			}
			push.SetStreamPush(protocol.StreamPush{}.Reset(updatesApplied).Add(5, 6))
			if err := st.handlePush(push); err != nil {
				t.Error(err)
			}
		})
		if w.sim.RunFor(time.Millisecond); p.Log().EndOffset() != wantEnd {
			t.Errorf("after a push that follows %d updates, the log ends at %d, want %d", updatesApplied, p.Log().EndOffset(), wantEnd)
		}
	}
}

// An fsync covers only what was written before it began.
func TestABackgroundFlushConfirmsNoLaterRecord(t *testing.T) {
	w, p := ledBy(t, &testLeader{})
	f := w.fetchers.assigned[p]
	state := f.partitions[0]
	w.sim.RunFor(100 * time.Millisecond) // the leader now holds a Fetch, so no other flush follows
	w.node.Do("two pushes", func() {
		w.must(p.AppendAsFollower(0, 5, partitionData(5, 0, leaderBatch(5, 0, 1))))
		f.updatePosition(state)
		f.unflushed = append(f.unflushed, state)
		f.flushInBackground()
		w.must(p.AppendAsFollower(0, 6, partitionData(5, 0, leaderBatch(6, 0, 1))))
		f.updatePosition(state)
	})
	w.sim.RunUntil(time.Second, func() bool { return state.flushed.Offset > 5 })
	if state.flushed.Offset != 6 {
		t.Errorf("the follower confirms offset %d as durable, after an fsync that began at 6", state.flushed.Offset)
	}
}
