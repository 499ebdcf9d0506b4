package group

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/memlog"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

type consumerBeat = protocol.ConsumerGroupHeartbeatRequest

// beat sends a heartbeat to group g, for a member that subscribes to all topics with short names.
func (w *world) beat(req consumerBeat) (resp *protocol.ConsumerGroupHeartbeatResponse) {
	regex := "[a-z]+"
	req.GroupId, req.RebalanceTimeoutMs, req.SubscribedTopicRegex = "g", 20_000, &regex
	if req.MemberEpoch == 0 {
		req.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
	}
	w.svc.ConsumerGroupHeartbeat(&rpc.Context{APIVersion: 1}, &req, func(r *protocol.ConsumerGroupHeartbeatResponse) { resp = r })
	w.clock.advance(2 * time.Second)
	return resp
}

func (w *world) expectState(t *testing.T, want string) {
	t.Helper()
	if got := w.state(); !strings.Contains(got, want) {
		t.Errorf("the state is %q, want %q in it", got, want)
	}
}

func TestRegexMatchesOnlyVisibleTopics(t *testing.T) {
	w := newWorld()
	w.topics["secret"] = Topic{Name: "secret", ID: uuid.UUID{99}, Partitions: 1}
	if got := w.beat(consumerBeat{MemberId: "a"}).Assignment.TopicPartitions; len(got) != 2 {
		t.Errorf("assigned %v, want t and u", got)
	}
}

func TestMemberTimeoutsSurviveFailover(t *testing.T) {
	w := newWorld()
	epoch := w.beat(consumerBeat{MemberId: "a"}).MemberEpoch
	w.beat(consumerBeat{MemberId: "b"})
	w.beat(consumerBeat{MemberId: "a", MemberEpoch: epoch}) // is told to revoke, and never does
	w.restart()
	for _, members := range []int{2, 1, 1, 0} { // a's rebalance timeout is 20 s, b's session 45 s
		w.clock.advance(14 * time.Second)
		w.expectState(t, fmt.Sprint("members=", members))
	}
}

func TestMigrationPolicy(t *testing.T) {
	for policy, want := range map[string][2]string{
		"bidirectional": {"consumer", "classic"}, "UPGRADE": {"consumer", "consumer"}, "downgrade": {"classic", "classic"}, "disabled": {"classic", "classic"},
	} {
		t.Run(policy, func(t *testing.T) {
			w := newWorld()
			w.settings = map[string]string{"group.consumer.migration.policy": policy}
			w.svc.JoinGroup(&rpc.Context{APIVersion: 3}, &protocol.JoinGroupRequest{
				GroupId: "g", ProtocolType: "consumer", SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000,
				Protocols: []protocol.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription("t")}},
			}, func(*protocol.JoinGroupResponse) {})
			w.clock.advance(3 * time.Second)
			w.beat(consumerBeat{MemberId: "a"})
			w.expectState(t, "g "+want[0])
			w.beat(consumerBeat{MemberId: "a", MemberEpoch: -1})
			w.expectState(t, "g "+want[1])
		})
	}
}

// compactLog keeps the last record of each key of the group g's partition.
func (w *world) compactLog(t *testing.T, keepTombstones bool) {
	var records []coordinator.Record
	partition := PartitionFor("g", 2)
	for _, batch := range w.logs.Partition(partition).Batches() {
		var r record.Record
		for it := batch.Iter(nil); it.Next(&r); {
			records = slices.DeleteFunc(records, func(old coordinator.Record) bool { return bytes.Equal(old.Key, r.Key) })
			if r.Value != nil || keepTombstones {
				records = append(records, coordinator.Record{Key: r.Key, Value: r.Value})
			}
		}
	}
	b := record.NewBuilder(0, record.None)
	for _, r := range records {
		b.Append(1, r.Key, r.Value)
	}
	batch, err := b.Build()
	w.logs = &memlog.Logs{}
	succeeds(t)(errors.Join(err, w.logs.Partition(partition).Load(batch)))
}

// Compaction reorders a member's records, and leaves tombstones of members that were never seen.
func TestCompactedConsumerGroupLoads(t *testing.T) {
	w, rack := newWorld(), "r"
	epoch := w.beat(consumerBeat{MemberId: "a"}).MemberEpoch
	for _, req := range []consumerBeat{
		{MemberId: "b"}, {MemberId: "c"}, {MemberId: "b", MemberEpoch: -1}, {MemberId: "a", MemberEpoch: epoch}, {MemberId: "a", MemberEpoch: epoch, RackId: &rack},
	} {
		succeeds(t)(kerr.FromCode(w.beat(req).ErrorCode))
	}
	describe := func() (resp *protocol.ConsumerGroupDescribeResponse) {
		w.svc.ConsumerGroupDescribe(&rpc.Context{}, &protocol.ConsumerGroupDescribeRequest{GroupIds: []string{"g"}}, func(r *protocol.ConsumerGroupDescribeResponse) { resp = r })
		w.clock.settle()
		return resp
	}
	want := describe()
	for _, keepTombstones := range []bool{true, false} {
		w.compactLog(t, keepTombstones)
		w.restart()
		if got := describe(); len(got.Groups[0].Members) != 2 || !reflect.DeepEqual(got, want) {
			t.Errorf("loaded %+v, want %+v", got, want)
		}
	}
}

func TestClassicMembersOfAConsumerGroupNeedACommonProtocol(t *testing.T) {
	w := newWorld()
	join := func(id string, want error, protocols ...string) string {
		t.Helper()
		req := &protocol.JoinGroupRequest{GroupId: "g", MemberId: id, ProtocolType: "consumer", SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000}
		for _, name := range protocols {
			req.Protocols = append(req.Protocols, protocol.JoinGroupRequestProtocol{Name: name, Metadata: subscription("t")})
		}
		resp := &protocol.JoinGroupResponse{ErrorCode: -1}
		w.svc.JoinGroup(&rpc.Context{APIVersion: 3}, req, func(r *protocol.JoinGroupResponse) { resp = r })
		w.clock.settle()
		if resp.ErrorCode != kerr.Code(want) {
			t.Fatalf("a member that offers %v got %v, want %v", protocols, kerr.FromCode(resp.ErrorCode), want)
		}
		return resp.MemberId
	}
	leave := func(id string) { w.beat(consumerBeat{MemberId: id, MemberEpoch: -1}) }
	w.beat(consumerBeat{MemberId: "a"})
	w.beat(consumerBeat{MemberId: "b"})
	first := join("", nil, "range", "range", "sticky")
	second := join("", nil, "range")
	join("", kerr.InconsistentGroupProtocol, "sticky")
	w.restart()
	join("", kerr.InconsistentGroupProtocol, "sticky")
	leave(second)
	join(first, nil, "sticky")
	join("", kerr.InconsistentGroupProtocol, "range")
	join("", nil, "sticky")
	leave("a")
	w.expectState(t, "g consumer")
	leave("b")
	w.expectState(t, "g classic")
}
