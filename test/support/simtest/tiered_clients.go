package simtest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
)

// Write produces batches of one record until more returns false. An odd producer id writes
// transactions that span segments, and ends them itself with WriteTxnMarkers.
func (r *TierRun) Write(a *Actor, id int64, more func(written int) bool) {
	for n := 0; more(n); n++ {
		b, value := record.NewBuilder(0, record.None), fmt.Sprintf("%d/%d/%s", id, n, strings.Repeat("x", a.Workload.IntN(300)))
		req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000}
		if b.SetProducer(id, 0, int32(n)); id%2 == 1 {
			b.SetTransactional()
			req.TransactionalId = new("writer")
		}
		b.Append(a.Client.Now().UnixMilli(), nil, []byte(value))
		batch, err := b.Build()
		r.Fail(err)
		req.TopicData = []protocol.ProduceRequestTopicProduceData{{Name: WorkloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}}}
		resp, err := Retry(a, a.Leader(WorkloadTopic, 0), 9, req, func(r *protocol.ProduceResponse) int16 {
			if code := r.Responses[0].PartitionResponses[0].ErrorCode; code != kerr.OutOfOrderSequenceNumber.Code {
				return code
			}
			return kerr.NotLeaderOrFollower.Code // a deposed leader lacks the previous batch
		})
		r.Fail(err)
		r.Acked[resp.Responses[0].PartitionResponses[0].BaseOffset] = value
		if id%2 == 1 && a.Workload.Chance(0.15) {
			r.endTransaction(a, id)
		}
		a.Sleep(4 * sim.RetryBackoff)
	}
	if id%2 == 1 {
		r.endTransaction(a, id)
	}
}

func (r *TierRun) endTransaction(a *Actor, id int64) {
	_, err := Retry(a, a.Leader(WorkloadTopic, 0), 1, &protocol.WriteTxnMarkersRequest{Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{{
		ProducerId: id, TransactionResult: a.Workload.Chance(0.5),
		Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{{Name: WorkloadTopic, PartitionIndexes: []int32{0}}},
	}}}, func(r *protocol.WriteTxnMarkersResponse) int16 { return r.Markers[0].Topics[0].Partitions[0].ErrorCode })
	r.Fail(err)
}

// Fill writes n batches as a producer that has not written before.
func (r *TierRun) Fill(id int64, n int) {
	r.do(func(a *Actor) { r.Write(a, id, func(written int) bool { return written < n }) })
}

func CommittedFetch(offset int64, maxBytes int) *protocol.FetchRequest {
	req := sim.FetchRequest(WorkloadTopic, 0, offset)
	req.IsolationLevel, req.MaxBytes = 1, int32(maxBytes)
	return req
}

func (r *TierRun) CheckBatches(offset int64, batches []record.Batch) error {
	for _, b := range batches {
		if want, ok := r.Acked[offset]; b.BaseOffset() != offset || b.CheckCRC() != nil || ok && string(FirstValue(b)) != want {
			return fmt.Errorf("a read of offset %d returns %.12q at offset %d, and %.12q was acknowledged", offset, FirstValue(b), b.BaseOffset(), want)
		}
		offset++
	}
	return nil
}

func (r *TierRun) Fetch(m *sim.Member, offset int64) protocol.FetchResponsePartitionData {
	resp, err := r.Request(m, CommittedFetch(offset, 1+r.Workload.IntN(3000)), 12)
	r.Must(err)
	return resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
}

func (r *TierRun) ListOffset(timestamp int64) protocol.ListOffsetsResponseListOffsetsPartitionResponse {
	resp, err := r.Request(r.Leading(), &protocol.ListOffsetsRequest{ReplicaId: -1, TimeoutMs: 2000, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{{
		Name: WorkloadTopic, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}}, 11)
	r.Must(err)
	return resp.(*protocol.ListOffsetsResponse).Topics[0].Partitions[0]
}

// ReadReplica reads a whole replica with read_committed, and compares the aborted transactions of
// each response with the markers that follow.
func (r *TierRun) ReadReplica(m *sim.Member, from int64) (all []record.Batch) {
	hidden := map[int64]bool{}
	for offset, deadline := from, r.Now()+time.Minute; offset < r.Log(m).EndOffset(); offset = from + int64(len(all)) {
		p := r.Fetch(m, offset)
		batches := SplitBatches(p.Records)
		r.Must(r.CheckBatches(offset, batches))
		if all = append(all, batches...); len(batches) == 0 {
			r.Expect(r.Now() < deadline, "%s cannot read offset %d: %v", m.Name, offset, kerr.FromCode(p.ErrorCode))
			r.RunFor(sim.RetryBackoff)
		}
		for _, b := range batches {
			covers := func(t protocol.FetchResponseAbortedTransaction) bool {
				return t.ProducerId == b.ProducerID() && t.FirstOffset <= b.BaseOffset()
			}
			if hidden[b.BaseOffset()] = slices.ContainsFunc(p.AbortedTransactions, covers); b.IsControl() {
				p.AbortedTransactions = slices.DeleteFunc(p.AbortedTransactions, covers)
			}
		}
	}
	aborted := map[int64]bool{}
	for _, b := range slices.Backward(all) {
		if marker, _ := producer.MarkerOf(b); marker != nil {
			aborted[b.ProducerID()] = !marker.Commit
		} else {
			r.Expect(hidden[b.BaseOffset()] == aborted[b.ProducerID()], "%s is wrong about whether offset %d is aborted", m.Name, b.BaseOffset())
		}
	}
	return all
}

// Check compares the replicas with each other and with what was acknowledged, and returns the size
// of the log.
func (r *TierRun) Check() (size int) {
	r.RunFor(2 * time.Second)
	leader, from := r.Log(r.Leading()), r.Start
	want := r.ReadReplica(r.Leading(), from)
	for offset := range r.Acked {
		r.Expect(offset < leader.EndOffset(), "offset %d was acknowledged, and is lost", offset)
	}
	for _, m := range r.Brokers() {
		if log := r.Log(m); log != nil && log != leader {
			r.Expect(reflect.DeepEqual(r.ReadReplica(m, from), want), "%s has other records than the leader", m.Name)
			r.Expect(from > 0 || slices.Equal(log.Producers(), leader.Producers()), "%s knows the producers %v, and the leader %v", m.Name, log.Producers(), leader.Producers())
		}
	}
	for _, b := range want {
		if size += len(b); r.Workload.Chance(0.05) && leader.StartOffset() == from {
			first := want[slices.IndexFunc(want, func(o record.Batch) bool { return o.MaxTimestamp() >= b.MaxTimestamp() })]
			got := r.ListOffset(b.MaxTimestamp())
			r.Expect(got.Offset == first.BaseOffset() && got.LeaderEpoch == first.LeaderEpoch(), "the time of offset %d leads to %+v", first.BaseOffset(), got)
		}
	}
	return size
}

func (r *TierRun) LeaderOf(topic string) *sim.Member {
	for _, m := range r.Brokers() {
		if p := OnlineReplica(m, topic); p != nil && p.IsLeader() {
			return m
		}
	}
	return nil
}

// MoveReplicas reassigns a topic's first partition, and waits for the end of that.
func (r *TierRun) MoveReplicas(topic string, replicas ...int32) {
	_, err := r.Request(r.Broker(2), &protocol.AlterPartitionReassignmentsRequest{
		TimeoutMs: 3000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
			Name: topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: replicas}},
		}},
	}, 0)
	r.Must(err)
	r.Await("the partition has moved", func() bool { return slices.Equal(r.NewestImage().Topics.Partition(topic, 0).Replicas, replicas) })
}

func (r *TierRun) HasCondition(m *sim.Member, kind condition.Kind) bool {
	active, _ := m.Node.Conditions().Count(kind)
	return active > 0
}

func (r *TierRun) MetadataReplica(leads bool) *sim.Member {
	for _, m := range r.Brokers() {
		if p := OnlineReplica(m, metalog.Topic); p != nil && p.IsLeader() == leads {
			return m
		}
	}
	return nil
}

func (r *TierRun) Reassign(replicas ...int32) {
	_, err := r.Request(r.Leading(), &protocol.AlterPartitionReassignmentsRequest{
		TimeoutMs: 3000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
			Name: WorkloadTopic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: replicas}},
		}},
	}, 0)
	r.Must(err)
}

// DeposeLeader cuts the leader off from the controller, but not from the remote log metadata. It
// changes settings meanwhile, and reconnects the old leader after a while.
func (r *TierRun) DeposeLeader(duration time.Duration, settings ...string) {
	old, controller := r.Leading(), r.Controllers()[0]
	r.Cut(old.Name, controller.Name)
	r.Cut(controller.Name, old.Name)
	old.Running = false // hides it from leading
	r.Await("another broker leads", func() bool { return r.Leading() != nil })
	r.Alter(settings...)
	r.RunFor(duration)
	old.Running = true
	r.HealAll()
	r.Await("the old leader follows", func() bool { return !OnlineReplica(old, WorkloadTopic).IsLeader() })
}
