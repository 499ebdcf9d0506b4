package metalog

import (
	"cmp"
	"errors"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// Cluster is what tiered storage needs of its broker. Callbacks run on any goroutine.
type Cluster interface {
	// Send sends a request over the inter-broker listener.
	Send(broker int32, req protocol.Request, version int16, done func(protocol.Response, error))
	CreateTopic(topic protocol.CreateTopicsRequestCreatableTopic, done func(error))
}

// Leader sends requests about one partition to its leader, and runs the callbacks on a queue.
type Leader struct {
	Cluster       Cluster
	Queue         env.Queue
	Partition     catalog.PartitionID
	Broker, Epoch int32
	ReplicaID     int32 // of the sender; -1 for a consumer
}

// Timestamps of ListOffsets that stand for a position.
const (
	Latest                = -1
	Earliest              = -2
	EarliestLocal         = -4
	EarliestPendingUpload = -6
)

var errMalformed = errors.New("the response does not match the request")

func (l Leader) send(req protocol.Request, version int16, done func(protocol.Response, error)) {
	l.Cluster.Send(l.Broker, req, version, func(resp protocol.Response, err error) {
		l.Queue.Post("response", func() { done(resp, err) })
	})
}

// ListOffset returns the offset of a position.
func (l Leader) ListOffset(position int64, done func(int64, error)) {
	req := &protocol.ListOffsetsRequest{ReplicaId: l.ReplicaID, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{{
		Name: l.Partition.Topic,
		Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{
			{PartitionIndex: l.Partition.Partition, CurrentLeaderEpoch: l.Epoch, Timestamp: position},
		},
	}}}
	l.send(req, 11, func(resp protocol.Response, err error) {
		r, ok := resp.(*protocol.ListOffsetsResponse)
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			done(-1, cmp.Or(err, errMalformed))
			return
		}
		done(r.Topics[0].Partitions[0].Offset, kerr.FromCode(r.Topics[0].Partitions[0].ErrorCode))
	})
}

// EpochEnd returns where an epoch ends in the leader's log, or -1 if that log lacks the epoch.
func (l Leader) EpochEnd(epoch int32, done func(int64, error)) {
	req := &protocol.OffsetForLeaderEpochRequest{ReplicaId: l.ReplicaID, Topics: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderTopic{{
		Topic: l.Partition.Topic,
		Partitions: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderPartition{
			{Partition: l.Partition.Partition, CurrentLeaderEpoch: l.Epoch, LeaderEpoch: epoch},
		},
	}}}
	l.send(req, 4, func(resp protocol.Response, err error) {
		r, ok := resp.(*protocol.OffsetForLeaderEpochResponse)
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			done(-1, cmp.Or(err, errMalformed))
			return
		}
		p := r.Topics[0].Partitions[0]
		if p.LeaderEpoch != epoch {
			p.EndOffset = -1
		}
		done(p.EndOffset, kerr.FromCode(p.ErrorCode))
	})
}

const (
	fetchBytes       = 1 << 20
	produceTimeoutMs = 10_000
)

func (l Leader) fetch(offset int64, done func([]byte, error)) {
	p := protocol.NewFetchRequestFetchPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = l.Partition.Partition, l.Epoch, offset, fetchBytes
	req := protocol.NewFetchRequest()
	req.Topics = []protocol.FetchRequestFetchTopic{{Topic: l.Partition.Topic, Partitions: []protocol.FetchRequestFetchPartition{p}}}
	l.send(req, 12, func(resp protocol.Response, err error) {
		r, ok := resp.(*protocol.FetchResponse)
		if !ok || len(r.Responses) != 1 || len(r.Responses[0].Partitions) != 1 {
			done(nil, cmp.Or(err, errMalformed))
			return
		}
		done(r.Responses[0].Partitions[0].Records, kerr.FromCode(r.Responses[0].Partitions[0].ErrorCode))
	})
}

func (l Leader) produce(batch []byte, done func(error)) {
	req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: produceTimeoutMs, TopicData: []protocol.ProduceRequestTopicProduceData{{
		Name:          l.Partition.Topic,
		PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: l.Partition.Partition, Records: batch}},
	}}}
	l.send(req, 9, func(resp protocol.Response, err error) {
		r, ok := resp.(*protocol.ProduceResponse)
		if !ok || len(r.Responses) != 1 || len(r.Responses[0].PartitionResponses) != 1 {
			done(cmp.Or(err, errMalformed))
			return
		}
		done(kerr.FromCode(r.Responses[0].PartitionResponses[0].ErrorCode))
	})
}
