package broker

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// DescribeProducers handles API key 61, version 0 (KIP-664). It returns the idempotent and
// transactional producers in a partition's log. Followers serve it too.
//
// Errors by partition, in order: INVALID_TOPIC_EXCEPTION, UNKNOWN_TOPIC_OR_PARTITION,
// NOT_LEADER_OR_FOLLOWER (no replica here), KAFKA_STORAGE_ERROR. Only the errors that concern the
// whole topic have a message.
func (b *Broker) DescribeProducers(
	_ *rpc.Context, req *protocol.DescribeProducersRequest, respond func(*protocol.DescribeProducersResponse),
) {
	resp := protocol.NewDescribeProducersResponse()
	img := b.Image()
	for i := range req.Topics {
		t := &req.Topics[i]
		var topicErr *kerr.Error
		switch {
		case !topics.IsLegalName(t.Name):
			topicErr = kerr.InvalidTopicException
		case img.Topics.ByName(t.Name) == nil:
			topicErr = kerr.UnknownTopicOrPartition
		}
		r := protocol.DescribeProducersResponseTopicResponse{Name: t.Name}
		for _, index := range t.PartitionIndexes {
			p := protocol.NewDescribeProducersResponsePartitionResponse()
			p.PartitionIndex = index
			if topicErr != nil {
				text := fmt.Sprintf("%s: topic %.249s", topicErr.Name, t.Name) // no legal name is longer
				p.ErrorCode, p.ErrorMessage = topicErr.Code, &text
			} else {
				b.describeProducers(&p, replica.TopicPartition{Topic: t.Name, Partition: index})
			}
			r.Partitions = append(r.Partitions, p)
		}
		resp.Topics = append(resp.Topics, r)
	}
	respond(resp)
}

func (b *Broker) describeProducers(r *protocol.DescribeProducersResponsePartitionResponse, tp replica.TopicPartition) {
	var producers []replica.Producer
	p, err := b.replicas.Partition(tp)
	if err == nil {
		producers, err = p.Producers()
	}
	r.ErrorCode = kerr.Code(err)
	for _, p := range producers {
		r.ActiveProducers = append(r.ActiveProducers, protocol.DescribeProducersResponseProducerState{
			ProducerId: p.ID, ProducerEpoch: int32(p.Epoch), LastSequence: p.LastSequence, LastTimestamp: p.LastTimestamp,
			CoordinatorEpoch: p.CoordinatorEpoch, CurrentTxnStartOffset: p.TxnStart,
		})
	}
}
