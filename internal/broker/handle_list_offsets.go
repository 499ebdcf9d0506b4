package broker

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// debuggingReplica is a special replica id. A request that carries it is served by followers too,
// not only by the leader.
const debuggingReplica = -2

// ListOffsets handles API key 2, versions 1–11. If no record matches, the offset and the
// timestamp are -1 and there is no error.
//
// Versions: v2 adds the isolation level, v4 leader epochs, v5 OFFSET_NOT_AVAILABLE, and v10 a
// timeout for tiered logs. See timestampSupported for the special timestamps.
//
// Errors by partition, in order: INVALID_REQUEST (listed twice), UNSUPPORTED_VERSION (a special
// timestamp that the version lacks), UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER (no replica
// here), FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH, KAFKA_STORAGE_ERROR, NOT_LEADER_OR_FOLLOWER
// (not the leader), and OFFSET_NOT_AVAILABLE while a new leader's high watermark may still lag
// (LEADER_NOT_AVAILABLE before v5).
func (b *Broker) ListOffsets(ctx *rpc.Context, req *protocol.ListOffsetsRequest, respond func(*protocol.ListOffsetsResponse)) {
	b.newLeaders.whenReady(len(req.Topics), func(i int) *string { return &req.Topics[i].Name }, func() { b.listOffsets(ctx, req, respond) })
}

func (b *Broker) listOffsets(ctx *rpc.Context, req *protocol.ListOffsetsRequest, respond func(*protocol.ListOffsetsResponse)) {
	resp := protocol.NewListOffsetsResponse()
	resp.Topics = make([]protocol.ListOffsetsResponseListOffsetsTopicResponse, len(req.Topics))
	isRepeated := repeatedPartitions(req)
	// The lookups in remote storage may complete at any time. Their callbacks block on lookups.mu
	// until respondWhenDone releases it.
	lookups := &offsetLookups{version: ctx.APIVersion, respond: func() { respond(resp) }}
	lookups.mu.Lock()
	for i := range req.Topics {
		t, r := &req.Topics[i], &resp.Topics[i]
		r.Name = t.Name
		r.Partitions = make([]protocol.ListOffsetsResponseListOffsetsPartitionResponse, 0, len(t.Partitions))
		for j := range t.Partitions {
			tp := replica.TopicPartition{Topic: t.Name, Partition: t.Partitions[j].PartitionIndex}
			repeated, ok := isRepeated[tp]
			if !ok {
				continue // a repeated partition that already has its result; see the delete below
			}
			r.Partitions = append(r.Partitions, protocol.NewListOffsetsResponseListOffsetsPartitionResponse())
			result := &r.Partitions[len(r.Partitions)-1]
			result.PartitionIndex = tp.Partition
			if repeated {
				result.ErrorCode = kerr.InvalidRequest.Code
				delete(isRepeated, tp)
				continue
			}
			found, err := b.findOffset(ctx.APIVersion, req, tp, &t.Partitions[j], lookups.callback(result))
			lookups.setResult(result, found, err)
		}
	}
	lookups.respondWhenDone(b, req.TimeoutMs)
}

// repeatedPartitions maps each partition of a request to whether it is listed more than once.
func repeatedPartitions(req *protocol.ListOffsetsRequest) map[replica.TopicPartition]bool {
	seen := map[replica.TopicPartition]bool{}
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			tp := replica.TopicPartition{Topic: req.Topics[i].Name, Partition: req.Topics[i].Partitions[j].PartitionIndex}
			_, repeated := seen[tp]
			seen[tp] = repeated
		}
	}
	return seen
}

func (b *Broker) findOffset(
	version int16, req *protocol.ListOffsetsRequest, tp replica.TopicPartition,
	p *protocol.ListOffsetsRequestListOffsetsPartition, onRemote func(replica.TimestampOffset, error),
) (replica.TimestampOffset, error) {
	if !timestampSupported(p.Timestamp, version) {
		return replica.TimestampOffset{}, kerr.UnsupportedVersion
	}
	partition, err := b.replicas.Partition(tp)
	if err != nil {
		return replica.TimestampOffset{}, err
	}
	return partition.FindOffset(replica.OffsetQuery{
		Timestamp: p.Timestamp, CurrentLeaderEpoch: p.CurrentLeaderEpoch, ReadCommitted: req.IsolationLevel == 1,
		Client: req.ReplicaId == -1, AnyReplica: req.ReplicaId == debuggingReplica, OnRemoteResult: onRemote,
	})
}

// timestampSupported reports whether a request of this version may ask for the timestamp. Negative
// timestamps stand for special positions in the log, which were added in different versions.
func timestampSupported(timestamp int64, version int16) bool {
	switch timestamp {
	case replica.LatestTimestamp, replica.EarliestTimestamp:
		return true
	case replica.MaxTimestamp:
		return version >= 7 // KIP-734
	case replica.EarliestLocalTimestamp:
		return version >= 8 // KIP-405
	case replica.LatestTieredTimestamp:
		return version >= 9 // KIP-1005
	case replica.EarliestPendingUploadTimestamp:
		return version >= 11 // KIP-1023
	}
	return timestamp >= 0
}
