package sim_test

import (
	"bytes"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// composedWriter writes one record at a time. With acks=all it is idempotent. On a compacted topic it
// also overwrites one key, which leaves gaps, and deletes keys.
type composedWriter struct {
	*Actor
	run        *composedRun
	ledger     *partitionLedger
	acks       int16
	producerID int64 // plus one, so that 0 means none
	sequence   int32
}

const overwrittenKey = "overwritten"

func (w *composedWriter) write() {
	for plan := &w.run.plan; !w.Stopping; w.pause() {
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
	for !w.Stopping && w.Now() < until {
		w.Client.AfterFunc(min(until-w.Now(), time.Second), func() { w.Resume() })
		w.Wait()
	}
}

// writeNew writes a record with a key of its own.
func (w *composedWriter) writeNew(valueBytes int) {
	w.send(w.ledger.add(fmt.Sprint("k", len(w.ledger.records)), w.acks, false), valueBytes)
}

// send retries a record until it is acknowledged, or until the round ends.
func (w *composedWriter) send(rec *sentRecord, valueBytes int) {
	var req *protocol.ProduceRequest
	for ; !w.Stopping; w.Sleep(4 * RetryBackoff) {
		if w.acks < 0 && w.producerID == 0 && !w.initProducer() {
			continue
		}
		if req == nil {
			req = w.request(rec, valueBytes)
		}
		if resp, ok := Call[*protocol.ProduceResponse](w.Actor, w.Leader(w.ledger.topic, w.ledger.index)(), 9, req); ok {
			switch p := resp.Responses[0].PartitionResponses[0]; {
			case p.ErrorCode == kerr.None:
				rec.isAcked, rec.offset = true, p.BaseOffset
				w.sequence++
				return
			case p.ErrorCode == kerr.OutOfOrderSequenceNumber.Code || p.ErrorCode == kerr.UnknownProducerId.Code:
				w.producerID = 0 // the checks decide whether the loss of its predecessor is excused
				clear(w.Routes)
				return
			case p.ErrorCode == kerr.NotEnoughReplicas.Code && w.run.isMovingOnlyReplica(w.ledger):
				w.Fail(fmt.Errorf("invariant 18: %s refuses writes although nothing is broken: %v", w.ledger, w.run.state(w.ledger)))
			case !kerr.Retriable(kerr.FromCode(p.ErrorCode)):
				w.Fail(fmt.Errorf("%s: produce: %w", w.Name, kerr.FromCode(p.ErrorCode)))
			}
			w.Count("refused write")
		}
		clear(w.Routes)
	}
}

// isMovingOnlyReplica reports whether a healthy partition with one replica is getting another.
func (r *composedRun) isMovingOnlyReplica(l *partitionLedger) bool {
	p := r.state(l)
	return !r.mayLookSick && l.reassignments == 1 && len(p.Replicas) == 2 && len(p.AddingReplicas) == 1
}

func (w *composedWriter) initProducer() bool {
	resp, ok := Call[*protocol.InitProducerIdResponse](w.Actor, w.Broker(-1), 5, InitProducerID())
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
	b.Append(w.Client.Now().UnixMilli(), []byte(rec.key), value)
	batch, err := b.Build()
	w.Fail(err)
	return &protocol.ProduceRequest{Acks: w.acks, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: w.ledger.topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: w.ledger.index, Records: batch}}},
	}}
}

// burst writes records with acks=1 as fast as the leader takes them.
func (r *composedRun) burst(l *partitionLedger, records, valueBytes int) {
	r.Spawn(fmt.Sprint("burst", len(r.Stops)), func(a *Actor) {
		w := &composedWriter{Actor: a, run: r, ledger: l, acks: 1}
		for range records {
			w.writeNew(valueBytes)
		}
	})
}

// commitOffsets commits a rising offset for the group.
func (r *composedRun) commitOffsets(a *Actor) {
	for ; !a.Stopping; a.Sleep(time.Second) {
		offset, req := int64(a.Now()/time.Millisecond), protocol.NewOffsetCommitRequest()
		req.GroupId = r.plan.group()
		req.Topics = []protocol.OffsetCommitRequestTopic{{
			Name: r.plan.topic(), Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: offset}},
		}}
		resp, ok := Call[*protocol.OffsetCommitResponse](a, a.Leader(group.OffsetsTopic, 0)(), 8, req)
		if ok && resp.Topics[0].Partitions[0].ErrorCode == kerr.None {
			r.committedOffset = offset
			continue
		}
		clear(a.Routes)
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
	r.Spawn(fmt.Sprint("deleter", len(r.Stops)), func(a *Actor) {
		resp, ok := Call[*protocol.DeleteRecordsResponse](a, leader, 2, req)
		if ok && resp.Topics[0].Partitions[0].ErrorCode == kerr.None && l.lostDisks == lostDisks && offset > l.deletedTo {
			r.Count("acknowledged deletion")
			l.deletedTo, l.deletedInEpoch = offset, r.state(l).LeaderEpoch
		}
	})
}

// administer sends a request once, and ignores the response.
func (r *composedRun) administer(to *Member, version int16, req protocol.Request) {
	r.Client.Do("administer", func() { r.Send("admin", to, req, version, func(protocol.Response, error) {}) })
}

func (r *composedRun) reassign(l *partitionLedger, replicas []int32) {
	req := protocol.NewAlterPartitionReassignmentsRequest()
	req.Topics = []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
		Name: l.topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{PartitionIndex: l.index, Replicas: replicas}},
	}}
	r.administer(r.Broker(-1), 1, req)
}
