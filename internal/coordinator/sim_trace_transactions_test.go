package coordinator_test

import (
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// This file has the commands of a trace that concern producers and logs.

func (w *trace) initProducer(c *traceClient, args []string) {
	if id, ok := option(args, "id"); ok {
		c.transactionalID = &id
	}
	req := protocol.NewInitProducerIdRequest()
	req.TransactionalId, req.TransactionTimeoutMs = c.transactionalID, 60_000
	send(w, c.name, 5, req, func(resp *protocol.InitProducerIdResponse) {
		if resp.ErrorCode == kerr.CoordinatorLoadInProgress.Code { // the broker has no block of ids yet
			w.initProducer(c, args)
		} else if !w.refused(c.name, "InitProducerId", resp.ErrorCode) {
			w.takeEpoch(c, "InitProducerId", resp.ProducerId, resp.ProducerEpoch)
		}
	})
}

func (w *trace) takeEpoch(c *traceClient, api string, id int64, epoch int16) {
	c.producerID, c.producerEpoch = id, epoch
	c.sequences = map[int32]int32{}
	w.printf("%s <- %s producer=%d epoch=%d", c.name, api, id, epoch)
}

// write sends one record with the client's next sequence number, or with the one of seq=.
func (w *trace) write(c *traceClient, partition int32, value string, args []string) {
	sequence := c.sequences[partition]
	if text, ok := option(args, "seq"); ok {
		sequence = w.number(text)
	}
	b := record.NewBuilder(0, record.None)
	b.SetProducer(c.producerID, c.producerEpoch, sequence)
	if c.transactionalID != nil {
		b.SetTransactional()
	}
	b.Append(w.Client.Now().UnixMilli(), nil, []byte(value))
	batch, err := b.Build()
	w.must(err)
	req := &protocol.ProduceRequest{TransactionalId: c.transactionalID, Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: traceTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}}},
	}}
	send(w, c.name, 12, req, func(resp *protocol.ProduceResponse) {
		if p := resp.Responses[0].PartitionResponses[0]; !w.refused(c.name, "Produce", p.ErrorCode) {
			c.sequences[partition] = max(c.sequences[partition], sequence+1)
			w.printf("%s <- Produce %s-%d offset=%d", c.name, traceTopic, partition, p.BaseOffset)
		}
	})
}

func (w *trace) sendOffset(c *traceClient, partition, offset int32) {
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.GroupId = *c.transactionalID, traceGroup
	req.ProducerId, req.ProducerEpoch = c.producerID, c.producerEpoch
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{
		{Name: traceTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{PartitionIndex: partition, CommittedOffset: int64(offset)}}},
	}
	send(w, c.name, 5, req, func(resp *protocol.TxnOffsetCommitResponse) {
		w.printf("%s <- TxnOffsetCommit %s", c.name, kerr.Name(resp.Topics[0].Partitions[0].ErrorCode))
	})
}

func (w *trace) end(c *traceClient, commit bool) {
	req := &protocol.EndTxnRequest{TransactionalId: *c.transactionalID, ProducerId: c.producerID, ProducerEpoch: c.producerEpoch, Committed: commit}
	send(w, c.name, 5, req, func(resp *protocol.EndTxnResponse) {
		if !w.refused(c.name, "EndTxn", resp.ErrorCode) {
			w.takeEpoch(c, "EndTxn", resp.ProducerId, resp.ProducerEpoch)
		}
	})
}

// fetch returns a partition from offset 0, and calls visit for each of its records.
func (w *trace) fetch(topic string, partition int32, isolation int8, visit func(record.Batch, *record.Record)) protocol.FetchResponsePartitionData {
	req := FetchRequest(topic, partition, 0)
	req.IsolationLevel, req.MaxWaitMs = isolation, 0
	req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = 1<<20, 1<<20
	resp, err := w.Request(w.Broker(1), req, 12)
	w.must(err)
	p := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
	w.must(kerr.FromCode(p.ErrorCode))
	for _, batch := range SplitBatches(p.Records) {
		var r record.Record
		for it := batch.Iter(nil); it.Next(&r); {
			visit(batch, &r)
		}
	}
	return p
}

// read prints the response that a read_committed consumer gets.
func (w *trace) read(partition int32) {
	const readCommitted = 1
	var records, aborted []string
	p := w.fetch(traceTopic, partition, readCommitted, func(b record.Batch, r *record.Record) { records = append(records, valueOf(b, r)) })
	for _, t := range p.AbortedTransactions {
		aborted = append(aborted, fmt.Sprintf("producer %d from offset %d", t.ProducerId, t.FirstOffset))
	}
	w.printf("%s-%d: records=%v lastStableOffset=%d highWatermark=%d aborted=[%s]",
		traceTopic, partition, records, p.LastStableOffset, p.HighWatermark, strings.Join(aborted, ", "))
}

func valueOf(b record.Batch, r *record.Record) string {
	if !b.IsControl() {
		return string(r.Value)
	}
	if marker, _, _ := r.EndTxn(); marker.Commit {
		return "COMMIT"
	}
	return "ABORT"
}

// printLog prints a partition of the topic, or the log of the transaction coordinator.
func (w *trace) printLog(name string) {
	if name == "transactions" {
		w.fetch("__transaction_state", 0, 0, w.printTransactionState)
		return
	}
	w.fetch(traceTopic, w.number(name), 0, func(b record.Batch, r *record.Record) {
		sequence := ""
		if !b.IsControl() {
			sequence = fmt.Sprint(" sequence=", b.BaseSequence())
		}
		w.printf("%d: %s producer=%d epoch=%d%s", r.Offset, valueOf(b, r), b.ProducerID(), b.ProducerEpoch(), sequence)
	})
}

func (w *trace) printTransactionState(_ record.Batch, r *record.Record) {
	states := []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}
	version, fields, err := coordinator.SplitKey(r.Value) // a value begins with its version, as a key does with its type
	w.must(err)
	v := protocol.NewTransactionLogValue()
	w.must(v.Decode(fields, version))
	var partitions []string
	for _, t := range v.TransactionPartitions {
		for _, p := range t.PartitionIds {
			partitions = append(partitions, fmt.Sprint(t.Topic, "-", p))
		}
	}
	w.printf("%d: %s producer=%d epoch=%d partitions=%v", r.Offset, states[v.TransactionStatus], v.ProducerId, v.ProducerEpoch, partitions)
}
