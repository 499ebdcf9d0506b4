package sim

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/producer"
)

// write produces batches of one record until more returns false. An odd producer id writes
// transactions that span segments, and ends them itself with WriteTxnMarkers.
func (r *tierRun) write(a *actor, id int64, more func(written int) bool) {
	for n := 0; more(n); n++ {
		b, value := record.NewBuilder(0, record.None), fmt.Sprintf("%d/%d/%s", id, n, strings.Repeat("x", a.Workload.IntN(300)))
		req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000}
		if b.SetProducer(id, 0, int32(n)); id%2 == 1 {
			b.SetTransactional()
			req.TransactionalId = new("writer")
		}
		b.Append(a.client.Now().UnixMilli(), nil, []byte(value))
		batch, err := b.Build()
		r.fail(err)
		req.TopicData = []protocol.ProduceRequestTopicProduceData{{Name: workloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}}}
		resp, err := retry(a, a.leader(workloadTopic, 0), 9, req, func(r *protocol.ProduceResponse) int16 {
			if code := r.Responses[0].PartitionResponses[0].ErrorCode; code != kerr.OutOfOrderSequenceNumber.Code {
				return code
			}
			return kerr.NotLeaderOrFollower.Code // a deposed leader lacks the previous batch
		})
		r.fail(err)
		r.acked[resp.Responses[0].PartitionResponses[0].BaseOffset] = value
		if id%2 == 1 && a.Workload.Chance(0.15) {
			r.endTransaction(a, id)
		}
		a.sleep(4 * retryBackoff)
	}
	if id%2 == 1 {
		r.endTransaction(a, id)
	}
}

func (r *tierRun) endTransaction(a *actor, id int64) {
	_, err := retry(a, a.leader(workloadTopic, 0), 1, &protocol.WriteTxnMarkersRequest{Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{{
		ProducerId: id, TransactionResult: a.Workload.Chance(0.5),
		Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{{Name: workloadTopic, PartitionIndexes: []int32{0}}},
	}}}, func(r *protocol.WriteTxnMarkersResponse) int16 { return r.Markers[0].Topics[0].Partitions[0].ErrorCode })
	r.fail(err)
}

// fill writes n batches as a producer that has not written before.
func (r *tierRun) fill(id int64, n int) {
	r.do(func(a *actor) { r.write(a, id, func(written int) bool { return written < n }) })
}

func committedFetch(offset int64, maxBytes int) *protocol.FetchRequest {
	req := fetchRequest(workloadTopic, 0, offset)
	req.IsolationLevel, req.MaxBytes = 1, int32(maxBytes)
	return req
}

// browse reads at random offsets from random brokers while faults happen.
func (r *tierRun) browse(a *actor) {
	for ; !r.stopping; a.sleep(5 * retryBackoff) {
		offset := int64(a.Workload.IntN(len(r.acked) + 1))
		if resp, ok := call[*protocol.FetchResponse](a, r.broker(-1), 12, committedFetch(offset, 3000)); ok {
			r.fail(r.checkBatches(offset, splitBatches(resp.Responses[0].Partitions[0].Records)))
		}
	}
}

func (r *tierRun) checkBatches(offset int64, batches []record.Batch) error {
	for _, b := range batches {
		if want, ok := r.acked[offset]; b.BaseOffset() != offset || b.CheckCRC() != nil || ok && string(firstValue(b)) != want {
			return fmt.Errorf("a read of offset %d returns %.12q at offset %d, and %.12q was acknowledged", offset, firstValue(b), b.BaseOffset(), want)
		}
		offset++
	}
	return nil
}

func (r *tierRun) fetch(m *Member, offset int64) protocol.FetchResponsePartitionData {
	resp, err := r.request(m, committedFetch(offset, 1+r.Workload.IntN(3000)), 12)
	r.must(err)
	return resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
}

func (r *tierRun) listOffset(timestamp int64) protocol.ListOffsetsResponseListOffsetsPartitionResponse {
	resp, err := r.request(r.leading(), &protocol.ListOffsetsRequest{ReplicaId: -1, TimeoutMs: 2000, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{{
		Name: workloadTopic, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}}, 11)
	r.must(err)
	return resp.(*protocol.ListOffsetsResponse).Topics[0].Partitions[0]
}

// readReplica reads a whole replica with read_committed, and compares the aborted transactions of
// each response with the markers that follow.
func (r *tierRun) readReplica(m *Member, from int64) (all []record.Batch) {
	hidden := map[int64]bool{}
	for offset, deadline := from, r.Now()+time.Minute; offset < r.log(m).EndOffset(); offset = from + int64(len(all)) {
		p := r.fetch(m, offset)
		batches := splitBatches(p.Records)
		r.must(r.checkBatches(offset, batches))
		if all = append(all, batches...); len(batches) == 0 {
			r.expect(r.Now() < deadline, "%s cannot read offset %d: %v", m.name, offset, kerr.FromCode(p.ErrorCode))
			r.RunFor(retryBackoff)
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
			r.expect(hidden[b.BaseOffset()] == aborted[b.ProducerID()], "%s is wrong about whether offset %d is aborted", m.name, b.BaseOffset())
		}
	}
	return all
}

// check compares the replicas with each other and with what was acknowledged, and returns the size
// of the log.
func (r *tierRun) check() (size int) {
	r.RunFor(2 * time.Second)
	leader, from := r.log(r.leading()), r.start
	want := r.readReplica(r.leading(), from)
	for offset := range r.acked {
		r.expect(offset < leader.EndOffset(), "offset %d was acknowledged, and is lost", offset)
	}
	for _, m := range r.Brokers() {
		if log := r.log(m); log != nil && log != leader {
			r.expect(reflect.DeepEqual(r.readReplica(m, from), want), "%s has other records than the leader", m.name)
			r.expect(from > 0 || slices.Equal(log.Producers(), leader.Producers()), "%s knows the producers %v, and the leader %v", m.name, log.Producers(), leader.Producers())
		}
	}
	for _, b := range want {
		if size += len(b); r.Workload.Chance(0.05) && leader.StartOffset() == from {
			first := want[slices.IndexFunc(want, func(o record.Batch) bool { return o.MaxTimestamp() >= b.MaxTimestamp() })]
			got := r.listOffset(b.MaxTimestamp())
			r.expect(got.Offset == first.BaseOffset() && got.LeaderEpoch == first.LeaderEpoch(), "the time of offset %d leads to %+v", first.BaseOffset(), got)
		}
	}
	return size
}
