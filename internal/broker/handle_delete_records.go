package broker

import (
	"errors"

	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// DeleteRecords handles API key 21, versions 0–2 (KIP-107). It advances the log start offset,
// waits until all live replicas have advanced theirs, and returns the low watermark, which is the
// smallest log start offset among them. A requested offset of -1 means the high watermark.
//
// Errors by partition, in order: UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION (an internal
// topic), NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR, POLICY_VIOLATION (a protected or compact-only
// topic, or a mirror's), OFFSET_OUT_OF_RANGE (negative or above the high watermark),
// REQUEST_TIMED_OUT (a replica did not follow in time). The low watermark is -1 after an error.
func (b *Broker) DeleteRecords(
	ctx *rpc.Context, req *protocol.DeleteRecordsRequest, respond func(*protocol.DeleteRecordsResponse),
) {
	requested := mergedDeletions(req)
	reason := "DeleteRecords by " + ctx.Principal
	clusterSettings := b.Image().Configs.Get(image.ResourceBroker, "")
	policy := b.topicPolicy.Get(func(key string) string { return clusterSettings[key] })
	var deletions []replica.Deletion
	for i := range requested {
		t := &requested[i]
		protected := policy.CheckDeleteRecords(t.Name)
		for _, p := range t.Partitions {
			d := replica.Deletion{Offset: p.Offset, Reason: reason}
			d.Partition, d.Err = b.replicas.Partition(replica.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex})
			if topics.IsInternal(t.Name) && !errors.Is(d.Err, kerr.UnknownTopicOrPartition) {
				d.Err = kerr.InvalidTopicException
			}
			if d.Err == nil && protected != nil {
				d.Err = protected
				b.mistakes.deleteRecords.Note(ctx, protected, "topic", t.Name)
			}
			deletions = append(deletions, d)
		}
	}
	b.replicas.DeleteRecords(deletions, duration.Millis(req.TimeoutMs), func(deletions []replica.Deletion) {
		// deletions has one result for each requested partition, in the same order.
		resp := protocol.NewDeleteRecordsResponse()
		for i := range requested {
			t := &requested[i]
			r := protocol.DeleteRecordsResponseDeleteRecordsTopicResult{Name: t.Name}
			for _, p := range t.Partitions {
				r.Partitions = append(r.Partitions, protocol.DeleteRecordsResponseDeleteRecordsPartitionResult{
					PartitionIndex: p.PartitionIndex, LowWatermark: deletions[0].LowWatermark,
					ErrorCode: kerr.Code(deletions[0].Err),
				})
				deletions = deletions[1:]
			}
			resp.Topics = append(resp.Topics, r)
		}
		respond(resp)
	})
}
