package broker

import (
	"slices"

	"github.com/ottla-io/ottla/internal/broker/routing"
	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// newestMetadataVersion makes a topicView describe partitions as the newest Metadata API does.
const newestMetadataVersion = 13

// DescribeTopicPartitions handles API key 75, version 0 (KIP-966). It returns one page of
// partitions with their ELR, sorted by topic name and starting at the cursor.
//
// Errors by topic: UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION. All topics fail with
// INVALID_REQUEST if the cursor has a negative partition or a topic that was not requested.
func (b *Broker) DescribeTopicPartitions(
	ctx *rpc.Context, req *protocol.DescribeTopicPartitionsRequest, respond func(*protocol.DescribeTopicPartitionsResponse),
) {
	resp := protocol.NewDescribeTopicPartitionsResponse()
	fromTopic, fromPartition := "", int32(0)
	if c := req.Cursor; c != nil {
		fromTopic, fromPartition = c.TopicName, c.PartitionIndex
		isCursorTopic := func(t protocol.DescribeTopicPartitionsRequestTopicRequest) bool { return t.Name == c.TopicName }
		cursorNotRequested := len(req.Topics) > 0 && !slices.ContainsFunc(req.Topics, isCursorTopic)
		if cursorNotRequested || c.PartitionIndex < 0 {
			for _, t := range req.Topics {
				resp.Topics = append(resp.Topics, failedTopic(t.Name, kerr.InvalidRequest))
			}
			respond(resp)
			return
		}
	}
	img := b.Image()
	limit := max(1, min(b.cfg.Int("max.request.partition.size.limit"), int(req.ResponsePartitionLimit)))
	view := topicView{img: img, listener: ctx.Listener, version: newestMetadataVersion}
	page := &partitionPage{view: view, remaining: limit, resp: resp}
	if len(req.Topics) == 0 {
		for t := range img.Topics.From(fromTopic) {
			if ctx.May(acl.Describe, acl.ResourceTopic, t.Name) &&
				!page.add(t.Name, t, firstPartition(t.Name, fromTopic, fromPartition)) {
				break
			}
		}
	} else {
		names := make([]string, 0, len(req.Topics))
		for _, t := range req.Topics {
			if t.Name >= fromTopic {
				names = append(names, t.Name)
			}
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if !ctx.Authorize(acl.Describe, acl.ResourceTopic, name) {
				resp.Topics = append(resp.Topics, failedTopic(name, kerr.TopicAuthorizationFailed))
			} else if !page.add(name, img.Topics.ByName(name), firstPartition(name, fromTopic, fromPartition)) {
				break
			}
		}
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.ErrorCode != kerr.TopicAuthorizationFailed.Code {
			t.TopicAuthorizedOperations = ctx.AuthorizedOperations(acl.ResourceTopic, *t.Name)
		}
	}
	b.newLeaders.whenReady(len(resp.Topics), func(i int) *string { return resp.Topics[i].Name }, func() { respond(resp) })
}

// firstPartition returns the partition at which the page starts for a topic: the cursor's partition
// for the cursor's topic, and 0 for every other topic.
func firstPartition(name, fromTopic string, fromPartition int32) int32 {
	if name == fromTopic {
		return fromPartition
	}
	return 0
}

func failedTopic(name string, e *kerr.Error) protocol.DescribeTopicPartitionsResponseTopic {
	r := protocol.NewDescribeTopicPartitionsResponseTopic()
	r.Name, r.ErrorCode = &name, e.Code
	return r
}

// partitionPage fills a response up to its partition limit.
type partitionPage struct {
	view      topicView
	remaining int // the number of partitions that still fit
	resp      *protocol.DescribeTopicPartitionsResponse
}

// add adds a topic's partitions, starting at from. t is nil if the topic does not exist. When the
// page is full, add sets the next cursor and returns false.
func (p *partitionPage) add(name string, t *image.Topic, from int32) bool {
	if p.remaining == 0 {
		p.resp.NextCursor = &protocol.DescribeTopicPartitionsResponseCursor{TopicName: name}
		return false
	}
	if t == nil {
		missing := failedTopic(name, kerr.UnknownTopicOrPartition)
		if !topics.IsLegalName(name) {
			missing.ErrorCode = kerr.InvalidTopicException.Code
		}
		missing.IsInternal = topics.IsInternal(name)
		p.resp.Topics = append(p.resp.Topics, missing)
		return true
	}
	r := protocol.NewDescribeTopicPartitionsResponseTopic()
	r.Name, r.TopicId, r.IsInternal = &t.Name, t.ID, topics.IsInternal(t.Name)
	end := min(int64(from)+int64(p.remaining), int64(len(t.Partitions)))
	for id := from; int64(id) < end; id++ {
		part := t.Partitions[id]
		result := protocol.NewDescribeTopicPartitionsResponsePartition()
		result.PartitionIndex, result.LeaderEpoch, result.LeaderId = id, part.LeaderEpoch, image.NoLeader
		if _, ok := routing.NodeOf(p.view.img.Cluster.Broker(part.Leader), p.view.listener); ok {
			result.LeaderId = part.Leader
		}
		result.ReplicaNodes, result.IsrNodes, result.OfflineReplicas = part.Replicas, part.ISR, p.view.offlineReplicas(part)
		result.EligibleLeaderReplicas, result.LastKnownElr = notNull(part.ELR), notNull(part.LastKnownELR)
		r.Partitions = append(r.Partitions, result)
	}
	p.resp.Topics = append(p.resp.Topics, r)
	p.remaining -= len(r.Partitions)
	if end < int64(len(t.Partitions)) {
		p.resp.NextCursor = &protocol.DescribeTopicPartitionsResponseCursor{TopicName: name, PartitionIndex: int32(end)}
		return false
	}
	return true
}

// notNull makes a nil list encode as empty instead of null.
func notNull(list []int32) []int32 {
	if list == nil {
		return []int32{}
	}
	return list
}
