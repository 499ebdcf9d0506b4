package broker

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// OffsetForLeaderEpoch handles API key 23, versions 2–4 (KIP-101; KIP-320 for consumers). v3 adds
// the replica id. It returns the largest leader epoch up to the requested one, and that epoch's end
// offset; both are -1 if there is none.
//
// Errors by partition, in order: UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER (no replica
// here), FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH, KAFKA_STORAGE_ERROR, NOT_LEADER_OR_FOLLOWER
// (not the leader).
func (b *Broker) OffsetForLeaderEpoch(
	_ *rpc.Context, req *protocol.OffsetForLeaderEpochRequest, respond func(*protocol.OffsetForLeaderEpochResponse),
) {
	resp := protocol.NewOffsetForLeaderEpochResponse()
	for i := range req.Topics {
		t := &req.Topics[i]
		r := protocol.OffsetForLeaderEpochResponseOffsetForLeaderTopicResult{Topic: t.Topic}
		for _, p := range t.Partitions {
			result := protocol.NewOffsetForLeaderEpochResponseEpochEndOffset()
			result.Partition = p.Partition
			partition, err := b.replicas.Partition(replica.TopicPartition{Topic: t.Topic, Partition: p.Partition})
			if err == nil {
				result.LeaderEpoch, result.EndOffset, err = partition.EndOfEpoch(p.CurrentLeaderEpoch, p.LeaderEpoch)
			}
			if err == nil && req.ReplicaId < 0 {
				result.LeaderEpoch, result.EndOffset = partition.MirroredEndOfEpoch(p.LeaderEpoch, result.LeaderEpoch, result.EndOffset)
			}
			result.ErrorCode = kerr.Code(err)
			r.Partitions = append(r.Partitions, result)
		}
		resp.Topics = append(resp.Topics, r)
	}
	respond(resp)
}
