package server

import (
	"bytes"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// This file keeps the cost of a request linear in its size, plus the state that it names.

// maxMentions is how often one response describes the same group, transaction, partition or resource.
// Kafka answers every mention, so a client that lists a name twice by accident sees no difference.
const maxMentions = 2

// dropRepeats removes the mentions beyond maxMentions from the requests in which a few bytes ask for
// state of any size. The handlers of Metadata, Fetch and ListOffsets merge repeats as Kafka's do.
func dropRepeats(x exchange) {
	switch req := x.request().(type) {
	case *protocol.DescribeGroupsRequest:
		req.Groups = mentions[string]{}.keep(req.Groups)
	case *protocol.ConsumerGroupDescribeRequest:
		req.GroupIds = mentions[string]{}.keep(req.GroupIds)
	case *protocol.ShareGroupDescribeRequest:
		req.GroupIds = mentions[string]{}.keep(req.GroupIds)
	case *protocol.StreamsGroupDescribeRequest:
		req.GroupIds = mentions[string]{}.keep(req.GroupIds)
	case *protocol.DescribeTransactionsRequest:
		req.TransactionalIds = mentions[string]{}.keep(req.TransactionalIds)
	case *protocol.OffsetFetchRequest:
		dropRepeatedOffsets(req)
	case *protocol.DescribeShareGroupOffsetsRequest:
		dropRepeatedShareOffsets(req)
	case *protocol.DescribeConfigsRequest:
		dropRepeatedResources(req)
	case *protocol.DescribeProducersRequest:
		partitions := partitionMentions{}
		for i, t := range req.Topics {
			req.Topics[i].PartitionIndexes = partitions.of(topicKey{name: t.Name}).keep(t.PartitionIndexes)
		}
	case *protocol.ReadShareGroupStateRequest:
		partitions := partitionMentions{}
		for i, t := range req.Topics {
			ofTopic := partitions.of(topicKey{id: t.TopicId})
			req.Topics[i].Partitions = slices.DeleteFunc(t.Partitions, func(p protocol.ReadShareGroupStateRequestPartitionData) bool {
				return ofTopic.add(p.Partition)
			})
		}
	}
}

func dropRepeatedOffsets(req *protocol.OffsetFetchRequest) {
	wholeGroups, partitions := mentions[string]{}, partitionMentions{}
	for i, t := range req.Topics {
		req.Topics[i].PartitionIndexes = partitions.of(topicKey{name: t.Name}).keep(t.PartitionIndexes)
	}
	req.Groups = slices.DeleteFunc(req.Groups, func(g protocol.OffsetFetchRequestGroup) bool {
		return g.Topics == nil && wholeGroups.add(g.GroupId)
	})
	for _, g := range req.Groups {
		for i, t := range g.Topics {
			g.Topics[i].PartitionIndexes = partitions.of(topicKey{g.GroupId, t.Name, t.TopicId}).keep(t.PartitionIndexes)
		}
	}
}

func dropRepeatedShareOffsets(req *protocol.DescribeShareGroupOffsetsRequest) {
	wholeGroups, partitions := mentions[string]{}, partitionMentions{}
	req.Groups = slices.DeleteFunc(req.Groups, func(g protocol.DescribeShareGroupOffsetsRequestGroup) bool {
		return g.Topics == nil && wholeGroups.add(g.GroupId)
	})
	for _, g := range req.Groups {
		for i, t := range g.Topics {
			g.Topics[i].Partitions = partitions.of(topicKey{group: g.GroupId, name: t.TopicName}).keep(t.Partitions)
		}
	}
}

func dropRepeatedResources(req *protocol.DescribeConfigsRequest) {
	type query struct {
		resourceType int8
		name, keys   string
	}
	queries := mentions[query]{}
	req.Resources = slices.DeleteFunc(req.Resources, func(r protocol.DescribeConfigsRequestDescribeConfigsResource) bool {
		return queries.add(query{r.ResourceType, r.ResourceName, strings.Join(r.ConfigurationKeys, "\x00")})
	})
}

// mentions counts how often a request has named each key.
type mentions[K comparable] map[K]int

// add counts a mention, and reports whether it is one too many.
func (m mentions[K]) add(key K) (isSurplus bool) {
	m[key]++
	return m[key] > maxMentions
}

// keep counts the keys, and removes the surplus ones in place.
func (m mentions[K]) keep(keys []K) []K { return slices.DeleteFunc(keys, m.add) }

// topicKey has those of its fields that the API and its version use.
type topicKey struct {
	group, name string
	id          uuid.UUID
}

type partitionMentions map[topicKey]mentions[int32]

func (p partitionMentions) of(topic topicKey) mentions[int32] {
	if p[topic] == nil {
		p[topic] = mentions[int32]{}
	}
	return p[topic]
}

// groupIDBytesPerElement is how much of a group id the charge for one array element covers.
const groupIDBytesPerElement = 256

// elementWeight returns how many times each array element of a request counts. A request has its group
// id once, but a coordinator copies the id into the key of each partition.
func elementWeight(x exchange) int {
	var groupID string
	switch req := x.request().(type) {
	case *protocol.OffsetCommitRequest:
		groupID = req.GroupId
	case *protocol.TxnOffsetCommitRequest:
		groupID = req.GroupId
	case *protocol.OffsetDeleteRequest:
		groupID = req.GroupId
	case *protocol.AlterShareGroupOffsetsRequest:
		groupID = req.GroupId
	case *protocol.InitializeShareGroupStateRequest:
		groupID = req.GroupId
	case *protocol.ReadShareGroupStateRequest:
		groupID = req.GroupId
	case *protocol.ReadShareGroupStateSummaryRequest:
		groupID = req.GroupId
	case *protocol.WriteShareGroupStateRequest:
		groupID = req.GroupId
	case *protocol.DeleteShareGroupStateRequest:
		groupID = req.GroupId
	}
	return 1 + len(groupID)/groupIDBytesPerElement
}

// jsonValuesPerElement is how many decoded JSON values the charge for one array element covers.
const jsonValuesPerElement = 4

// embeddedElements estimates the array elements in a body that the handler decodes as JSON.
func embeddedElements(x exchange) int {
	if req, ok := x.request().(*protocol.MirrorRequest); ok {
		return bytes.Count(req.Body, []byte(",")) / jsonValuesPerElement
	}
	return 0
}
