package requests

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

type shareAck = protocol.ShareFetchRequestAcknowledgementBatch

// The acknowledgement types.
const (
	accept int8 = iota + 1
	release
	reject
	renew
)

// shareMember is a member of a share group that reads partition 0 of one topic.
type shareMember struct {
	*transcript
	group, id           string
	topicID             uuid.UUID
	epoch, sessionEpoch int32
}

func (m *shareMember) beat(what string, epoch int32) (assigned bool) {
	req := &protocol.ShareGroupHeartbeatRequest{GroupId: m.group, MemberId: m.id, MemberEpoch: epoch, SubscribedTopicNames: []string{m.names[m.topicID]}}
	resp := tell[*protocol.ShareGroupHeartbeatResponse](m.transcript, m.id+" "+what, 1, req)
	m.epoch = max(m.epoch, resp.MemberEpoch)
	return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
}

func (s *transcript) joinShareGroup(group, id string, topic uuid.UUID) *shareMember {
	m := &shareMember{transcript: s, group: group, id: id, topicID: topic}
	m.beat("joins", 0)
	s.quietly(func() { s.eventually("an assignment", func() bool { return m.beat("waits", m.epoch) }) })
	return m
}

func (m *shareMember) fetch(what string, maxRecords int32, change ...func(*protocol.ShareFetchRequest)) *protocol.ShareFetchResponse {
	req := &protocol.ShareFetchRequest{
		GroupId: &m.group, MemberId: &m.id, ShareSessionEpoch: m.sessionEpoch, MaxWaitMs: 20_000, MinBytes: 1, MaxBytes: 1 << 20,
		MaxRecords: maxRecords, BatchSize: 8,
		Topics: []protocol.ShareFetchRequestFetchTopic{{TopicId: m.topicID, Partitions: make([]protocol.ShareFetchRequestFetchPartition, 1)}},
	}
	for _, c := range change {
		c(req)
	}
	version := max(int16(1+len(m.lines)%2), 2*int16(req.ShareAcquireMode))
	resp := tell[*protocol.ShareFetchResponse](m.transcript, m.id+" "+what, version, req)
	if resp.ErrorCode == 0 {
		m.sessionEpoch++
	}
	return resp
}

func briefly(r *protocol.ShareFetchRequest) { r.MaxWaitMs = 100 }

func (m *shareMember) ack(what string, first, last int64, types ...int8) {
	req := &protocol.ShareAcknowledgeRequest{GroupId: &m.group, MemberId: &m.id, ShareSessionEpoch: m.sessionEpoch, IsRenewAck: slices.Contains(types, renew)}
	req.Topics = []protocol.ShareAcknowledgeRequestAcknowledgeTopic{{TopicId: m.topicID, Partitions: []protocol.ShareAcknowledgeRequestAcknowledgePartition{{
		AcknowledgementBatches: []protocol.ShareAcknowledgeRequestAcknowledgementBatch{{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}},
	}}}}
	version := int16(1 + len(m.lines)%2)
	if req.IsRenewAck {
		version = 2
	}
	if tell[*protocol.ShareAcknowledgeResponse](m.transcript, fmt.Sprint(m.id, " ", what, " ", first, last, types), version, req).ErrorCode == 0 {
		m.sessionEpoch++
	}
}

func (s *transcript) shareOffsets(group string, topics ...protocol.DescribeShareGroupOffsetsRequestTopic) {
	tell[*protocol.DescribeShareGroupOffsetsResponse](s, group, 1,
		&protocol.DescribeShareGroupOffsetsRequest{Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{GroupId: group, Topics: topics}}})
}

func TestShareGroups(t *testing.T) {
	s := newTranscript(start(t, "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"group.share.assignment.interval.ms=0", "group.share.max.size=2", "group.share.min.record.lock.duration.ms=1000",
		"share.coordinator.snapshot.update.records.per.snapshot=3", "errors.deadletterqueue.auto.create.topics.enable=true"))
	topic := s.topic("t", 1)
	s.coordinator()
	for range 6 {
		s.produce("t", 0, batch(4))
	}
	shareStateStory(s, topic)
	s.noteLog("__share_group_state", 0, s.coordinatorRecords(&protocol.ShareSnapshotValue{}, &protocol.ShareUpdateValue{}))
	s.configureGroup("g", "share.auto.offset.reset=earliest")
	a, b := s.joinShareGroup("g", "a", topic), s.joinShareGroup("g", "b", topic)
	shareMembershipStory(s, a)
	shareSessionStory(a)
	deliveryStory(a, b)
	s.noteLog("__consumer_offsets", 0, s.coordinatorRecords(&protocol.ShareGroupMetadataValue{}, &protocol.ShareGroupStatePartitionMetadataValue{},
		&protocol.ShareGroupMemberMetadataValue{}, &protocol.ShareGroupTargetAssignmentMetadataValue{},
		&protocol.ShareGroupTargetAssignmentMemberValue{}, &protocol.ShareGroupCurrentMemberAssignmentValue{}))
	shareAdminStory(s, a, b)
	deadLetterStory(s, topic)
	shareLimitsStory(s, topic)
}

// Records that keep failing come in halves of what was acquired together, however the producer batched them.
func TestShareRedeliveryPortions(t *testing.T) {
	s := newTranscript(start(t, "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1", "group.share.assignment.interval.ms=0"))
	topic := s.topic("t", 1)
	s.coordinator()
	s.quietly(func() {
		for range 200 {
			s.produce("t", 0, batch(1))
		}
	})
	for _, c := range []struct {
		group     string
		batchSize int32
		portions  int
	}{{"one-range", 500, 2}, {"two-ranges", 120, 4}} {
		s.configureGroup(c.group, "share.auto.offset.reset=earliest")
		var m *shareMember
		s.quietly(func() { m = s.joinShareGroup(c.group, "a", topic) })
		sized := func(r *protocol.ShareFetchRequest) { r.BatchSize = c.batchSize }
		for range 3 {
			m.fetch("all", 500, sized)
			m.ack("released", 0, 199, release)
		}
		for range c.portions {
			m.fetch("a portion", 500, sized)
		}
		m.ack("released", 0, 199, release)
		m.fetch("alone", 500, sized)
	}
}

func shareMembershipStory(s *transcript, a *shareMember) {
	a.beat("catches up", a.epoch)
	a.beat("missed the response", a.epoch-1)
	a.beat("too old", 1)
	a.beat("invalid", -2)
	(&shareMember{transcript: s, group: "g", id: "c", topicID: a.topicID}).beat("finds the group full", 0)
	s.commit("classic", "t", 1)
	(&shareMember{transcript: s, group: "classic", id: "c", topicID: a.topicID}).beat("joins a classic group", 0)
	tell[*protocol.ShareGroupDescribeResponse](s, "groups", 1, &protocol.ShareGroupDescribeRequest{GroupIds: []string{"g", "classic", "none"}})
	s.listGroups()
	s.commitAs("g", "a", 9, a.epoch, 0)
	s.shareOffsets("g")
}

func shareSessionStory(a *shareMember) {
	a.ack("opens a session", 0, 0, accept)
	for i, change := range []func(*protocol.ShareFetchRequest){
		func(r *protocol.ShareFetchRequest) { r.GroupId = nil },
		func(r *protocol.ShareFetchRequest) { r.MemberId = text(strings.Repeat("x", 37)) },
		func(r *protocol.ShareFetchRequest) { r.ShareSessionEpoch = 1 },
		func(r *protocol.ShareFetchRequest) { r.ShareSessionEpoch = -1 },
		func(r *protocol.ShareFetchRequest) { r.ShareAcquireMode, r.IsRenewAck = 1, true },
		func(r *protocol.ShareFetchRequest) {
			r.Topics[0].Partitions[0].AcknowledgementBatches = []shareAck{{AcknowledgeTypes: []int8{accept}}}
		},
		func(r *protocol.ShareFetchRequest) { r.Topics[0].TopicId = uuid.UUID{9} },
		func(r *protocol.ShareFetchRequest) { r.Topics[0].Partitions[0].PartitionIndex = 7 },
		func(r *protocol.ShareFetchRequest) { r.ShareSessionEpoch = 7 },
	} {
		a.fetch(fmt.Sprint("invalid ", i), 1, change)
		a.sessionEpoch = 0
	}
}

func deliveryStory(a, b *shareMember) {
	a.fetch("whole batches", 10)
	b.fetch("an exact number", 3, func(r *protocol.ShareFetchRequest) { r.ShareAcquireMode = 1 })
	a.ack("backwards", 3, 2, accept)
	a.ack("too few types", 0, 3, accept, accept)
	a.ack("unknown type", 0, 3, 9)
	a.ack("not delivered", 20, 21, accept)
	a.ack("partly another member's", 8, 12, accept)
	a.ack("mixed", 0, 3, accept, release, reject, 0)
	a.ack("twice", 2, 2, accept)
	a.ack("renewal", 4, 7, renew)
	b.fetch("a released record", 1)
	b.ack("accepted", 1, 1, accept)
	a.ack("below the start offset", 0, 0, accept)
	a.ack("accepted", 4, 7, accept)
	b.fetch("the rest, with acknowledgements", 100, func(r *protocol.ShareFetchRequest) {
		r.BatchSize, r.Topics[0].Partitions[0].AcknowledgementBatches = 1, []shareAck{{FirstOffset: 12, LastOffset: 14, AcknowledgeTypes: []int8{accept}}}
	})
	b.fetch("nothing", 100, briefly)
	a.shareOffsets("g")
	a.sessionEpoch = -1
	a.fetch("closes its session", 0)
	for _, last := range []int64{11, 11, 9, 8} {
		b.fetch("again, in smaller portions", 100)
		b.ack("released", 8, last, release)
	}
	b.fetch("after the delivery limit", 100)
	b.sessionEpoch = -1
	b.ack("closes its session", 15, 23, accept)
}

func shareAdminStory(s *transcript, a, b *shareMember) {
	alter := func(group string) {
		to := []protocol.AlterShareGroupOffsetsRequestPartition{{StartOffset: 22}, {PartitionIndex: 5}}
		tell[*protocol.AlterShareGroupOffsetsResponse](s, group, 0, &protocol.AlterShareGroupOffsetsRequest{
			GroupId: group, Topics: []protocol.AlterShareGroupOffsetsRequestTopic{{TopicName: "t", Partitions: to}, {TopicName: "missing", Partitions: to}},
		})
	}
	remove := func(group string) {
		tell[*protocol.DeleteShareGroupOffsetsResponse](s, group, 0, &protocol.DeleteShareGroupOffsetsRequest{
			GroupId: group, Topics: []protocol.DeleteShareGroupOffsetsRequestTopic{{TopicName: "t"}, {TopicName: "missing"}},
		})
	}
	named := []protocol.DescribeShareGroupOffsetsRequestTopic{{TopicName: "t", Partitions: []int32{0}}, {TopicName: "missing", Partitions: []int32{0}}}
	for _, group := range []string{"g", "classic", "", "new"} {
		remove(group)
		alter(group)
	}
	s.shareOffsets("new", named...)
	s.joinShareGroup("new", "c", a.topicID).fetch("from the altered offset", 100)
	s.deleteGroup("g")
	a.beat("leaves", -1)
	b.beat("leaves", -1)
	alter("g")
	s.shareOffsets("g")
	remove("g")
	remove("g")
	s.shareOffsets("g")
	alter("g")
	s.deleteGroup("g")
	s.shareOffsets("g", named...)
}

func deadLetterStory(s *transcript, topic uuid.UUID) {
	s.configureGroup("dead", "share.auto.offset.reset=by_duration:PT1H", "share.delivery.count.limit=2",
		"errors.deadletterqueue.topic.name=dlq.t", "errors.deadletterqueue.copy.record.enable=true")
	m := s.joinShareGroup("dead", "a", topic)
	noteDeadLetter := func(offset int64) {
		s.eventually("a dead letter", func() bool {
			return len(s.fetch(s.conn, 12, fetchRequest(part{"dlq.t", 0, offset})).Responses[0].Partitions[0].Records) > 0
		})
		var r record.Record
		for it := s.read("dlq.t", 0, offset).Iter(nil); it.Next(&r); {
			r.Headers = slices.DeleteFunc(r.Headers, func(h record.Header) bool { return string(h.Key) == deadletter.TopicIDKey }) // which Kafka lacks
			s.note("dead letter", fmt.Sprintf("%s %s %s", r.Key, r.Value, r.Headers))
		}
	}
	m.fetch("first", 1)
	m.ack("mixed", 0, 3, accept, reject, release, accept)
	noteDeadLetter(0)
	s.configureGroup("dead", "share.record.lock.duration.ms=1000")
	m.fetch("and lets the lock expire", 1)
	noteDeadLetter(1)
}

func shareLimitsStory(s *transcript, topic uuid.UUID) {
	s.configureGroup("limits", "share.isolation.level=read_committed", "share.partition.max.record.locks=100", "share.renew.acknowledge.enable=false")
	m := s.joinShareGroup("limits", "a", topic)
	m.fetch("starts at the end", 500, func(r *protocol.ShareFetchRequest) { r.MaxWaitMs = 1000 })
	s.awaitTransactionCoordinator()
	p := s.newProducer("x", 5, 60_000)
	p.write("to be aborted", 12, 0, 0)
	m.fetch("waits for the transaction", 500, briefly)
	p.end("first", 5, false)
	for range 3 {
		s.produce("t", 0, batch(60))
	}
	s.quietly(func() {
		const marker = 25
		first := m.fetch("Kafka also returns the marker", 500).Responses[0].Partitions[0].AcquiredRecords[0].FirstOffset
		if !*kafka && first != marker+1 {
			s.t.Errorf("the first acquired offset is %d; the marker at %d is not delivered", first, marker)
		}
	})
	m.fetch("all locks are taken", 500, briefly)
	m.ack("renewal", 26, 85, renew)
	m.ack("not delivered", 146, 146, accept)
	m.ack("accepted", 26, 145, accept)
}
