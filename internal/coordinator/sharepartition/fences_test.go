package sharepartition

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// rig leads a partition with ten batches of one record. Its share coordinator takes a millisecond to respond.
type rig struct {
	stuckHost
	t        *testing.T
	world    *sim.World
	manager  *Manager
	epochs   map[string]int32 // of each member's next request
	settings map[string]string
	stored   share.State
	readErr  error // of the next read of the state
	writeErr error
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, world: sim.NewWorld(1, sim.Options{}), epochs: map[string]int32{}, settings: map[string]string{lockDuration.Group: "30000"}}
	r.manager = NewManager(r.world.NewNode("broker"), r)
	return r
}

func (r *rig) Setting(group string, s membership.Setting) string {
	if value, ok := r.settings[s.Group]; ok {
		return value
	}
	return r.stuckHost.Setting(group, s)
}

func (r *rig) RunStateOp(op share.Op, _ share.Key, _ share.State, done func(share.State, error)) {
	err := r.writeErr
	if op == share.Read {
		err, r.readErr = r.readErr, nil
	}
	r.world.After(time.Millisecond, "share state", func() { done(r.stored, err) })
}

func (r *rig) TopicByID(uuid.UUID) (membership.Topic, bool) { return membership.Topic{Name: "t"}, true }

func (r *rig) OpenLog(uuid.UUID, int32) (Log, error) { return tenRecords{}, nil }

type tenRecords struct{ stuckLog }

func (tenRecords) IsRemote(int64) bool { return false }

func (tenRecords) Read(offset int64, _ int, _ bool) (batches []byte, _ []AbortedTxn, _ error) {
	for ; offset < 10; offset++ {
		b := record.NewBuilder(offset, record.None)
		b.Append(0, nil, nil)
		batch, _ := b.Build()
		batches = append(batches, batch...)
	}
	return batches, nil, nil
}

// send sends a member's ShareFetch in an epoch. The result has the errors and the acquired offsets.
func (r *rig) send(member string, epoch, records int32, acks ...ackBatch) (result string) {
	req := &protocol.ShareFetchRequest{
		GroupId: new("g"), MemberId: &member, ShareSessionEpoch: epoch, ShareAcquireMode: recordLimitMode,
		Topics: []protocol.ShareFetchRequestFetchTopic{{Partitions: []protocol.ShareFetchRequestFetchPartition{{AcknowledgementBatches: acks}}}},
	}
	if records > 0 {
		req.MaxRecords, req.BatchSize = records, records
		req.MaxBytes, req.MaxWaitMs = 1<<20, 100
	}
	req.IsRenewAck = len(acks) > 0 && acks[0].AcknowledgeTypes[0] == ackRenew
	r.manager.ShareFetch(&rpc.Context{}, req, func(resp *protocol.ShareFetchResponse) {
		result = kerr.Name(resp.ErrorCode)
		for _, t := range resp.Responses {
			result = kerr.Name(t.Partitions[0].AcknowledgeErrorCode)
			for _, a := range t.Partitions[0].AcquiredRecords {
				result += fmt.Sprintf(" %d-%d", a.FirstOffset, a.LastOffset)
			}
		}
	})
	r.world.RunFor(time.Second)
	return result
}

func (r *rig) next(member string, records int32, acks ...ackBatch) string {
	r.epochs[member]++
	return r.send(member, r.epochs[member]-1, records, acks...)
}

func ack(offset int64, kind int8) ackBatch {
	return ackBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{kind}}
}

func (r *rig) expect(got, want string) {
	r.t.Helper()
	if got != want {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func TestSessionEpochs(t *testing.T) {
	r := newRig(t)
	r.expect(r.send("a", 1, 1), "SHARE_SESSION_NOT_FOUND")
	r.expect(r.send("a", openEpoch, 1, ack(0, ackAccept)), "INVALID_REQUEST")
	r.expect(r.send("a", openEpoch, 1), "NONE 0-0")
	r.expect(r.send("a", 2, 1), "INVALID_SHARE_SESSION_EPOCH")
	r.expect(r.send("a", 1, 1), "NONE 1-1")
	r.expect(r.send("a", 1, 1), "INVALID_SHARE_SESSION_EPOCH")
	r.expect(r.send("a", closeEpoch, 0), "NONE")
	r.expect(r.send("a", 2, 1), "SHARE_SESSION_NOT_FOUND")

	var result string
	r.manager.ShareAcknowledge(&rpc.Context{}, &protocol.ShareAcknowledgeRequest{GroupId: new("g"), MemberId: new("a")},
		func(resp *protocol.ShareAcknowledgeResponse) { result = kerr.Name(resp.ErrorCode) })
	r.world.RunFor(time.Second)
	r.expect(result, "INVALID_SHARE_SESSION_EPOCH")
}

func TestOnlyTheHolderAcknowledges(t *testing.T) {
	r := newRig(t)
	r.expect(r.next("a", 3), "NONE 0-2")
	r.expect(r.next("b", 1), "NONE 3-3")
	r.expect(r.next("b", 0, ack(1, ackAccept)), "INVALID_RECORD_STATE")
	r.expect(r.next("b", 0, ack(4, ackAccept)), "INVALID_REQUEST")
	r.expect(r.next("a", 0, ack(1, ackRenew)), "NONE")
	r.settings[renewalEnabled.Group] = "false"
	r.expect(r.next("a", 0, ack(1, ackRenew)), "INVALID_RECORD_STATE")
	r.expect(r.next("a", 0, ack(1, ackAccept)), "NONE")

	// The locks expire, and the zombie comes back.
	r.world.RunFor(time.Minute)
	r.expect(r.next("b", 3), "NONE 0-0 2-3")
	r.expect(r.next("a", 0, ack(0, ackAccept)), "INVALID_RECORD_STATE")
	r.expect(r.next("b", 0, ack(0, ackAccept), ack(2, ackAccept), ack(3, ackAccept)), "NONE")
	r.expect(r.next("b", 0, ack(3, ackAccept)), "NONE")
	r.expect(r.next("b", 0, ack(4, ackAccept)), "INVALID_RECORD_STATE")
}

// An administrator may have reset the group while the partition had no sessions.
func TestANewSessionVerifiesTheState(t *testing.T) {
	for name, c := range map[string]struct {
		stored share.State
		err    error
		want   string
	}{
		"the same state": {share.State{StartOffset: 7}, nil, "NONE 1-1"},
		"a reset":        {share.State{StartOffset: 7, StateEpoch: 1}, nil, "NONE 7-7"},
		"a later leader": {share.State{StartOffset: 7}, kerr.FencedLeaderEpoch, "NONE 7-7"},
		"no coordinator": {share.State{StartOffset: 7}, kerr.CoordinatorNotAvailable, "NONE 1-1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.expect(r.send("a", openEpoch, 1), "NONE 0-0")
			r.stored, r.readErr = c.stored, c.err
			r.expect(r.send("a", openEpoch, 1), c.want)
		})
	}
}

// The first acknowledgement has taken effect, although the member was told to retry.
func TestRepeatedAcknowledgementChangesNothing(t *testing.T) {
	r := newRig(t)
	r.expect(r.next("a", 2), "NONE 0-1")
	r.writeErr = kerr.CoordinatorNotAvailable
	r.expect(r.next("a", 0, ack(1, ackAccept)), "COORDINATOR_NOT_AVAILABLE")
	r.writeErr = nil
	r.expect(r.next("a", 0, ack(1, ackRelease)), "NONE")
	r.expect(r.next("b", 1), "NONE 2-2")
}
