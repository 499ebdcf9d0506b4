package requests

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// txnProducer is a transactional producer in a transcript. A copy is a zombie once the original moves on.
type txnProducer struct {
	*transcript
	name  string
	id    int64
	epoch int16
}

func (p txnProducer) withEpoch(epoch int16) *txnProducer { p.epoch = epoch; return &p }

func (p *txnProducer) state() protocol.DescribeTransactionsResponseTransactionState {
	req := &protocol.DescribeTransactionsRequest{TransactionalIds: []string{p.name}}
	return ask[*protocol.DescribeTransactionsResponse](p.conn, 0, req).TransactionStates[0]
}

func (p *txnProducer) awaitMarkers() {
	p.eventually("markers", func() bool { return !strings.HasPrefix(p.state().TransactionState, "Prepare") })
}

func (p *txnProducer) init(what string, version int16, timeoutMs int32) {
	req := &protocol.InitProducerIdRequest{TransactionalId: &p.name, TransactionTimeoutMs: timeoutMs, ProducerId: p.id, ProducerEpoch: p.epoch}
	if r := tell[*protocol.InitProducerIdResponse](p.transcript, what, version, req); r.ErrorCode == 0 {
		p.id, p.epoch = r.ProducerId, r.ProducerEpoch
	}
	p.awaitMarkers()
}

func (s *transcript) newProducer(name string, version int16, timeoutMs int32) *txnProducer {
	p := &txnProducer{s, name, -1, -1}
	p.init(fmt.Sprintf("new producer %q with timeout %d", name, timeoutMs), version, timeoutMs)
	return p
}

func (p *txnProducer) add(what string, version int16, topic string, partitions ...int32) {
	req := protocol.NewAddPartitionsToTxnRequest()
	topics := []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: topic, Partitions: partitions}}
	if version < 4 {
		req.V3AndBelowTransactionalId, req.V3AndBelowProducerId, req.V3AndBelowProducerEpoch, req.V3AndBelowTopics = p.name, p.id, p.epoch, topics
	} else {
		req.Transactions = []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTransaction{{
			TransactionalId: p.name, ProducerId: p.id, ProducerEpoch: p.epoch, Topics: topics, VerifyOnly: true,
		}}
	}
	tell[*protocol.AddPartitionsToTxnResponse](p.transcript, what, version, req)
}

func (p *txnProducer) addOffsets(what string, version int16) {
	tell[*protocol.AddOffsetsToTxnResponse](p.transcript, what, version,
		&protocol.AddOffsetsToTxnRequest{TransactionalId: p.name, ProducerId: p.id, ProducerEpoch: p.epoch, GroupId: "g"})
}

func (p *txnProducer) produceRequest(partition, sequence int32) *protocol.ProduceRequest {
	req := produceRequest(-1, "t", partition, batch(1, producer(p.id, p.epoch, sequence), (*record.Builder).SetTransactional))
	req.TransactionalId = &p.name
	return req
}

func (p *txnProducer) write(what string, version int16, partition, sequence int32) {
	tell[*protocol.ProduceResponse](p.transcript, what, version, p.produceRequest(partition, sequence))
}

func (p *txnProducer) commitOffset(what string, version int16, topic uuid.UUID, change ...func(*protocol.TxnOffsetCommitRequest)) {
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.ProducerId, req.ProducerEpoch, req.GroupId = p.name, p.id, p.epoch, "g"
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{{Name: p.names[topic], TopicId: topic, Partitions: []protocol.TxnOffsetCommitRequestPartition{
		{CommittedOffset: 100 + int64(version), CommittedLeaderEpoch: 3}, {PartitionIndex: 9},
	}}}
	for _, c := range change {
		c(req)
	}
	tell[*protocol.TxnOffsetCommitResponse](p.transcript, what, version, req)
}

func (p *txnProducer) end(what string, version int16, commit bool) {
	req := &protocol.EndTxnRequest{TransactionalId: p.name, ProducerId: p.id, ProducerEpoch: p.epoch, Committed: commit}
	if r := tell[*protocol.EndTxnResponse](p.transcript, fmt.Sprintf("commit=%t %s", commit, what), version, req); r.ProducerId >= 0 {
		p.id, p.epoch = r.ProducerId, r.ProducerEpoch
	}
	p.awaitMarkers()
}

// visible notes what a read_committed consumer of group g would see.
func (s *transcript) visible() {
	req := protocol.NewOffsetFetchRequest()
	req.GroupId, req.Topics = "g", []protocol.OffsetFetchRequestTopic{{Name: "t", PartitionIndexes: []int32{0}}}
	for _, req.RequireStable = range []bool{false, true} {
		tell[*protocol.OffsetFetchResponse](s, fmt.Sprint("stable=", req.RequireStable), 7, req)
	}
	s.note("last stable offset", s.listOffset(7, "t", 1, -1))
}

func (s *transcript) awaitTransactionCoordinator() {
	find := &protocol.FindCoordinatorRequest{KeyType: 1, CoordinatorKeys: []string{"x"}}
	s.eventually("a transaction coordinator", func() bool {
		return ask[*protocol.FindCoordinatorResponse](s.conn, 4, find).Coordinators[0].ErrorCode == 0 &&
			(&txnProducer{transcript: s, name: "x"}).state().ErrorCode == kerr.TransactionalIdNotFound.Code
	})
	s.eventually("producer ids", func() bool {
		return ask[*protocol.InitProducerIdResponse](s.conn, 5, &protocol.InitProducerIdRequest{ProducerId: -1, ProducerEpoch: -1}).ErrorCode == 0
	})
}

// setFeature changes the level of a feature and waits until the broker knows.
func (s *transcript) setFeature(name string, level int16) {
	req := protocol.NewUpdateFeaturesRequest()
	req.FeatureUpdates = []protocol.UpdateFeaturesRequestFeatureUpdateKey{{Feature: name, MaxVersionLevel: level, UpgradeType: 2}}
	tell[*protocol.UpdateFeaturesResponse](s, fmt.Sprint(name, "=", level), 2, req)
	s.eventually("the feature level", func() bool {
		for _, f := range ask[*protocol.ApiVersionsResponse](s.conn, 4, versionsRequest("peer")).FinalizedFeatures {
			if f.Name == name {
				return f.MaxVersionLevel == level
			}
		}
		return level == 0
	})
}

func TestTransactions(t *testing.T) {
	s := newTranscript(start(t, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=50"))
	topic := s.topic("t", 2)
	s.coordinator()
	s.awaitTransactionCoordinator()
	initProducerStory(s)
	for version := range int16(5) {
		explicitTransactionStory(s, topic, version)
	}
	implicitTransactionStory(s, topic)
	transactionAdminStory(s)
	for _, level := range []int16{2, 1, 0} {
		s.setFeature("transaction.version", level)
		fencingStory(s, topic, fmt.Sprint("level-", level))
	}
	s.noteLog("__transaction_state", 0, s.coordinatorRecords(&protocol.TransactionLogValue{}))
	s.noteLog("__consumer_offsets", 0, s.coordinatorRecords(&protocol.OffsetCommitValue{}))
	s.noteLog("t", 0, func(_, value []byte) string { return string(value) })
}

func initProducerStory(s *transcript) {
	s.newProducer("", 5, 60_000)
	s.newProducer("init", 5, 0)
	s.newProducer("init", 5, 900_001)
	var p *txnProducer
	for version := range int16(6) {
		p = s.newProducer("init", version, 900_000)
	}
	p.withEpoch(5).init("bump", 5, 1000)
	p.withEpoch(5).init("retry of the bump", 5, 1000)
	p.withEpoch(4).init("stale epoch", 3, 1000)
	p.withEpoch(9).init("future epoch", 4, 1000)
	for _, name := range []string{"init", "unknown", ""} {
		other := &txnProducer{s, name, 777, 6}
		other.add("wrong producer id for "+name, 3, "t", 0)
		other.addOffsets("the same", 4)
		other.write("the same", 12, 1, 0)
		other.end("the same", 4, true)
		other.end("the same", 5, false)
		other.init("the same", 5, 1000)
	}
}

// explicitTransactionStory is a client that adds its partitions itself.
func explicitTransactionStory(s *transcript, topic uuid.UUID, v int16) {
	p, commit := s.newProducer("explicit", 4, 60_000), v%2 == 0
	p.end("without a transaction", v, commit)
	p.write("partition not added", 7+v, 0, 0)
	p.commitOffset("offsets not added", v, topic)
	p.add("unknown partition", min(v, 3), "t", 0, 7)
	p.add("internal topic", min(v, 3), "__consumer_offsets", 0)
	p.add("first", min(v, 3), "t", 0)
	p.add("again", min(v, 3), "t", 0)
	p.add("verify", 4+v%2, "t", 0, 1)
	p.write("first", 7+v, 0, 0)
	p.addOffsets("first", v)
	p.commitOffset("first", v, topic)
	s.visible()
	other := p.withEpoch(p.epoch + 1)
	other.add("wrong epoch", v, "t", 1)
	other.addOffsets("wrong epoch", v)
	other.end("wrong epoch", v, commit)
	p.end("first", v, commit)
	p.end("again", v, commit)
	p.end("the opposite", v, !commit)
	p.write("late", 7+v, 0, 1)
	s.visible()
}

// implicitTransactionStory is a client of transaction version 2.
func implicitTransactionStory(s *transcript, topic uuid.UUID) {
	p := s.newProducer("implicit", 5, 60_000)
	p.end("without a transaction", 5, true)
	p.end("without a transaction", 5, false)
	for v := int16(5); v <= 6; v++ {
		commit, old := v == 6, p.epoch
		p.write("not from sequence 0", 12, 0, 3)
		p.write("first", 12, 0, 0)
		p.write("duplicate", 12, 0, 0)
		p.commitOffset("first", v, topic)
		p.commitOffset("unknown topic", v, uuid.UUID{9})
		p.commitOffset("no group id", v, topic, func(r *protocol.TxnOffsetCommitRequest) { r.GroupId = "" })
		p.commitOffset("unknown group", v, topic, func(r *protocol.TxnOffsetCommitRequest) { r.GroupId, r.GenerationIdOrMemberEpoch = "h", 1 })
		p.commitOffset("unknown member", v, topic, func(r *protocol.TxnOffsetCommitRequest) { r.MemberId, r.GenerationIdOrMemberEpoch = "m", 1 })
		s.visible()
		p.withEpoch(old-1).end("of the previous transaction", 5, commit)
		p.end("first", 5, commit)
		p.withEpoch(old).end("retry", 5, commit)
		p.withEpoch(old).end("retry with the opposite", 5, !commit)
		p.withEpoch(old).write("late", 12, 0, 1)
		p.withEpoch(old).write("late, to another partition", 12, 1, 0)
		p.withEpoch(old).commitOffset("late", v, topic)
		p.end("empty", 5, true)
		s.visible()
	}
	var pipelined []byte
	for sequence := range int32(5) {
		pipelined = append(pipelined, encoded(s.t, 12, s.conn.correlation, p.produceRequest(0, sequence))...)
	}
	s.conn.write(pipelined)
	for range 5 {
		s.note("pipelined behind a verification", s.format("", reflect.ValueOf(receive[*protocol.ProduceResponse](s.conn, 12))))
	}
	p.end("pipelined", 5, true)
}

func transactionAdminStory(s *transcript) {
	p := s.newProducer("open", 5, 600_000)
	p.write("first", 12, 1, 0)
	tell[*protocol.DescribeTransactionsResponse](s, "several", 0,
		&protocol.DescribeTransactionsRequest{TransactionalIds: []string{"open", "implicit", "init", "none", ""}})
	list := func(what string, version int16, req protocol.ListTransactionsRequest) {
		req.DurationFilter = cmp.Or(req.DurationFilter, -1)
		tell[*protocol.ListTransactionsResponse](s, what, version, &req)
	}
	list("all", 0, protocol.ListTransactionsRequest{})
	list("by state", 0, protocol.ListTransactionsRequest{StateFilters: []string{"Ongoing", "empty", "Dead"}})
	list("by producer", 0, protocol.ListTransactionsRequest{ProducerIdFilters: []int64{p.id, 999}})
	list("by duration", 1, protocol.ListTransactionsRequest{DurationFilter: 3_600_000})
	for _, pattern := range []string{"", "plicit", "..plicit|o|open", "("} {
		list("by pattern "+pattern, 2, protocol.ListTransactionsRequest{TransactionalIdPattern: &pattern})
	}
	abort := func(what string, version, epoch int16, coordinatorEpoch int32) {
		tell[*protocol.WriteTxnMarkersResponse](s, what, version, &protocol.WriteTxnMarkersRequest{Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{{
			ProducerId: p.id, ProducerEpoch: epoch, CoordinatorEpoch: coordinatorEpoch, TransactionVersion: 2,
			Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{
				{Name: "t", PartitionIndexes: []int32{1, 7}}, {Name: "__consumer_offsets", PartitionIndexes: []int32{0}},
			},
		}}})
	}
	abort("epoch not bumped", 2, 0, 5)
	abort("by an administrator", 1, 0, 5)
	abort("old coordinator", 2, 1, 4)
	abort("new epoch", 2, 1, 5)
	abort("old epoch", 1, 0, 5)
	tell[*protocol.WriteTxnMarkersResponse](s, "no markers", 2, protocol.NewWriteTxnMarkersRequest())
}

func fencingStory(s *transcript, topic uuid.UUID, name string) {
	zombie := s.newProducer(name, 5, 60_000)
	zombie.add("first", 3, "t", 0)
	zombie.write("first", 11, 0, 0)
	s.newProducer(name, 5, 1)
	p := s.newProducer(name, 5, 1)
	zombie.write("zombie", 11, 0, 1)
	zombie.commitOffset("zombie", 4, topic)
	zombie.end("zombie", 4, true)
	p.add("to time out", 3, "t", 0)
	s.eventually("the timeout", func() bool { return p.state().TransactionState == "CompleteAbort" })
	p.end("after the timeout", 4, true)
	p.init("after the timeout", 5, 60_000)
	s.visible()
}
