package coordinator_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// This file has the steps of the directed stories about transactions and power cuts.

const (
	storyID      = "t" // the transactional id, and the group
	storyTimeout = 5 * time.Minute
	// The names of the jobs that fsync.
	abortFsyncs, coordinatorFsyncs = "fsync aborts", "fsync coordinator log"
)

// story is the only client of a cluster, and also its fate.
type story struct {
	*Actor
	version int // of the transaction protocol
	// losesLeaderOf, if set, is a topic whose logs the leader of the story's partition loses in a power cut.
	losesLeaderOf string
}

func playStory(t *testing.T, brokers int, replicas int16, version int, play func(*story, *storyProducer)) {
	t.Helper()
	layout := Layout{Controllers: 1, Brokers: brokers, Combined: brokers == 1, Settings: []string{"request.timeout.ms=3000"}}
	c, err := NewClusterOf(1, envsim.Options{}, layout)
	if err == nil {
		err = c.StartAll()
	}
	for _, topic := range []string{WorkloadTopic, group.OffsetsTopic, txn.StateTopic} {
		if err == nil {
			err = c.CreateTopic(topic, WorkloadPartitions, replicas)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	r := &WorkloadRun{Cluster: c}
	r.Spawn("story", func(a *Actor) {
		s := &story{Actor: a, version: version}
		p := s.newProducer()
		s.must(p.init())
		s.writeBack("")
		play(s, p)
	})
	if !c.RunUntil(2*storyTimeout, func() bool { return r.Active == 0 || r.Violation != nil }) {
		r.Fail(errors.New("the story is stuck"))
	}
	r.Stops[0]()
	if r.Violation != nil {
		t.Error(r.Violation)
	}
}

func (s *story) must(err error) { s.Fail(err) }

func (s *story) expectError(got error, want ...error) {
	if !slices.ContainsFunc(want, func(err error) bool { return errors.Is(got, err) }) {
		s.Fail(fmt.Errorf("got the result %s, want one of %v", kerr.Name(kerr.Code(got)), want))
	}
}

// writeBack has the kernels write the files of the logs whose names begin with prefix.
func (s *story) writeBack(prefix string) {
	for _, m := range s.Brokers() {
		for _, name := range m.Machine.Disk().Files() {
			if strings.Contains(name, "/"+prefix) {
				s.must(m.Machine.Disk().WriteBack(name))
			}
		}
	}
}

// writeBackAfterNextDecision has the kernels write all logs as soon as the coordinator has appended its next record.
func (s *story) writeBackAfterNextDecision() {
	_, replica, err := LeaderReplica(s.Cluster, txn.StateTopic, coordinator.PartitionFor(storyID, WorkloadPartitions))
	if err != nil {
		s.Fail(err)
		return
	}
	end := replica.Log().EndOffset()
	var poll func()
	poll = func() {
		if replica.Log().EndOffset() > end {
			s.writeBack("")
			return
		}
		s.After(time.Microsecond, "watch the coordinator's log", poll)
	}
	poll()
}

// hold keeps the brokers from running a kind of job until release is called, or until they restart.
func (s *story) hold(job string) (release func()) {
	var releases []func()
	for _, m := range s.Brokers() {
		releases = append(releases, m.Machine.HoldJobs(job))
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

// cutPower takes all that is not on disk from all nodes, and starts them again.
func (s *story) cutPower() {
	var leader *Member
	if s.losesLeaderOf == WorkloadTopic {
		leader = s.Leader(WorkloadTopic, 0)()
	} else if s.losesLeaderOf != "" {
		leader = s.CoordinatorOf(s.losesLeaderOf, storyID)()
	}
	if leader != nil {
		s.PauseFor(100 * time.Millisecond) // nobody waits for a follower's fsync
	}
	for _, m := range s.Members {
		m.Machine.CrashLosingUnsynced()
		for _, name := range m.Machine.Disk().Files() {
			if m == leader && strings.Contains(name, "/"+s.losesLeaderOf+"-") {
				s.must(m.Machine.Disk().RemoveFile(name))
			}
		}
	}
	for _, m := range s.Members {
		s.Restart(m)
	}
	clear(s.Conns)
	clear(s.Routes)
	for !s.AllRunning() {
		s.PauseFor(time.Second)
	}
}

// idBeside returns another transactional id with the same partition of the coordinator's topic.
func (s *story) idBeside(id string) string {
	for i := 0; ; i++ {
		other := fmt.Sprint(id, i)
		if coordinator.PartitionFor(other, WorkloadPartitions) == coordinator.PartitionFor(id, WorkloadPartitions) {
			return other
		}
	}
}

// expectRecords compares what a read_committed consumer gets from the partitions 0 and 1.
func (s *story) expectRecords(want string) {
	s.PauseFor(2 * time.Second)
	if got := fmt.Sprint(s.readCommitted(0), s.readCommitted(1)); got != want {
		s.Fail(fmt.Errorf("a read_committed consumer gets %s, want %s", got, want))
	}
}

func (s *story) readCommitted(partition int32) (values []string) {
	req := FetchRequest(WorkloadTopic, partition, 0)
	req.IsolationLevel, req.MaxWaitMs = 1, 0
	req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = 1<<20, 1<<20
	resp, err := Retry(s.Actor, s.Leader(WorkloadTopic, partition), 12, req,
		func(r *protocol.FetchResponse) int16 { return r.Responses[0].Partitions[0].ErrorCode })
	s.must(err)
	p := resp.Responses[0].Partitions[0]
	for _, batch := range SplitBatches(p.Records) {
		covers := func(t protocol.FetchResponseAbortedTransaction) bool {
			return t.ProducerId == batch.ProducerID() && t.FirstOffset <= batch.BaseOffset()
		}
		if batch.IsControl() {
			p.AbortedTransactions = slices.DeleteFunc(p.AbortedTransactions, covers)
		} else if !slices.ContainsFunc(p.AbortedTransactions, covers) {
			values = append(values, string(FirstValue(batch)))
		}
	}
	if p.LastStableOffset < p.HighWatermark {
		values = append(values, "(a transaction is open)")
	}
	return values
}

// expectOffsets compares the group's stable offsets of the partitions 0 and 1.
func (s *story) expectOffsets(want string) {
	s.PauseFor(2 * time.Second)
	req := protocol.NewOffsetFetchRequest()
	req.GroupId, req.RequireStable = storyID, true
	req.Topics = []protocol.OffsetFetchRequestTopic{{Name: WorkloadTopic, PartitionIndexes: []int32{0, 1}}}
	resp, err := Retry(s.Actor, s.CoordinatorOf(group.OffsetsTopic, storyID), 7, req, func(r *protocol.OffsetFetchResponse) int16 { return r.ErrorCode })
	s.must(err)
	var offsets []int64
	for _, p := range resp.Topics[0].Partitions {
		s.must(kerr.FromCode(p.ErrorCode))
		offsets = append(offsets, p.CommittedOffset)
	}
	if got := fmt.Sprint(offsets); got != want {
		s.Fail(fmt.Errorf("the group has the offsets %s, want %s", got, want))
	}
}

// abortAsAdministrator sends the request of "transactions abort", once.
func (s *story) abortAsAdministrator(p *storyProducer, partition int32) error {
	req := &protocol.WriteTxnMarkersRequest{Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{{
		ProducerId: p.ID, ProducerEpoch: p.Epoch,
		Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{{Name: WorkloadTopic, PartitionIndexes: []int32{partition}}},
	}}}
	resp, ok := Call[*protocol.WriteTxnMarkersResponse](s.Actor, s.Leader(WorkloadTopic, partition)(), 1, req)
	if !ok {
		return kerr.NetworkException
	}
	return kerr.FromCode(resp.Markers[0].Topics[0].Partitions[0].ErrorCode)
}

// storyProducer is a transactional producer that retries as a client library does.
type storyProducer struct {
	txn.Producer
	s         *story
	id        string
	sequences [WorkloadPartitions]int32
}

func (s *story) newProducer() *storyProducer { return &storyProducer{s: s, id: storyID} }

// apiVersion chooses the version of a request by that of the transaction protocol.
func (p *storyProducer) apiVersion(v1, v2 int16) int16 {
	if p.s.version == 2 {
		return v2
	}
	return v1
}

func (p *storyProducer) coordinator() *Member { return p.s.CoordinatorOf(txn.StateTopic, p.id)() }

func (p *storyProducer) initRequest() *protocol.InitProducerIdRequest {
	return &protocol.InitProducerIdRequest{
		TransactionalId: &p.id, TransactionTimeoutMs: int32(storyTimeout.Milliseconds()), ProducerId: -1, ProducerEpoch: -1,
	}
}

func (p *storyProducer) init() error {
	resp, err := Retry(p.s.Actor, p.coordinator, 5, p.initRequest(), func(r *protocol.InitProducerIdResponse) int16 { return r.ErrorCode })
	p.Producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
	return err
}

// tryInit sends one InitProducerId.
func (p *storyProducer) tryInit() error {
	resp, ok := Call[*protocol.InitProducerIdResponse](p.s.Actor, p.coordinator(), 5, p.initRequest())
	if !ok {
		return kerr.NetworkException
	}
	return kerr.FromCode(resp.ErrorCode)
}

func (p *storyProducer) write(partition int32, value string) error {
	if err := p.addPartition(partition); err != nil {
		return err
	}
	b := record.NewBuilder(0, record.None)
	b.SetProducer(p.ID, p.Epoch, p.sequences[partition])
	b.SetTransactional()
	b.Append(p.s.Client.Now().UnixMilli(), nil, []byte(value))
	batch, err := b.Build()
	if err != nil {
		return err
	}
	req := ProduceTo(WorkloadTopic, batch)
	req.TransactionalId, req.TopicData[0].PartitionData[0].Index = &p.id, partition
	_, err = Retry(p.s.Actor, p.s.Leader(WorkloadTopic, partition), p.apiVersion(11, 12), req,
		func(r *protocol.ProduceResponse) int16 { return r.Responses[0].PartitionResponses[0].ErrorCode })
	p.sequences[partition]++
	return err
}

func (p *storyProducer) addPartition(partition int32) error {
	if p.s.version == 2 {
		return nil
	}
	_, err := Retry(p.s.Actor, p.coordinator, 3, &protocol.AddPartitionsToTxnRequest{
		V3AndBelowTransactionalId: p.id, V3AndBelowProducerId: p.ID, V3AndBelowProducerEpoch: p.Epoch,
		V3AndBelowTopics: []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: WorkloadTopic, Partitions: []int32{partition}}},
	}, func(r *protocol.AddPartitionsToTxnResponse) int16 {
		return r.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode
	})
	return err
}

func (p *storyProducer) commitOffset(partition int32, offset int64) error {
	if p.s.version == 1 {
		add := &protocol.AddOffsetsToTxnRequest{TransactionalId: p.id, ProducerId: p.ID, ProducerEpoch: p.Epoch, GroupId: storyID}
		_, err := Retry(p.s.Actor, p.coordinator, 3, add, func(r *protocol.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
		if err != nil {
			return err
		}
	}
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.GroupId = p.id, storyID
	req.ProducerId, req.ProducerEpoch = p.ID, p.Epoch
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{{
		Name: WorkloadTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{PartitionIndex: partition, CommittedOffset: offset}},
	}}
	_, err := Retry(p.s.Actor, p.s.CoordinatorOf(group.OffsetsTopic, storyID), p.apiVersion(4, 5), req,
		func(r *protocol.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	return err
}

func (p *storyProducer) commit() error { return p.end(true) }
func (p *storyProducer) abort() error  { return p.end(false) }

func (p *storyProducer) end(commit bool) error {
	req := &protocol.EndTxnRequest{TransactionalId: p.id, ProducerId: p.ID, ProducerEpoch: p.Epoch, Committed: commit}
	resp, err := Retry(p.s.Actor, p.coordinator, p.apiVersion(4, 5), req, func(r *protocol.EndTxnResponse) int16 { return r.ErrorCode })
	if err == nil && p.s.version == 2 {
		p.Producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
		clear(p.sequences[:])
	}
	return err
}

// commitNext commits a transaction with the value "next" in partition 0.
func (p *storyProducer) commitNext() {
	p.s.must(p.write(0, "next"))
	p.s.must(p.commit())
}
