package broker

import (
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

type txnMarker = protocol.WriteTxnMarkersRequestWritableTxnMarker

// WriteTxnMarkers handles API key 27, versions 1–2. v2 adds the transaction version (KIP-1228).
// Transaction coordinators send it, as do administrators who abort a hanging transaction. It
// appends a marker to each partition and waits for the ISR. An abort marker then also waits for this
// broker's fsync. Markers for __consumer_offsets go through the group coordinator.
//
// Errors by partition: UNKNOWN_TOPIC_OR_PARTITION (no replica here), NOT_LEADER_OR_FOLLOWER,
// NOT_ENOUGH_REPLICAS, INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED, REQUEST_TIMED_OUT,
// KAFKA_STORAGE_ERROR.
func (b *Broker) WriteTxnMarkers(
	ctx *rpc.Context, req *protocol.WriteTxnMarkersRequest, respond func(*protocol.WriteTxnMarkersResponse),
) {
	type (
		markerResult    = protocol.WriteTxnMarkersResponseWritableTxnMarkerResult
		topicResult     = protocol.WriteTxnMarkersResponseWritableTxnMarkerTopicResult
		partitionResult = protocol.WriteTxnMarkersResponseWritableTxnMarkerPartitionResult
	)
	// A Gather collects n results and then calls its function. The three levels below complete from
	// the inside out: the partitions of a topic, the topics of a marker, all markers.
	markers := coordinator.NewGather(len(req.Markers), func(r []markerResult) {
		respond(&protocol.WriteTxnMarkersResponse{Markers: r})
	})
	for i, m := range req.Markers {
		topics := coordinator.NewGather(len(m.Topics), func(r []topicResult) {
			markers.Set(i, markerResult{ProducerId: m.ProducerId, Topics: r})
		})
		for j, t := range m.Topics {
			partitions := coordinator.NewGather(len(t.PartitionIndexes), func(r []partitionResult) {
				topics.Set(j, topicResult{Name: t.Name, Partitions: r})
			})
			for k, index := range t.PartitionIndexes {
				if ctx.IsAbandoned() { // an earlier append has hung, and this marker could now end a later transaction
					partitions.Set(k, partitionResult{PartitionIndex: index, ErrorCode: kerr.RequestTimedOut.Code})
					continue
				}
				b.writeMarker(&m, replica.TopicPartition{Topic: t.Name, Partition: index}, func(err error) {
					partitions.Set(k, partitionResult{PartitionIndex: index, ErrorCode: kerr.Code(err)})
				})
			}
		}
	}
}

func (b *Broker) writeMarker(m *txnMarker, tp replica.TopicPartition, done func(error)) {
	partition, err := b.replicas.Partition(tp)
	if err != nil {
		done(kerr.UnknownTopicOrPartition)
		return
	}
	if m.ProducerId < 0 || m.ProducerEpoch < 0 {
		done(kerr.UnknownServerError) // as in Kafka, which fails to build such a batch
		return
	}
	if m.TransactionResult {
		b.appendMarker(m, partition, done)
		return
	}
	b.appendMarker(m, partition, func(err error) {
		if err != nil {
			done(err)
			return
		}
		partition.FlushAbort(b.requestTimeout, done)
	})
}

// appendMarker calls done when the marker is committed.
func (b *Broker) appendMarker(m *txnMarker, partition *replica.Partition, done func(error)) {
	tp := replica.TopicPartition{Topic: partition.Topic, Partition: partition.Index}
	end := record.EndTxn{Commit: m.TransactionResult, CoordinatorEpoch: m.CoordinatorEpoch}
	options := replica.AppendOptions{Origin: replica.FromCoordinator, TransactionVersion: int16(m.TransactionVersion)}
	if tp.Topic == group.OffsetsTopic {
		w := b.coordinators.OffsetsWriter(tp.Partition, txn.Producer{ID: m.ProducerId, Epoch: m.ProducerEpoch}, options)
		b.groups.CompleteTransaction(tp.Partition, w, end, func(err error) {
			if coordinator.Unavailable(err) {
				err = kerr.NotLeaderOrFollower // transaction coordinators retry this error
			}
			done(err)
		})
		return
	}
	builder := record.NewBuilder(0, record.None)
	builder.AppendEndTxn(b.env.Now().UnixMilli(), m.ProducerId, m.ProducerEpoch, end)
	batch, err := builder.Build()
	a := b.replicas.NewAppend()
	a.Acks, a.Timeout, a.Options = replica.AcksAll, b.requestTimeout, options
	a.Entries = append(a.Entries, replica.AppendEntry{Partition: partition, Records: batch, Err: err})
	b.replicas.Append(a, func(a *replica.Append) {
		err := a.Entries[0].Err
		a.Release()
		done(err)
	})
}
