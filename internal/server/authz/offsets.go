package authz

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
)

// offsetsByID is the version from which OffsetCommit and OffsetFetch name topics by id.
const offsetsByID = 10

// OffsetCommit needs Read on the group and on each topic.
var OffsetCommit = onGroup(acl.Read, func(r *protocol.OffsetCommitRequest) string { return r.GroupId }).then(
	filter(func(c call, req *protocol.OffsetCommitRequest) func(*protocol.OffsetCommitResponse) {
		refused := sift(&req.Topics, func(t protocol.OffsetCommitRequestTopic) *kerr.Error {
			return c.topicOrID(acl.Read, t.Name, t.TopicId, offsetsByID)
		}, refuseCommit)
		return func(resp *protocol.OffsetCommitResponse) { resp.Topics = append(refused, resp.Topics...) }
	}))

func refuseCommit(t protocol.OffsetCommitRequestTopic, code int16) protocol.OffsetCommitResponseTopic {
	r := protocol.OffsetCommitResponseTopic{Name: t.Name, TopicId: t.TopicId}
	for _, p := range t.Partitions {
		r.Partitions = append(r.Partitions, protocol.OffsetCommitResponsePartition{PartitionIndex: p.PartitionIndex, ErrorCode: code})
	}
	return r
}

// OffsetDelete needs Delete on the group, and Read on each topic.
var OffsetDelete = onGroup(acl.Delete, func(r *protocol.OffsetDeleteRequest) string { return r.GroupId }).then(
	filter(func(c call, req *protocol.OffsetDeleteRequest) func(*protocol.OffsetDeleteResponse) {
		type topic = protocol.OffsetDeleteRequestTopic
		refused := sift(&req.Topics, func(t topic) *kerr.Error { return c.topic(acl.Read, t.Name) },
			func(t topic, code int16) (r protocol.OffsetDeleteResponseTopic) {
				r.Name = t.Name
				for _, p := range t.Partitions {
					r.Partitions = append(r.Partitions, protocol.OffsetDeleteResponsePartition{PartitionIndex: p.PartitionIndex, ErrorCode: code})
				}
				return r
			})
		return func(resp *protocol.OffsetDeleteResponse) {
			if resp.ErrorCode == kerr.None {
				resp.Topics = append(refused, resp.Topics...)
			}
		}
	}))

// OffsetFetch needs Describe on each group and topic. A request for all topics gets those that the
// client may describe. From version 8 on a request has several groups.
var OffsetFetch = gate(func(c call, req *protocol.OffsetFetchRequest) *kerr.Error {
	if c.APIVersion >= 8 {
		return nil
	}
	return c.group(acl.Describe, req.GroupId)
}).then(filter(fetchOneGroup)).then(filter(fetchGroups))

func fetchOneGroup(c call, req *protocol.OffsetFetchRequest) func(*protocol.OffsetFetchResponse) {
	refused := sift(&req.Topics, func(t protocol.OffsetFetchRequestTopic) *kerr.Error { return c.topic(acl.Describe, t.Name) }, refuseFetch)
	return func(resp *protocol.OffsetFetchResponse) {
		hide(&resp.Topics, func(t protocol.OffsetFetchResponseTopic) bool { return c.hiddenTopic(t.Name) })
		if resp.ErrorCode == kerr.None {
			resp.Topics = append(resp.Topics, refused...)
		}
	}
}

func refuseFetch(t protocol.OffsetFetchRequestTopic, code int16) protocol.OffsetFetchResponseTopic {
	r := protocol.OffsetFetchResponseTopic{Name: t.Name}
	for _, index := range t.PartitionIndexes {
		p := add(&r.Partitions)
		p.PartitionIndex, p.CommittedOffset, p.ErrorCode = index, -1, code
	}
	return r
}

func fetchGroups(c call, req *protocol.OffsetFetchRequest) func(*protocol.OffsetFetchResponse) {
	type group = protocol.OffsetFetchRequestGroup
	type topic = protocol.OffsetFetchRequestTopics
	type result = protocol.OffsetFetchResponseTopics
	groups := sift(&req.Groups, func(g group) *kerr.Error { return c.group(acl.Describe, g.GroupId) },
		func(g group, code int16) protocol.OffsetFetchResponseGroup {
			return protocol.OffsetFetchResponseGroup{GroupId: g.GroupId, ErrorCode: code}
		})
	topics := map[string][]result{}
	for i, g := range req.Groups {
		topics[g.GroupId] = sift(&req.Groups[i].Topics, func(t topic) *kerr.Error { return c.topicOrID(acl.Describe, t.Name, t.TopicId, offsetsByID) },
			func(t topic, code int16) result {
				r := result{Name: t.Name, TopicId: t.TopicId}
				for _, p := range refuseFetch(protocol.OffsetFetchRequestTopic{PartitionIndexes: t.PartitionIndexes}, code).Partitions {
					r.Partitions = append(r.Partitions, protocol.OffsetFetchResponsePartitions(p))
				}
				return r
			})
	}
	return func(resp *protocol.OffsetFetchResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			hide(&g.Topics, func(t result) bool {
				if c.APIVersion < offsetsByID {
					return c.hiddenTopic(t.Name)
				}
				found := c.a.current().Topics.ByID(t.TopicId)
				return found == nil || c.hiddenTopic(found.Name)
			})
			if g.ErrorCode == kerr.None {
				g.Topics, topics[g.GroupId] = append(g.Topics, topics[g.GroupId]...), nil
			}
		}
		resp.Groups = append(resp.Groups, groups...)
	}
}

// DescribeShareGroupOffsets is checked like OffsetFetch.
var DescribeShareGroupOffsets = filter(func(c call, req *protocol.DescribeShareGroupOffsetsRequest) func(*protocol.DescribeShareGroupOffsetsResponse) {
	type group = protocol.DescribeShareGroupOffsetsRequestGroup
	type topic = protocol.DescribeShareGroupOffsetsRequestTopic
	type result = protocol.DescribeShareGroupOffsetsResponseTopic
	groups := sift(&req.Groups, func(g group) *kerr.Error { return c.group(acl.Describe, g.GroupId) },
		func(g group, code int16) protocol.DescribeShareGroupOffsetsResponseGroup {
			return protocol.DescribeShareGroupOffsetsResponseGroup{GroupId: g.GroupId, ErrorCode: code}
		})
	topics := map[string][]result{}
	for i, g := range req.Groups {
		topics[g.GroupId] = sift(&req.Groups[i].Topics, func(t topic) *kerr.Error { return c.topic(acl.Describe, t.TopicName) },
			func(t topic, code int16) result {
				r := result{TopicName: t.TopicName}
				for _, index := range t.Partitions {
					p := add(&r.Partitions)
					p.PartitionIndex, p.StartOffset, p.ErrorCode, p.ErrorMessage = index, -1, code, message(code)
				}
				return r
			})
	}
	return func(resp *protocol.DescribeShareGroupOffsetsResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			hide(&g.Topics, func(t result) bool { return c.hiddenTopic(t.TopicName) })
			if g.ErrorCode == kerr.None {
				g.Topics, topics[g.GroupId] = append(g.Topics, topics[g.GroupId]...), nil
			}
		}
		resp.Groups = append(resp.Groups, groups...)
	}
})

// AlterShareGroupOffsets needs Read on the group and on each topic.
var AlterShareGroupOffsets = onGroup(acl.Read, func(r *protocol.AlterShareGroupOffsetsRequest) string { return r.GroupId }).then(
	filter(func(c call, req *protocol.AlterShareGroupOffsetsRequest) func(*protocol.AlterShareGroupOffsetsResponse) {
		type topic = protocol.AlterShareGroupOffsetsRequestTopic
		refused := sift(&req.Topics, func(t topic) *kerr.Error { return c.topic(acl.Read, t.TopicName) },
			func(t topic, code int16) (r protocol.AlterShareGroupOffsetsResponseTopic) {
				r.TopicName = t.TopicName
				for _, p := range t.Partitions {
					result := add(&r.Partitions)
					result.PartitionIndex, result.ErrorCode, result.ErrorMessage = p.PartitionIndex, code, message(code)
				}
				return r
			})
		return func(resp *protocol.AlterShareGroupOffsetsResponse) {
			if resp.ErrorCode == kerr.None {
				resp.Responses = append(refused, resp.Responses...)
			}
		}
	}))

// DeleteShareGroupOffsets needs Delete on the group, and Read on each topic.
var DeleteShareGroupOffsets = onGroup(acl.Delete, func(r *protocol.DeleteShareGroupOffsetsRequest) string { return r.GroupId }).then(
	filter(func(c call, req *protocol.DeleteShareGroupOffsetsRequest) func(*protocol.DeleteShareGroupOffsetsResponse) {
		type topic = protocol.DeleteShareGroupOffsetsRequestTopic
		type result = protocol.DeleteShareGroupOffsetsResponseTopic
		refused := sift(&req.Topics, func(t topic) *kerr.Error { return c.topic(acl.Read, t.TopicName) },
			func(t topic, code int16) result {
				return result{TopicName: t.TopicName, ErrorCode: code, ErrorMessage: message(code)}
			})
		return func(resp *protocol.DeleteShareGroupOffsetsResponse) {
			if resp.ErrorCode == kerr.None {
				resp.Responses = append(refused, resp.Responses...)
			}
		}
	}))
