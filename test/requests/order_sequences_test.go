package requests

import (
	"bytes"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// sequences are those of TestOrderOfRequests. steps runs before the freeze, and may prepare some state.
var sequences = []struct {
	name  string
	steps func(s *sequence) []step
}{
	{"write, list offsets", func(s *sequence) []step { return []step{s.write(), s.listOffsets(-1)} }},
	{"write, read", func(s *sequence) []step { return []step{s.write(), s.read(0)} }},
	{"write, delete records", func(s *sequence) []step { return []step{s.write(), s.deleteRecords(), s.listOffsets(-2)} }},
	{"three writes", func(s *sequence) []step { return []step{s.write(), s.write(), s.write(), s.listOffsets(-1)} }},
	{"long poll, write", func(s *sequence) []step { return []step{s.read(1500), s.write(), s.read(0)} }},
	{"long poll, end of the epoch", func(s *sequence) []step {
		s.name = "meanwhile"
		return []step{s.read(20_000), s.endOfEpoch(), s.listOffsets(-1)}
	}},
	{"two fetches of a session", func(s *sequence) []step {
		id := s.fetch(s.conn, 12, waitingSession(0, 0, s.name, 0)).SessionId
		return []step{{12, waitingSession(id, 1, s.name, 500)}, {12, waitingSession(id, 2, s.name, 0)}}
	}},
	{"delete records, write", func(s *sequence) []step {
		s.produce(s.name, 0, batch(1))
		return []step{s.deleteRecords(), s.write(), s.listOffsets(-2), s.listOffsets(-1)}
	}},
	{"write, describe producers", func(s *sequence) []step {
		return []step{{9, produceRequest(-1, s.name, 0, batch(1, producer(5000, 0, 0)))}, {0, &protocol.DescribeProducersRequest{
			Topics: []protocol.DescribeProducersRequestTopicRequest{{Name: s.name, PartitionIndexes: []int32{0}}},
		}}}
	}},
	{"write, delete the topic", func(s *sequence) []step { return []step{s.write(), s.deleteTopic()} }},

	{"commit, fetch offsets", func(s *sequence) []step { return []step{s.commitAt(1), s.offsets()} }},
	{"three commits", func(s *sequence) []step { return []step{s.commitAt(3), s.commitAt(1), s.commitAt(2), s.offsets()} }},
	{"commit, delete the offset", func(s *sequence) []step {
		return []step{s.commitAt(1), {0, &protocol.OffsetDeleteRequest{GroupId: s.name, Topics: []protocol.OffsetDeleteRequestTopic{
			{Name: s.name, Partitions: []protocol.OffsetDeleteRequestPartition{{}}},
		}}}, s.offsets()}
	}},
	{"commit, delete the group", func(s *sequence) []step { return []step{s.commitAt(1), s.deleteGroup(), s.offsets()} }},
	{"commit, describe the group", func(s *sequence) []step { return []step{s.commitAt(1), s.describeGroup()} }},
	{"writes between commits", func(s *sequence) []step {
		return []step{s.write(), s.commitAt(1), s.write(), s.commitAt(2), s.offsets(), s.listOffsets(-1)}
	}},

	{"write, join", func(s *sequence) []step { return []step{s.write(), s.join(), s.deleteGroup()} }},
	{"sync, commit", func(s *sequence) []step {
		member := s.joined()
		commit := commitRequest(s.name, s.name, 1)
		commit.MemberId, commit.GenerationIdOrMemberEpoch = member, 1
		return []step{s.sync(member), {8, commit}, s.offsets()}
	}},
	{"sync, leave", func(s *sequence) []step {
		member := s.joined()
		return []step{s.sync(member), {2, &protocol.LeaveGroupRequest{GroupId: s.name, MemberId: member}}, s.describeGroup()}
	}},
	{"consumer joins, delete the group", func(s *sequence) []step { return []step{s.consumerBeat(0), s.deleteGroup(), s.commitAt(1)} }},
	{"consumer joins and leaves", func(s *sequence) []step {
		return []step{s.consumerBeat(0), s.consumerBeat(-1), s.commitAt(1), s.offsets()}
	}},
	{"share consumer joins, delete the group", func(s *sequence) []step {
		join := &protocol.ShareGroupHeartbeatRequest{GroupId: s.name, MemberId: "m", SubscribedTopicNames: []string{"missing"}}
		return []step{{1, join}, s.deleteGroup()}
	}},

	{"write, commit the transaction", func(s *sequence) []step {
		s.initProducer()
		return []step{s.writeInTransaction(12, 0), s.writeInTransaction(12, 1), s.end(5, true), settle, s.listOffsets(-1)}
	}},
	{"write, abort the transaction", func(s *sequence) []step {
		s.initProducer()
		return []step{s.writeInTransaction(12, 0), s.end(5, false), settle, s.read(0)}
	}},
	{"offsets, commit the transaction", func(s *sequence) []step {
		s.initProducer()
		return []step{s.commitInTransaction(), s.end(5, true), settle, s.offsets()}
	}},
	{"add a partition, write, commit", func(s *sequence) []step {
		s.initProducer()
		add := &protocol.AddPartitionsToTxnRequest{
			V3AndBelowTransactionalId: s.name, V3AndBelowProducerId: s.producerID, V3AndBelowProducerEpoch: s.epoch,
			V3AndBelowTopics: []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: s.name, Partitions: []int32{0}}},
		}
		return []step{{3, add}, s.writeInTransaction(11, 0), s.end(4, true), settle, s.listOffsets(-1)}
	}},
	{"transactional write, plain write", func(s *sequence) []step {
		s.initProducer()
		return []step{s.writeInTransaction(12, 0), s.write(), s.read(0)}
	}},
	{"fence, write", func(s *sequence) []step {
		s.initProducer()
		return []step{s.initStep(), s.writeInTransaction(12, 0)}
	}},
	{"init, describe the transaction", func(s *sequence) []step {
		return []step{s.initStep(), {0, &protocol.DescribeTransactionsRequest{TransactionalIds: []string{s.name}}}}
	}},

	{"delete and create a topic", func(s *sequence) []step {
		s.produce(s.name, 0, batch(1))
		return []step{s.deleteTopic(), s.createTopic(), settle, s.listOffsets(-1)}
	}},
	{"create, write", func(s *sequence) []step {
		s.name += "-new"
		return []step{s.createTopic(), settle, s.write(), {9, metadataRequest(false, s.name)}}
	}},
	{"two changes of a setting", func(s *sequence) []step {
		return []step{s.set("retention.ms", "1000000"), s.set("retention.ms", "2000000"), settle, {4, &protocol.DescribeConfigsRequest{
			Resources: []protocol.DescribeConfigsRequestDescribeConfigsResource{
				{ResourceType: 2, ResourceName: s.name, ConfigurationKeys: []string{"retention.ms"}},
			},
		}}}
	}},
	{"limit the size, write", func(s *sequence) []step { return []step{s.set("max.message.bytes", "20"), settle, s.write()} }},
	{"add a partition to the topic, write", func(s *sequence) []step {
		grow := &protocol.CreatePartitionsRequest{TimeoutMs: 30_000, Topics: []protocol.CreatePartitionsRequestCreatePartitionsTopic{
			{Name: s.name, Count: 2, Assignments: []protocol.CreatePartitionsRequestCreatePartitionsAssignment{{BrokerIds: []int32{1, 2}}}},
		}}
		return []step{{3, grow}, settle, {9, produceRequest(-1, s.name, 1, batch(1))}}
	}},
	{"deny, write", func(s *sequence) []step {
		return []step{{3, &protocol.CreateAclsRequest{Creations: []protocol.CreateAclsRequestAclCreation{{
			ResourceType: acl.ResourceTopic, ResourceName: s.name, ResourcePatternType: 3,
			Principal: "User:ANONYMOUS", Host: "*", Operation: acl.Write, PermissionType: 2,
		}}}}, settle, s.write()}
	}},
	{"set and describe a quota", func(s *sequence) []step {
		return []step{{1, &protocol.AlterClientQuotasRequest{Entries: []protocol.AlterClientQuotasRequestEntryData{{
			Entity: []protocol.AlterClientQuotasRequestEntityData{{EntityType: "user", EntityName: &s.name}},
			Ops:    []protocol.AlterClientQuotasRequestOpData{{Key: "producer_byte_rate", Value: 1000}},
		}}}}, settle, {1, &protocol.DescribeClientQuotasRequest{}}}
	}},
	{"add and describe a user", func(s *sequence) []step {
		secret := bytes.Repeat([]byte{1}, 32)
		return []step{{0, &protocol.AlterUserScramCredentialsRequest{Upsertions: []protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion{
			{Name: s.name, Mechanism: 1, Iterations: 4096, Salt: secret, SaltedPassword: secret},
		}}}, settle, {0, &protocol.DescribeUserScramCredentialsRequest{}}}
	}},
}

func waitingSession(id, epoch int32, topic string, waitMs int32) *protocol.FetchRequest {
	req := waitingFetch(topic, waitMs)
	req.SessionId, req.SessionEpoch = id, epoch
	return req
}

func (s *sequence) write() step { return step{9, produceRequest(-1, s.name, 0, batch(1))} }

// read reads as a read_committed consumer.
func (s *sequence) read(waitMs int32) step {
	req := waitingFetch(s.name, waitMs)
	req.IsolationLevel = 1
	return step{12, req}
}

func (s *sequence) listOffsets(timestamp int64) step {
	return step{7, &protocol.ListOffsetsRequest{ReplicaId: -1, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{
		{Name: s.name, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}},
	}}}
}

func (s *sequence) endOfEpoch() step {
	return step{4, &protocol.OffsetForLeaderEpochRequest{ReplicaId: -1, Topics: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderTopic{
		{Topic: s.name, Partitions: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderPartition{{CurrentLeaderEpoch: -1}}},
	}}}
}

func (s *sequence) deleteRecords() step {
	return step{2, &protocol.DeleteRecordsRequest{TimeoutMs: 30_000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{
		{Name: s.name, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: 1}}},
	}}}
}

func (s *sequence) commitAt(offset int64) step { return step{8, commitRequest(s.name, s.name, offset)} }

func (s *sequence) offsets() step {
	return step{7, &protocol.OffsetFetchRequest{GroupId: s.name, Topics: []protocol.OffsetFetchRequestTopic{
		{Name: s.name, PartitionIndexes: []int32{0}},
	}}}
}

func (s *sequence) deleteGroup() step {
	return step{2, &protocol.DeleteGroupsRequest{GroupsNames: []string{s.name}}}
}

func (s *sequence) describeGroup() step {
	return step{5, &protocol.DescribeGroupsRequest{Groups: []string{s.name}}}
}

func (s *sequence) join() step { return step{3, joinRequest(s.name, "", nil)} }

// joined returns the member id of the group's only member.
func (s *sequence) joined() string {
	return ask[*protocol.JoinGroupResponse](s.conn, 3, s.join().req).MemberId
}

func (s *sequence) sync(member string) step {
	return step{3, &protocol.SyncGroupRequest{GroupId: s.name, GenerationId: 1, MemberId: member, Assignments: []protocol.SyncGroupRequestAssignment{
		{MemberId: member, Assignment: []byte{2}},
	}}}
}

func (s *sequence) consumerBeat(epoch int32) step {
	return step{1, &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: s.name, MemberId: "m", MemberEpoch: epoch, RebalanceTimeoutMs: 30_000, SubscribedTopicNames: []string{"missing"},
		TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
	}}
}

func (s *sequence) initStep() step {
	return step{5, &protocol.InitProducerIdRequest{TransactionalId: &s.name, TransactionTimeoutMs: 60_000, ProducerId: -1, ProducerEpoch: -1}}
}

func (s *sequence) initProducer() {
	resp := ask[*protocol.InitProducerIdResponse](s.conn, 5, s.initStep().req)
	is(s.t, "error of InitProducerId", resp.ErrorCode, 0)
	s.producerID, s.epoch = resp.ProducerId, resp.ProducerEpoch
}

func (s *sequence) writeInTransaction(version int16, baseSequence int32) step {
	req := produceRequest(-1, s.name, 0, batch(1, producer(s.producerID, s.epoch, baseSequence), (*record.Builder).SetTransactional))
	req.TransactionalId = &s.name
	return step{version, req}
}

func (s *sequence) commitInTransaction() step {
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.GroupId = s.name, s.name
	req.ProducerId, req.ProducerEpoch = s.producerID, s.epoch
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{
		{Name: s.name, Partitions: []protocol.TxnOffsetCommitRequestPartition{{CommittedOffset: 7, CommittedLeaderEpoch: -1}}},
	}
	return step{5, req}
}

func (s *sequence) end(version int16, commit bool) step {
	return step{version, &protocol.EndTxnRequest{TransactionalId: s.name, ProducerId: s.producerID, ProducerEpoch: s.epoch, Committed: commit}}
}

func (s *sequence) deleteTopic() step {
	return step{5, &protocol.DeleteTopicsRequest{TimeoutMs: 30_000, TopicNames: []string{s.name}}}
}

func (s *sequence) createTopic() step {
	return step{4, &protocol.CreateTopicsRequest{TimeoutMs: 30_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{onBothBrokers(s.name)}}}
}

func (s *sequence) set(key, value string) step {
	return step{1, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: 2, ResourceName: s.name, Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &value}},
	}}}}
}
