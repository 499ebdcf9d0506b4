package group

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/coordinator/group/streams"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/test/support/requesttest"
)

// requestCheck has one group, whose members mostly use one protocol.
func requestCheck(kind groupType) requesttest.Check {
	return requesttest.Check{
		Start:        func(r *requesttest.Rig) requesttest.Subject { return startSubject(r, kind) },
		Surroundings: []string{"cfg", "host", "Cluster", "store", "shardLogger", "kind", "readersByTopic", "readers"},
		Volatile: []string{
			"activity", "previousState", "isHashed", "hashedAt", "isEpochChecked", "settled", "topicsVersion", "layout",
			"shutdownBy", "progress", // like a session, these count even if the log refuses the heartbeat's records
		},
		RenewSessions:    []*kerr.Error{kerr.CoordinatorNotAvailable, kerr.OffsetMetadataTooLarge},
		IsSignal:         isSignal,
		TakesPartInLater: isStaticJoin,
	}
}

// isSignal has the errors with which the classic protocol moves a rebalance on.
func isSignal(c requesttest.Call, code int16) bool {
	switch req := c.Request.(type) {
	case *protocol.JoinGroupRequest: // a rebalance removes the members that come too late for a place (KIP-389)
		return code == kerr.MemberIdRequired.Code || (code == kerr.GroupMaxSizeReached.Code && req.MemberId != "")
	case *protocol.SyncGroupRequest: // an assignment that cannot be stored starts the next rebalance
		return code == kerr.CoordinatorNotAvailable.Code || code == kerr.RebalanceInProgress.Code
	case *protocol.HeartbeatRequest:
		return code == kerr.RebalanceInProgress.Code
	}
	return false
}

// isStaticJoin matches the JoinGroup that waits for its record. A rebalance that begins meanwhile counts it in.
func isStaticJoin(c requesttest.Call) bool {
	join, ok := c.Request.(*protocol.JoinGroupRequest)
	return ok && join.GroupInstanceId != nil
}

func TestRefusedRequestsChangeNothing(t *testing.T) {
	for kind, refusal := range []*kerr.Error{kerr.IllegalGeneration, kerr.UnreleasedInstanceId, kerr.NonEmptyGroup, kerr.FencedMemberEpoch} {
		t.Run(groupType(kind).String(), func(t *testing.T) {
			requestCheck(groupType(kind)).Refusals(t, 40,
				refusal, kerr.UnknownMemberId, kerr.GroupMaxSizeReached, kerr.CoordinatorNotAvailable)
		})
	}
}

func TestOverlappingRequestsHaveAnOrder(t *testing.T) {
	// A classic group needs several requests in a row before its assignment waits for the log.
	for kind, seeds := range []int{classicType: 150, consumerType: 60, shareType: 60, streamsType: 60} {
		t.Run(groupType(kind).String(), func(t *testing.T) { requestCheck(groupType(kind)).Overlaps(t, seeds) })
	}
}

// slowHost is a broker whose other coordinators respond when the rig lets them.
type slowHost struct {
	testHost
	rig          *requesttest.Rig
	startOffsets map[share.Key]int64
}

func (h slowHost) IsUserTopic(string) bool { return true }

func (h slowHost) CreateTopics(_ *rpc.Context, _ []protocol.CreateTopicsRequestCreatableTopic, done func(error)) {
	h.rig.Later(func() { done(nil) })
}

func (h slowHost) RunStateOp(op share.Op, key share.Key, in share.State, done func(share.State, error)) {
	h.rig.Later(func() {
		if op == share.Initialize {
			h.startOffsets[key] = in.StartOffset
		} else {
			delete(h.startOffsets, key)
		}
		done(share.State{}, nil)
	})
}

func (h slowHost) VerifyOffsetCommit(
	_ int32, req *protocol.TxnOffsetCommitRequest, _ int16, _ budget.Requester, done func(coordinator.TxnWriter, error),
) {
	w := coordinator.TxnWriter{ProducerID: req.ProducerId, Append: h.rig.Logs.Partition(0).AppendAsLeader}
	h.rig.Later(func() { done(w, map[int16]error{1: kerr.InvalidProducerEpoch}[req.ProducerEpoch]) })
}

func startSubject(r *requesttest.Rig, kind groupType) requesttest.Subject {
	w := &world{
		topics:   topicTable{"t": {Name: "t", ID: uuid.UUID{15: 1}, Partitions: 2}, "u": {Name: "u", ID: uuid.UUID{15: 2}, Partitions: 1}},
		settings: map[string]string{"group.streams.initial.rebalance.delay.ms": "0"},
	}
	for _, name := range groupTypeNames {
		w.settings["group."+name+".max.size"] = "2"
		w.settings["group."+name+".assignment.interval.ms"] = "0"
		w.settings["group."+name+".session.timeout.ms"] = "8000"
	}
	cfg := testConfig()
	cfg.OffsetsTopicPartitions, cfg.MaxSize = 1, 2
	host := slowHost{testHost{w: w}, r, map[share.Key]int64{}}
	svc := NewService(r.Node, cfg, Deps{Topics: w.topics, Logs: &r.Logs, Host: host})
	svc.OnElection(0, 0)
	r.Settle()
	var s *shard
	svc.runtime.Do(0, "test", func(sh *shard) { s = sh }, func(err error) { panic(err) })
	r.Settle()
	return requesttest.Subject{
		Service: svc, State: []any{s, host.startOffsets},
		Next: func(random *rand.Rand) requesttest.Call { return newClaim(random, s).request(kind) },
	}
}

// claim is who a random request claims to come from.
type claim struct {
	*rand.Rand
	id       string
	instance *string
	epoch    int32
	members  []string
	hasGroup bool
}

// newClaim mostly returns a member of the group g with its epoch.
func newClaim(r *rand.Rand, s *shard) claim {
	epochs, instances := membersOf(s)
	from := claim{Rand: r, id: requesttest.Pick(r, "a", "b", "c"), members: slices.Sorted(maps.Keys(epochs))}
	from.hasGroup = s.groups["g"] != nil
	from.instance = requesttest.Pick(r, nil, nil, nil, new("i"))
	if len(epochs) > 0 && r.IntN(4) > 0 {
		from.id = requesttest.Pick(r, from.members...)
		from.instance = requesttest.Pick(r, instances[from.id], instances[from.id], instances[from.id], from.instance)
		from.epoch = epochs[from.id] + requesttest.Pick[int32](r, 0, 0, 0, 0, -1, 1)
	}
	return from
}

func membersOf(s *shard) (epochs map[string]int32, instances map[string]*string) {
	epochs, instances = map[string]int32{}, map[string]*string{}
	if g, ok := s.groups["g"].(*classicGroup); ok {
		for _, m := range g.members {
			epochs[m.id], instances[m.id] = g.generation, m.instanceID
		}
	} else if g, ok := groupAs[*consumer.Group](s, "g"); ok {
		addMembers(&g.Group, epochs, instances)
	} else if g, ok := groupAs[*sharegroup.Group](s, "g"); ok {
		addMembers(&g.Group, epochs, instances)
	} else if g, ok := groupAs[*streams.Group](s, "g"); ok {
		addMembers(&g.Group, epochs, instances)
	}
	return epochs, instances
}

func addMembers[M any](g *membership.Group[M], epochs map[string]int32, instances map[string]*string) {
	for id, m := range g.Members {
		epochs[id] = m.Epoch
		if m.InstanceID != "" {
			instances[id] = &m.InstanceID
		}
	}
}

func (s claim) request(kind groupType) requesttest.Call {
	byKind := [...][]func() requesttest.Call{
		classicType: {
			s.join, s.join, s.join, s.join, s.join, s.join, s.sync, s.sync, s.sync, s.sync,
			s.heartbeat, s.leave, s.commit, s.txnCommit, s.fetch, s.deleteOffsets, s.deleteGroup,
		},
		consumerType: {s.consumerBeat, s.consumerBeat, s.consumerBeat, s.join, s.leave, s.commit, s.txnCommit, s.fetch, s.deleteGroup},
		shareType:    {s.shareBeat, s.shareBeat, s.alterShareOffsets, s.deleteShareOffsets, s.deleteGroup},
		streamsType:  {s.streamsBeat, s.streamsBeat, s.streamsBeat, s.commit, s.txnCommit, s.fetch, s.deleteOffsets, s.deleteGroup},
	}
	if s.IntN(16) == 0 {
		kind = groupType(s.IntN(len(byKind)))
	}
	return requesttest.Pick(s.Rand, byKind[kind]...)()
}

func call(version int16, req protocol.Request) requesttest.Call {
	return requesttest.Call{Version: version, Request: req}
}

func (s claim) topics() string { return requesttest.Pick(s.Rand, "t", "t", "t+u") }

func (s claim) join() requesttest.Call {
	version := requesttest.Pick[int16](s.Rand, 3, 3, 9) // version 3 needs no member id first
	if s.instance != nil {
		version = 9
	}
	id := requesttest.Pick(s.Rand, "", "", "", s.id)
	if slices.Contains(s.members, s.id) {
		id = requesttest.Pick(s.Rand, "", s.id)
	}
	protocolType := "consumer"
	if s.hasGroup && s.IntN(6) == 0 { // without a group, this refusal creates an empty one, as in Kafka
		protocolType = ""
	}
	return call(version, &protocol.JoinGroupRequest{
		GroupId: "g", MemberId: id, GroupInstanceId: s.instance, RebalanceTimeoutMs: 5000,
		SessionTimeoutMs: requesttest.Pick[int32](s.Rand, 8000, 8000, 8000, 9000, 9000, 9000, 1),
		ProtocolType:     protocolType,
		Protocols:        []protocol.JoinGroupRequestProtocol{{Name: requesttest.Pick(s.Rand, "range", "range", "range", "odd"), Metadata: subscription(s.topics())}},
	})
}

func (s claim) sync() requesttest.Call {
	req := &protocol.SyncGroupRequest{GroupId: "g", MemberId: s.id, GroupInstanceId: s.instance, GenerationId: s.epoch}
	req.ProtocolType, req.ProtocolName = new("consumer"), new(requesttest.Pick(s.Rand, "range", "range", "range", "odd"))
	for _, id := range s.members {
		req.Assignments = append(req.Assignments, protocol.SyncGroupRequestAssignment{MemberId: id, Assignment: []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0}})
	}
	return call(5, req)
}

func (s claim) heartbeat() requesttest.Call {
	return call(4, &protocol.HeartbeatRequest{GroupId: "g", MemberId: s.id, GroupInstanceId: s.instance, GenerationId: s.epoch})
}

func (s claim) leave() requesttest.Call {
	return call(5, &protocol.LeaveGroupRequest{GroupId: "g", Members: []protocol.LeaveGroupRequestMemberIdentity{{MemberId: s.id, GroupInstanceId: s.instance}}})
}

// committer is the sender, or now and then an administrator.
func (s claim) committer() claim {
	return requesttest.Pick(s.Rand, s, s, claim{Rand: s.Rand, epoch: -1})
}

func (s claim) commit() requesttest.Call {
	s = s.committer()
	p := protocol.OffsetCommitRequestPartition{PartitionIndex: s.Int32N(3), CommittedOffset: s.Int64N(100)}
	p.CommittedMetadata = new(strings.Repeat("m", requesttest.Pick(s.Rand, 0, 0, 0, 5000)))
	return call(9, &protocol.OffsetCommitRequest{
		GroupId: "g", MemberId: s.id, GroupInstanceId: s.instance, GenerationIdOrMemberEpoch: s.epoch, RetentionTimeMs: -1,
		Topics: []protocol.OffsetCommitRequestTopic{{Name: "t", Partitions: []protocol.OffsetCommitRequestPartition{p}}},
	})
}

func (s claim) txnCommit() requesttest.Call {
	s = s.committer()
	return call(5, &protocol.TxnOffsetCommitRequest{
		TransactionalId: "x", ProducerId: 7, ProducerEpoch: requesttest.Pick[int16](s.Rand, 0, 0, 0, 1),
		GroupId: "g", MemberId: s.id, GroupInstanceId: s.instance, GenerationIdOrMemberEpoch: s.epoch,
		Topics: []protocol.TxnOffsetCommitRequestTopic{{Name: "t", Partitions: []protocol.TxnOffsetCommitRequestPartition{{CommittedOffset: s.Int64N(100)}}}},
	})
}

func (s claim) fetch() requesttest.Call {
	s = s.committer()
	req := protocol.NewOffsetFetchRequest()
	req.RequireStable = s.IntN(2) == 0
	req.Groups = []protocol.OffsetFetchRequestGroup{{GroupId: "g", MemberId: &s.id, MemberEpoch: s.epoch}}
	return call(9, req)
}

func (s claim) deleteOffsets() requesttest.Call {
	return call(0, &protocol.OffsetDeleteRequest{
		GroupId: "g", Topics: []protocol.OffsetDeleteRequestTopic{{Name: "t", Partitions: []protocol.OffsetDeleteRequestPartition{{}}}},
	})
}

func (s claim) deleteGroup() requesttest.Call {
	return call(2, &protocol.DeleteGroupsRequest{GroupsNames: []string{"g"}})
}

// beatEpoch mostly returns the sender's epoch, and otherwise has it join or leave.
func (s claim) beatEpoch() int32 {
	return requesttest.Pick(s.Rand, s.epoch, s.epoch, s.epoch, membership.JoinEpoch, membership.LeaveEpoch, membership.LeaveEpoch, membership.StaticLeaveEpoch)
}

func (s claim) consumerBeat() requesttest.Call {
	epoch := s.beatEpoch()
	if epoch == membership.JoinEpoch && s.IntN(3) == 0 { // often a rival of the static member
		s.id, s.instance = requesttest.Pick(s.Rand, "a", "b", "c"), new("i")
	}
	return call(1, &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: "g", MemberId: s.id, InstanceId: s.instance, MemberEpoch: epoch, RebalanceTimeoutMs: 2000,
		SubscribedTopicNames: strings.Split(s.topics(), "+"), SubscribedTopicRegex: requesttest.Pick(s.Rand, nil, nil, new("u.*"), new("(")),
		TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
	})
}

func (s claim) shareBeat() requesttest.Call {
	return call(1, &protocol.ShareGroupHeartbeatRequest{
		GroupId: "g", MemberId: s.id, MemberEpoch: s.beatEpoch(), SubscribedTopicNames: strings.Split(s.topics(), "+"),
	})
}

func (s claim) alterShareOffsets() requesttest.Call {
	return call(0, &protocol.AlterShareGroupOffsetsRequest{GroupId: "g", Topics: []protocol.AlterShareGroupOffsetsRequestTopic{{
		TopicName: "t", Partitions: []protocol.AlterShareGroupOffsetsRequestPartition{{PartitionIndex: s.Int32N(3), StartOffset: s.Int64N(100)}},
	}}})
}

func (s claim) deleteShareOffsets() requesttest.Call {
	return call(0, &protocol.DeleteShareGroupOffsetsRequest{GroupId: "g", Topics: []protocol.DeleteShareGroupOffsetsRequestTopic{{TopicName: "t"}}})
}

func (s claim) streamsBeat() requesttest.Call {
	type tasks = []protocol.StreamsGroupHeartbeatRequestTaskIds
	req := &protocol.StreamsGroupHeartbeatRequest{
		GroupId: "g", MemberId: s.id, InstanceId: s.instance, MemberEpoch: s.beatEpoch(), RebalanceTimeoutMs: 2000, ProcessId: &s.id,
		ActiveTasks: tasks{}, StandbyTasks: tasks{}, WarmupTasks: tasks{}, ShutdownApplication: s.IntN(6) == 0,
	}
	if req.MemberEpoch == membership.JoinEpoch {
		req.Topology = &protocol.StreamsGroupHeartbeatRequestTopology{Subtopologies: []protocol.StreamsGroupHeartbeatRequestSubtopology{
			{SubtopologyId: "0", SourceTopics: strings.Split(s.topics(), "+")},
		}}
	} else if s.IntN(3) == 0 {
		req.ActiveTasks = tasks{{SubtopologyId: requesttest.Pick(s.Rand, "0", "unknown"), Partitions: []int32{0}}}
	}
	return call(1, req)
}
