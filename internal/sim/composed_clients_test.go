package sim

import (
	"bytes"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// composedWriter writes one record at a time. With acks=all it is idempotent. On a compacted topic it
// also overwrites one key, which leaves gaps, and deletes keys.
type composedWriter struct {
	*actor
	run        *composedRun
	ledger     *partitionLedger
	acks       int16
	producerID int64 // plus one, so that 0 means none
	sequence   int32
}

const overwrittenKey = "overwritten"

func (w *composedWriter) write() {
	for plan := &w.run.plan; !w.stopping; w.pause() {
		switch victim := w.ledger.drawLive(w.Workload); {
		case plan.compacted && w.Workload.Chance(0.3):
			w.send(&sentRecord{key: overwrittenKey}, 100)
		case plan.compacted && victim != nil && w.acks < 0 && w.Workload.Chance(0.1):
			victim.isSuperseded = true
			w.send(w.ledger.add(victim.key, w.acks, true), 0)
		default:
			w.writeNew(pick(w.Workload, 20, 200, min(plan.segmentBytes/3, 1000)))
		}
	}
}

// pause waits for up to the plan's time, but not beyond the round.
func (w *composedWriter) pause() {
	until := w.Now() + w.Workload.Between(0, w.run.plan.pause)
	for !w.stopping && w.Now() < until {
		w.client.AfterFunc(min(until-w.Now(), time.Second), func() { w.resume() })
		w.wait()
	}
}

// writeNew writes a record with a key of its own.
func (w *composedWriter) writeNew(valueBytes int) {
	w.send(w.ledger.add(fmt.Sprint("k", len(w.ledger.records)), w.acks, false), valueBytes)
}

// send retries a record until it is acknowledged, or until the round ends.
func (w *composedWriter) send(rec *sentRecord, valueBytes int) {
	var req *protocol.ProduceRequest
	for ; !w.stopping; w.sleep(4 * retryBackoff) {
		if w.acks < 0 && w.producerID == 0 && !w.initProducer() {
			continue
		}
		if req == nil {
			req = w.request(rec, valueBytes)
		}
		if resp, ok := call[*protocol.ProduceResponse](w.actor, w.leader(workloadTopic, w.ledger.index)(), 9, req); ok {
			switch p := resp.Responses[0].PartitionResponses[0]; {
			case p.ErrorCode == kerr.None:
				rec.isAcked, rec.offset = true, p.BaseOffset
				w.sequence++
				return
			case p.ErrorCode == kerr.OutOfOrderSequenceNumber.Code || p.ErrorCode == kerr.UnknownProducerId.Code:
				w.producerID = 0 // the checks decide whether the loss of its predecessor is excused
				clear(w.routes)
				return
			case p.ErrorCode == kerr.NotEnoughReplicas.Code && w.run.isMovingOnlyReplica(w.ledger):
				w.fail(fmt.Errorf("invariant 18: %s refuses writes although nothing is broken: %v", w.ledger, w.run.state(w.ledger)))
			case !kerr.Retriable(kerr.FromCode(p.ErrorCode)):
				w.fail(fmt.Errorf("%s: produce: %w", w.name, kerr.FromCode(p.ErrorCode)))
			}
			w.Count("refused write")
		}
		clear(w.routes)
	}
}

// isMovingOnlyReplica reports whether a healthy partition with one replica is getting another.
func (r *composedRun) isMovingOnlyReplica(l *partitionLedger) bool {
	p := r.state(l)
	return !r.mayLookSick && l.reassignments == 1 && len(p.Replicas) == 2 && len(p.AddingReplicas) == 1
}

func (w *composedWriter) initProducer() bool {
	resp, ok := call[*protocol.InitProducerIdResponse](w.actor, w.broker(-1), 5, initProducerID())
	if ok && resp.ErrorCode == kerr.None {
		w.producerID, w.sequence = resp.ProducerId+1, 0
	}
	return w.producerID > 0
}

func (w *composedWriter) request(rec *sentRecord, valueBytes int) *protocol.ProduceRequest {
	b := record.NewBuilder(0, record.None)
	if w.acks < 0 {
		b.SetProducer(w.producerID-1, 0, w.sequence)
	}
	var value []byte
	if !rec.isTombstone {
		value = bytes.Repeat([]byte{'v'}, valueBytes)
	}
	b.Append(w.client.Now().UnixMilli(), []byte(rec.key), value)
	batch, err := b.Build()
	w.fail(err)
	return &protocol.ProduceRequest{Acks: w.acks, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: workloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: w.ledger.index, Records: batch}}},
	}}
}

// burst writes records with acks=1 as fast as the leader takes them.
func (r *composedRun) burst(l *partitionLedger, records, valueBytes int) {
	r.spawn(fmt.Sprint("burst", len(r.stops)), func(a *actor) {
		w := &composedWriter{actor: a, run: r, ledger: l, acks: 1}
		for range records {
			w.writeNew(valueBytes)
		}
	})
}

// commitOffsets commits a rising offset for the group.
func (r *composedRun) commitOffsets(a *actor) {
	for ; !a.stopping; a.sleep(time.Second) {
		offset, req := int64(a.Now()/time.Millisecond), protocol.NewOffsetCommitRequest()
		req.GroupId = composedGroup
		req.Topics = []protocol.OffsetCommitRequestTopic{{
			Name: workloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: offset}},
		}}
		resp, ok := call[*protocol.OffsetCommitResponse](a, a.leader(group.OffsetsTopic, 0)(), 8, req)
		if ok && resp.Topics[0].Partitions[0].ErrorCode == kerr.None {
			r.committedOffset = offset
			continue
		}
		clear(a.routes)
		if !ok { // the request may still arrive, after the next one
			r.offsets.mayHaveLost = true
		}
	}
}

// deleteRecords deletes the records below an offset, and notes the acknowledgement.
func (r *composedRun) deleteRecords(l *partitionLedger, leader *Member, offset int64) {
	l.mayBeDeletedTo = max(l.mayBeDeletedTo, offset)
	req := &protocol.DeleteRecordsRequest{TimeoutMs: 3000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{{
		Name: l.topic, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{PartitionIndex: l.index, Offset: offset}},
	}}}
	lostDisks := l.lostDisks
	r.spawn(fmt.Sprint("deleter", len(r.stops)), func(a *actor) {
		resp, ok := call[*protocol.DeleteRecordsResponse](a, leader, 2, req)
		if ok && resp.Topics[0].Partitions[0].ErrorCode == kerr.None && l.lostDisks == lostDisks && offset > l.deletedTo {
			r.Count("acknowledged deletion")
			l.deletedTo, l.deletedInEpoch = offset, r.state(l).LeaderEpoch
		}
	})
}

// administer sends a request once, and ignores the response.
func (r *composedRun) administer(to *Member, version int16, req protocol.Request) {
	r.client.Do("administer", func() { r.send("admin", to, req, version, func(protocol.Response, error) {}) })
}

func (r *composedRun) reassign(l *partitionLedger, replicas []int32) {
	req := protocol.NewAlterPartitionReassignmentsRequest()
	req.Topics = []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
		Name: l.topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{PartitionIndex: l.index, Replicas: replicas}},
	}}
	r.administer(r.broker(-1), 1, req)
}
