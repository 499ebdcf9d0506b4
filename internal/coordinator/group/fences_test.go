package group

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// fencedProducer is a producer id that the transaction coordinator of a testHost refuses.
const fencedProducer = 666

func (h testHost) VerifyOffsetCommit(partition int32, req *protocol.TxnOffsetCommitRequest, _ int16, _ budget.Requester, done func(coordinator.TxnWriter, error)) {
	var err error
	if req.ProducerId == fencedProducer {
		err = kerr.InvalidProducerEpoch
	}
	done(coordinator.TxnWriter{ProducerID: req.ProducerId, Append: h.w.logs.Partition(partition).AppendAsLeader}, err)
}

// sender is who a request to group g claims to be.
type sender struct {
	member   string
	epoch    int32 // or generation
	instance *string
}

var nobody = sender{epoch: -1}

// clients sends single requests to group g, and returns the names of their errors.
type clients struct {
	*world
	t *testing.T
}

func newClients(t *testing.T) clients { return clients{newWorld(), t} }

func (c clients) expect(got, want string) {
	c.t.Helper()
	if got != want {
		c.t.Errorf("got %q, want %q", got, want)
	}
}

func (c clients) commit(version int16, s sender, partition int32) (result string) {
	c.svc.OffsetCommit(&rpc.Context{APIVersion: version}, &protocol.OffsetCommitRequest{
		GroupId: "g", MemberId: s.member, GenerationIdOrMemberEpoch: s.epoch, GroupInstanceId: s.instance, RetentionTimeMs: -1,
		Topics: []protocol.OffsetCommitRequestTopic{{Name: "t", Partitions: []protocol.OffsetCommitRequestPartition{{PartitionIndex: partition}}}},
	}, func(r *protocol.OffsetCommitResponse) { result = kerr.Name(r.Topics[0].Partitions[0].ErrorCode) })
	c.clock.settle()
	return result
}

func (c clients) commitIn(producer int64, version int16, s sender, partition int32) (result string) {
	topic := protocol.TxnOffsetCommitRequestTopic{Name: "t", Partitions: []protocol.TxnOffsetCommitRequestPartition{{PartitionIndex: partition, CommittedOffset: producer}}}
	if version >= 6 {
		topic.Name, topic.TopicId = "", c.topics["t"].ID
	}
	c.svc.TxnOffsetCommit(&rpc.Context{APIVersion: version}, &protocol.TxnOffsetCommitRequest{
		GroupId: "g", ProducerId: producer, MemberId: s.member, GenerationIdOrMemberEpoch: s.epoch, GroupInstanceId: s.instance,
		Topics: []protocol.TxnOffsetCommitRequestTopic{topic},
	}, func(r *protocol.TxnOffsetCommitResponse) { result = kerr.Name(r.Topics[0].Partitions[0].ErrorCode) })
	c.clock.settle()
	return result
}

func (c clients) endTransaction(producer int64, commit bool) {
	partition := PartitionFor("g", 2)
	writer := coordinator.TxnWriter{ProducerID: producer, Append: c.logs.Partition(partition).AppendAsLeader}
	c.svc.CompleteTransaction(partition, writer, record.EndTxn{Commit: commit}, succeeds(c.t))
	c.clock.settle()
}

// fetchStable returns the offsets of topic t, with "?" for one that a transaction may change.
func (c clients) fetchStable(s sender) (result string) {
	c.svc.OffsetFetch(&rpc.Context{APIVersion: 9}, &protocol.OffsetFetchRequest{RequireStable: true, Groups: []protocol.OffsetFetchRequestGroup{{
		GroupId: "g", MemberId: &s.member, MemberEpoch: s.epoch, Topics: []protocol.OffsetFetchRequestTopics{{Name: "t", PartitionIndexes: []int32{0, 1, 2}}},
	}}}, func(r *protocol.OffsetFetchResponse) {
		result = kerr.Name(r.Groups[0].ErrorCode)
		if result != "NONE" {
			return
		}
		for _, p := range r.Groups[0].Topics[0].Partitions {
			if p.ErrorCode == kerr.UnstableOffsetCommit.Code {
				result += " ?"
			} else {
				result += fmt.Sprint(" ", p.CommittedOffset)
			}
		}
	})
	c.clock.settle()
	return result
}

// beatAs sends a ConsumerGroupHeartbeat that subscribes to t, and updates the sender's epoch.
func (c clients) beatAs(s *sender, owned ...int32) (result string) {
	req := &consumerBeat{GroupId: "g", MemberId: s.member, MemberEpoch: s.epoch, InstanceId: s.instance, RebalanceTimeoutMs: 60_000, SubscribedTopicNames: []string{"t"}}
	if len(owned) > 0 {
		req.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{{TopicId: c.topics["t"].ID, Partitions: owned}}
	} else if s.epoch == 0 {
		req.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
	}
	c.svc.ConsumerGroupHeartbeat(&rpc.Context{APIVersion: 1}, req, func(r *protocol.ConsumerGroupHeartbeatResponse) {
		result = kerr.Name(r.ErrorCode)
		if result == "NONE" {
			s.epoch = r.MemberEpoch
		}
		if r.Assignment != nil && len(r.Assignment.TopicPartitions) > 0 {
			result += fmt.Sprint(" ", r.Assignment.TopicPartitions[0].Partitions)
		}
	})
	c.clock.advance(1100 * time.Millisecond) // the next heartbeat may assign again
	return result
}

// joinAs sends a JoinGroup, and updates the sender.
func (c clients) joinAs(s *sender) string { return c.joinTo("t", s) }

func (c clients) joinTo(topic string, s *sender) (result string) {
	c.svc.JoinGroup(&rpc.Context{APIVersion: 3}, &protocol.JoinGroupRequest{
		GroupId: "g", MemberId: s.member, GroupInstanceId: s.instance, ProtocolType: "consumer", SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 120_000,
		Protocols: []protocol.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription(topic)}},
	}, func(r *protocol.JoinGroupResponse) {
		result = kerr.Name(r.ErrorCode)
		s.member, s.epoch = r.MemberId, r.GenerationId
	})
	c.clock.advance(3 * time.Second)
	return result
}

func (c clients) syncAs(s sender, protocolType, name *string) (result string) {
	c.svc.SyncGroup(&rpc.Context{APIVersion: 4}, &protocol.SyncGroupRequest{
		GroupId: "g", MemberId: s.member, GenerationId: s.epoch, GroupInstanceId: s.instance, ProtocolType: protocolType, ProtocolName: name,
	}, func(r *protocol.SyncGroupResponse) { result = kerr.Name(r.ErrorCode) })
	c.clock.settle()
	return result
}

func (c clients) classicBeat(s sender) (result string) {
	c.svc.Heartbeat(&rpc.Context{APIVersion: 4}, &protocol.HeartbeatRequest{GroupId: "g", MemberId: s.member, GenerationId: s.epoch, GroupInstanceId: s.instance},
		func(r *protocol.HeartbeatResponse) { result = kerr.Name(r.ErrorCode) })
	c.clock.settle()
	return result
}

func (s sender) in(epoch int32) sender { return sender{s.member, epoch, s.instance} }

const (
	unknownMember     = "UNKNOWN_MEMBER_ID"
	illegalGeneration = "ILLEGAL_GENERATION"
	staleEpoch        = "STALE_MEMBER_EPOCH"
)

func TestCommitsToAClassicGroup(t *testing.T) {
	c, a := newClients(t), sender{instance: new("a")}
	c.expect(c.commitIn(1, 5, sender{"gone", 1, nil}, 0), illegalGeneration)
	c.expect(c.commitIn(1, 6, sender{"gone", 1, nil}, 0), "GROUP_ID_NOT_FOUND")
	c.expect(c.commit(8, nobody, 0), "NONE")
	c.expect(c.commit(8, sender{epoch: 1}, 0), unknownMember)
	c.expect(c.joinAs(&a), "NONE")
	c.expect(c.commit(8, a, 0), "REBALANCE_IN_PROGRESS")
	c.expect(c.commitIn(1, 5, a, 0), "NONE")
	c.expect(c.syncAs(a, new("connect"), nil), "INCONSISTENT_GROUP_PROTOCOL")
	c.expect(c.syncAs(a, nil, nil), "NONE")
	for _, zombie := range []struct {
		sender
		want string
	}{
		{a.in(a.epoch - 1), illegalGeneration},
		{a.in(a.epoch + 1), illegalGeneration},
		{sender{a.member, -1, nil}, illegalGeneration},
		{sender{"gone", a.epoch, nil}, unknownMember},
		{sender{"", a.epoch, nil}, unknownMember},
		{sender{"gone", a.epoch, a.instance}, "FENCED_INSTANCE_ID"},
		{sender{"", -1, a.instance}, "FENCED_INSTANCE_ID"},
	} {
		c.expect(c.commit(8, zombie.sender, 1), zombie.want)
		c.expect(c.commitIn(1, 5, zombie.sender, 1), zombie.want)
	}
	c.expect(c.commitIn(fencedProducer, 5, a, 1), "INVALID_PRODUCER_EPOCH")
	c.expect(c.commit(8, nobody, 1), unknownMember)
	c.expect(c.commitIn(1, 2, nobody, 2), "NONE") // only its transactional id fences an old producer
	c.endTransaction(1, true)
	c.expect(c.fetchStable(nobody), "NONE 1 -1 1")
}

// The producer's commits must not keep a dead consumer in its group.
func TestTransactionalCommitIsNoHeartbeat(t *testing.T) {
	c, a := newClients(t), sender{}
	c.joinAs(&a)
	c.syncAs(a, nil, nil)
	for _, want := range []string{"NONE", unknownMember} {
		c.clock.advance(40 * time.Second)
		c.expect(c.commitIn(1, 5, a, 0), want)
	}
}

// handOver returns two members. Partition 2 has gone from a to b, and a was in oldEpoch then.
func (c clients) handOver() (a, b sender, oldEpoch int32) {
	a, b = sender{member: "a"}, sender{member: "b"}
	c.expect(c.beatAs(&a), "NONE [0 1 2]")
	oldEpoch = a.epoch
	c.expect(c.beatAs(&b), "NONE")
	c.expect(c.beatAs(&a, 0, 1, 2), "NONE [0 1]")
	c.expect(c.beatAs(&a, 0, 1), "NONE [0 1]")
	c.beatAs(&b)
	return a, b, oldEpoch
}

func TestCommitsToAConsumerGroup(t *testing.T) {
	c := newClients(t)
	a, b, oldEpoch := c.handOver()
	for _, test := range []struct {
		sender
		partition int32
		want      string
	}{
		{a, 0, "NONE"},
		{a, 2, "NONE"}, // as in Kafka, the current epoch is enough
		{a.in(oldEpoch), 0, "NONE"},
		{a.in(oldEpoch), 2, staleEpoch},
		{b.in(oldEpoch), 2, staleEpoch},
		{a.in(a.epoch + 1), 0, staleEpoch},
		{sender{"gone", a.epoch, nil}, 0, unknownMember},
	} {
		c.expect(c.commit(9, test.sender, test.partition), test.want)
		c.expect(c.commitIn(1, 6, test.sender, test.partition), test.want)
	}
	c.expect(c.commitIn(1, 5, a.in(oldEpoch), 2), illegalGeneration)
	c.expect(c.commit(8, a, 0), "UNSUPPORTED_VERSION")
	c.expect(c.commit(9, nobody, 0), unknownMember)
	c.expect(c.fetchStable(a), "NONE ? -1 ?")
	c.expect(c.fetchStable(a.in(oldEpoch)), staleEpoch)
	c.expect(c.fetchStable(a.in(-1)), staleEpoch)
	c.expect(c.fetchStable(sender{epoch: a.epoch}), unknownMember)

	c.clock.advance(time.Minute) // both sessions end
	c.expect(c.commit(9, a, 0), unknownMember)
	c.expect(c.commit(9, nobody, 0), "NONE")
}

func TestHeartbeatsInAnOldEpoch(t *testing.T) {
	const fenced = "FENCED_MEMBER_EPOCH"
	c := newClients(t)
	a, _, oldEpoch := c.handOver()
	c.expect(c.beatAs(&sender{"gone", a.epoch, nil}), unknownMember)
	c.expect(c.beatAs(new(a.in(a.epoch+1)), 0, 1), fenced)
	c.expect(c.beatAs(new(a.in(oldEpoch-1)), 0, 1), fenced)
	c.expect(c.beatAs(new(a.in(oldEpoch)), 0, 1, 2), fenced)
	c.expect(c.beatAs(new(a.in(oldEpoch))), fenced)
	c.expect(c.beatAs(new(a.in(oldEpoch)), 0, 1), "NONE [0 1]") // the response was lost
}

func TestStaticMembersAreFenced(t *testing.T) {
	c, instance := newClients(t), new("i")
	old, successor := sender{"old", 0, instance}, sender{"new", 0, instance}
	other := sender{member: "other"}
	c.beatAs(&old)
	c.expect(c.beatAs(&successor), "UNRELEASED_INSTANCE_ID")
	c.expect(c.beatAs(new(old.in(old.epoch)), 0, 1, 2), "NONE [0 1 2]")
	c.expect(c.beatAs(new(old.in(-2))), "NONE")
	c.expect(c.beatAs(new(old.in(old.epoch)), 0, 1, 2), "FENCED_MEMBER_EPOCH")
	c.beatAs(&other)
	c.expect(c.beatAs(&sender{"other", 0, instance}), "FENCED_INSTANCE_ID")
	c.expect(c.beatAs(new(old.in(0)))[:4], "NONE")
	c.beatAs(new(old.in(-2)))
	c.expect(c.beatAs(&successor)[:4], "NONE")
	c.expect(c.beatAs(&old), "FENCED_INSTANCE_ID")
	c.expect(c.beatAs(new(old.in(-1))), "FENCED_INSTANCE_ID")

	// The classic protocol has no way to leave for a while, so a restart may replace such a member at once.
	classic := sender{instance: instance}
	c.expect(c.joinAs(&classic), "NONE")
	c.expect(c.beatAs(&sender{"newest", 0, instance})[:4], "NONE")
	c.expect(c.classicBeat(classic), "FENCED_INSTANCE_ID")
}

func TestClassicMemberOfAConsumerGroup(t *testing.T) {
	const rebalancing, inconsistent = "REBALANCE_IN_PROGRESS", "INCONSISTENT_GROUP_PROTOCOL"
	c := newClients(t)
	a, m := sender{member: "a"}, sender{}
	c.beatAs(&a)
	c.expect(c.joinAs(&m), "NONE")
	for zombie, want := range map[sender]string{m.in(m.epoch - 1): illegalGeneration, {"gone", m.epoch, nil}: unknownMember, a: unknownMember} {
		c.expect(c.syncAs(zombie, nil, nil), want)
		c.expect(c.classicBeat(zombie), want)
	}
	c.expect(c.syncAs(m, new("connect"), nil), inconsistent)
	c.expect(c.syncAs(m, nil, new("sticky")), inconsistent)
	c.expect(c.syncAs(m, new("consumer"), new("range")), "NONE")
	c.expect(c.commit(8, m, 0), "NONE")
	c.expect(c.commit(8, m.in(m.epoch-1), 0), illegalGeneration)

	// The member rejoins once its partition is free, and whenever the group changes.
	c.expect(c.classicBeat(m), "NONE")
	c.beatAs(&a, 0, 1, 2)
	c.beatAs(&a, 0, 1)
	c.expect(c.classicBeat(m), rebalancing)
	c.joinAs(&m)
	c.expect(c.syncAs(m, nil, nil), "NONE")
	c.expect(c.classicBeat(m), "NONE")
	c.beatAs(&sender{member: "b"})
	c.expect(c.classicBeat(m), rebalancing)
	c.expect(c.syncAs(m, nil, nil), rebalancing)
	c.on(func(s *shard) { // it need not rejoin before it has given up its partitions
		g, _ := groupAs[*consumer.Group](s, "g")
		g.Members[m.member].State = membership.Unrevoked
	})
	c.expect(c.syncAs(m, nil, nil), "NONE")
}

func TestWaitingClassicMemberHearsOfTheNextEpoch(t *testing.T) {
	c, m := newClients(t), sender{}
	c.beatAs(&sender{member: "a"})
	c.joinAs(&m)
	c.syncAs(m, nil, nil)
	c.beatAs(&sender{member: "b"})
	c.expect(c.classicBeat(m), "REBALANCE_IN_PROGRESS")
	c.settings = map[string]string{"group.consumer.max.size": "3"}
	c.expect(c.beatAs(&sender{member: "c"}), "GROUP_MAX_SIZE_REACHED")
}

func TestMemberThatNeverSyncsIsRemoved(t *testing.T) {
	c := newClients(t)
	var a, b sender
	c.joinAs(&a)
	c.joinAs(&b)
	c.joinAs(&a)
	c.expect(c.syncAs(a, nil, nil), "NONE")
	for _, want := range []string{"NONE", "NONE", unknownMember} {
		c.clock.advance(45 * time.Second)
		c.classicBeat(a)
		c.expect(c.classicBeat(b), want)
	}
}

// RunStateOp never responds.
func (testHost) RunStateOp(share.Op, share.Key, share.State, func(share.State, error)) {}

func TestShareGroupFences(t *testing.T) {
	c := newClients(t)
	beat := func(member string, epoch int32) (result string, next int32) {
		req := &protocol.ShareGroupHeartbeatRequest{GroupId: "g", MemberId: member, MemberEpoch: epoch, SubscribedTopicNames: []string{"t"}}
		c.svc.ShareGroupHeartbeat(&rpc.Context{APIVersion: 1}, req, func(r *protocol.ShareGroupHeartbeatResponse) { result, next = kerr.Name(r.ErrorCode), r.MemberEpoch })
		c.clock.advance(2 * time.Second)
		return result, next
	}
	resetError := func() (result string) {
		c.on(func(s *shard) {
			g, _ := groupAs[*sharegroup.Group](s, "g")
			result = kerr.Name(kerr.Code(g.CheckIdle()))
		})
		return result
	}
	_, first := beat("a", 0)
	beat("b", 0)
	_, second := beat("a", first)
	for epoch, want := range map[int32]string{first: "NONE", second + 1: "FENCED_MEMBER_EPOCH"} { // a response may have been lost
		got, _ := beat("a", epoch)
		c.expect(got, want)
	}
	c.expect(resetError(), "NON_EMPTY_GROUP")
	beat("a", -1)
	beat("b", -1)
	c.expect(resetError(), "COORDINATOR_LOAD_IN_PROGRESS")
}

func TestPendingOffsetsOfSeveralTransactions(t *testing.T) {
	c := newClients(t)
	c.commitIn(1, 5, nobody, 0)
	c.commitIn(1, 5, nobody, 1)
	c.commitIn(2, 5, nobody, 2)
	c.expect(c.fetchStable(nobody), "NONE ? ? ?")
	c.svc.runtime.Do(PartitionFor("g", 2), "test", func(s *shard) {
		s.rt.Write([]coordinator.Record{offsetTombstone("g", "t", 0)}, succeeds(t))
	}, succeeds(t))
	c.clock.settle()
	c.expect(c.fetchStable(nobody), "NONE -1 ? ?")
	c.endTransaction(2, false)
	c.restart()
	c.expect(c.fetchStable(nobody), "NONE -1 ? -1")
	c.endTransaction(1, true)
	c.expect(c.fetchStable(nobody), "NONE -1 1 -1")
}

func TestOffsetDoesNotExpireUnderATransaction(t *testing.T) {
	c := newClients(t)
	c.commit(8, nobody, 0)
	c.commit(8, nobody, 1)
	c.commitIn(1, 5, nobody, 0)
	c.clock.advance(8 * 24 * time.Hour)
	c.endTransaction(1, false)
	c.expect(c.fetchStable(nobody), "NONE 0 -1 -1")
}

func TestErrorsThatAProducerUnderstands(t *testing.T) {
	for _, test := range []struct {
		err     error
		version int16
		want    error
	}{
		{kerr.NetworkException, 1, kerr.CoordinatorNotAvailable},
		{kerr.CoordinatorLoadInProgress, 1, kerr.CoordinatorNotAvailable},
		{kerr.NetworkException, 2, kerr.CoordinatorLoadInProgress},
		{kerr.UnknownTopicOrPartition, 5, kerr.CoordinatorNotAvailable},
		{kerr.NotLeaderOrFollower, 5, kerr.NotCoordinator},
		{kerr.KafkaStorageError, 5, kerr.NotCoordinator},
	} {
		if got := txnCommitError(test.err, test.version); kerr.Code(got) != kerr.Code(test.want) {
			t.Errorf("%v in version %d: got %v, want %v", test.err, test.version, got, test.want)
		}
	}
}

func TestRejoinsOfAClassicGroup(t *testing.T) {
	c := newClients(t)
	var a, b sender
	c.joinAs(&a)
	generation := a.epoch
	c.joinAs(&a) // its first response was lost
	c.expect(fmt.Sprint(a.epoch), fmt.Sprint(generation))
	c.syncAs(a, nil, nil)
	c.joinAs(&b)

	// A commit counts as a heartbeat while the member finishes its work.
	c.clock.advance(50 * time.Second)
	c.expect(c.commit(8, a, 0), "NONE")
	c.clock.advance(30 * time.Second)
	c.expect(c.classicBeat(a), "REBALANCE_IN_PROGRESS")
	c.joinAs(&a)
	c.syncAs(a, nil, nil)
	c.expect(c.syncAs(b, nil, nil), "NONE")

	c.joinTo("u", &b)
	c.expect(c.classicBeat(a), "REBALANCE_IN_PROGRESS")

	var result string
	c.svc.LeaveGroup(&rpc.Context{APIVersion: 4}, &protocol.LeaveGroupRequest{GroupId: "g", Members: make([]protocol.LeaveGroupRequestMemberIdentity, 1)},
		func(r *protocol.LeaveGroupResponse) { result = kerr.Name(r.Members[0].ErrorCode) })
	c.clock.settle()
	c.expect(result, unknownMember)
}

// apply writes records to the partition of group g.
func (c clients) apply(records ...coordinator.Record) {
	c.on(func(s *shard) { s.rt.Write(records, succeeds(c.t)) })
}

func (c clients) on(event func(*shard)) {
	c.svc.runtime.Do(PartitionFor("g", 2), "test", event, succeeds(c.t))
	c.clock.settle()
}

func (c clients) survivesExpiry() (exists string) {
	c.on((*shard).expireOffsets)
	c.on(func(s *shard) { exists = fmt.Sprint(s.groups["g"] != nil) })
	return exists
}

func TestGroupsOfOtherTypesRefuseClassicClients(t *testing.T) {
	c := newClients(t)
	c.apply(coordinator.NewRecord(&protocol.ShareGroupMetadataKey{GroupId: "g"}, &protocol.ShareGroupMetadataValue{Epoch: 4}))
	c.expect(c.joinAs(&sender{}), "INCONSISTENT_GROUP_PROTOCOL")
	c.expect(c.commitIn(1, 6, nobody, 0), "GROUP_ID_NOT_FOUND")

	c = newClients(t)
	member := &protocol.StreamsGroupMemberMetadataKey{GroupId: "g", MemberId: "m"}
	c.apply(coordinator.NewRecord(member, protocol.NewStreamsGroupMemberMetadataValue()))
	c.expect(c.joinAs(&sender{}), "INCONSISTENT_GROUP_PROTOCOL")
	c.apply(coordinator.Tombstone(member))
	c.expect(c.joinAs(&sender{}), "NONE")
}

func TestExpirySparesGroupsInUse(t *testing.T) {
	c := newClients(t)
	c.joinAs(&sender{}) // and it never sends SyncGroup
	c.expect(c.survivesExpiry(), "true")
	c.apply(offsetRecord("g", "u", 0, ancient))
	c.expect(c.survivesExpiry(), "true")

	c = newClients(t)
	c.apply(offsetRecord("g", "t", 0, offset{offset: 7, expireTimeMs: math.MaxInt64}))
	c.expect(c.survivesExpiry(), "true")
	c.commitIn(1, 5, nobody, 0)
	c.apply(offsetTombstone("g", "t", 0)) // the transaction has nothing left in this group
	c.expect(c.survivesExpiry(), "false")

	for storedEpoch, want := range map[int32]string{-1: "false", 3: "true"} {
		c, value := newClients(t), protocol.NewStreamsGroupMetadataValue()
		value.StoredDescriptionTopologyEpoch = storedEpoch
		c.apply(coordinator.NewRecord(&protocol.StreamsGroupMetadataKey{GroupId: "g"}, value))
		c.expect(c.survivesExpiry(), want)
	}
}

func TestOffsetOfADeletedTopicIsNotItsSuccessors(t *testing.T) {
	c := newClients(t)
	c.apply(offsetRecord("g", "t", 0, offset{offset: 7, expireTimeMs: -1, topicID: uuid.UUID{1}}))
	c.apply(offsetRecord("g", "t", 1, offset{offset: 8, expireTimeMs: -1, topicID: uuid.UUID{2}}))
	c.on(func(s *shard) {
		topics, _ := s.fetch(&fetchRequest{groupID: "g", topics: []fetchTopic{{"t", uuid.UUID{2}, []int32{0, 1}}}})
		c.expect(fmt.Sprint(topics[0].partitions[0].offset, topics[0].partitions[1].offset), "-1 8")
		topics, _ = s.fetch(&fetchRequest{groupID: "g", allTopics: true})
		c.expect(fmt.Sprint(len(topics)), "1")
	})
}

func TestTransactionalCommitNeedsAGroupAndAPartition(t *testing.T) {
	c := newClients(t)
	c.expect(c.commitIn(1, 5, nobody, 9), "UNKNOWN_TOPIC_OR_PARTITION")
	var result string
	c.svc.TxnOffsetCommit(&rpc.Context{APIVersion: 5}, &protocol.TxnOffsetCommitRequest{
		GenerationIdOrMemberEpoch: -1, Topics: []protocol.TxnOffsetCommitRequestTopic{{Name: "t", Partitions: make([]protocol.TxnOffsetCommitRequestPartition, 1)}},
	}, func(r *protocol.TxnOffsetCommitResponse) { result = kerr.Name(r.Topics[0].Partitions[0].ErrorCode) })
	c.clock.settle()
	c.expect(result, "INVALID_GROUP_ID")
}

func TestStaticMemberThatHasLeftIsFencedInItsPreviousEpoch(t *testing.T) {
	c, a := newClients(t), sender{"a", 0, new("i")}
	c.beatAs(&a)
	previous := a
	c.beatAs(&sender{member: "b"})
	c.beatAs(&a, 0, 1, 2)
	c.beatAs(&a, 0, 1)
	c.expect(c.beatAs(new(a.in(-2))), "NONE")
	c.expect(c.beatAs(&previous, 0, 1), "FENCED_MEMBER_EPOCH")
}

func TestRequestsBeforeTheFirstGeneration(t *testing.T) {
	c := newClients(t)
	var member, result string
	join := func(instance *string) {
		c.svc.JoinGroup(&rpc.Context{APIVersion: 5}, &protocol.JoinGroupRequest{
			GroupId: "g", MemberId: member, GroupInstanceId: instance, ProtocolType: "consumer", SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000,
			Protocols: []protocol.JoinGroupRequestProtocol{{Name: "range"}},
		}, func(r *protocol.JoinGroupResponse) { member, result = r.MemberId, kerr.Name(r.ErrorCode) })
		c.clock.settle()
	}
	join(nil)
	c.expect(result, "MEMBER_ID_REQUIRED")
	join(new("i")) // the id was issued to a dynamic member
	c.expect(result, "UNKNOWN_SERVER_ERROR")
	join(nil)
	c.expect(c.syncAs(sender{member: member}, new("consumer"), new("range")), "REBALANCE_IN_PROGRESS")
}
