package authz

import (
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
)

// CreateTopics needs Create on the cluster or on each topic. The response shows a topic's settings
// only with DescribeConfigs (KIP-525).
var CreateTopics = filter(func(c call, req *protocol.CreateTopicsRequest) func(*protocol.CreateTopicsResponse) {
	type topic = protocol.CreateTopicsRequestCreatableTopic
	refused := sift(&req.Topics, func(t topic) *kerr.Error {
		if c.MayCluster(acl.Create) {
			return nil
		}
		return c.topic(acl.Create, t.Name)
	}, func(t topic, code int16) protocol.CreateTopicsResponseCreatableTopicResult {
		r := protocol.NewCreateTopicsResponseCreatableTopicResult()
		r.Name, r.ErrorCode, r.ErrorMessage = t.Name, code, new("Authorization failed.")
		return r
	})
	return func(resp *protocol.CreateTopicsResponse) {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.ErrorCode == kerr.None && !c.May(acl.DescribeConfigs, acl.ResourceTopic, t.Name) {
				t.TopicConfigErrorCode, t.NumPartitions, t.ReplicationFactor, t.Configs = kerr.TopicAuthorizationFailed.Code, -1, -1, t.Configs[:0]
			}
		}
		resp.Topics = append(resp.Topics, refused...)
	}
})

// DeleteTopics needs Delete on the cluster or on each topic. Only a client with Describe learns
// whether a name exists, or which name an id has.
var DeleteTopics = filter(func(c call, req *protocol.DeleteTopicsRequest) func(*protocol.DeleteTopicsResponse) {
	type topic = protocol.DeleteTopicsRequestDeleteTopicState
	type result = protocol.DeleteTopicsResponseDeletableTopicResult
	if c.MayCluster(acl.Delete) {
		return func(*protocol.DeleteTopicsResponse) {}
	}
	topics := c.a.current().Topics
	byName := func(name string) *kerr.Error {
		err := c.topic(acl.Delete, name)
		if c.hiddenTopic(name) {
			return kerr.TopicAuthorizationFailed
		} else if err != nil && topics.ByName(name) == nil {
			return kerr.UnknownTopicOrPartition
		}
		return err
	}
	refuse := func(t topic, code int16) result {
		if found := topics.ByID(t.TopicId); found != nil && t.Name == nil && !c.hiddenTopic(found.Name) {
			t.Name = &found.Name
		}
		return result{Name: t.Name, TopicId: t.TopicId, ErrorCode: code, ErrorMessage: message(code)}
	}
	names := sift(&req.TopicNames, byName, func(name string, code int16) result { return refuse(topic{Name: &name}, code) })
	others := sift(&req.Topics, func(t topic) *kerr.Error {
		switch {
		case (t.Name == nil) == t.TopicId.IsZero():
			return kerr.InvalidRequest
		case t.Name != nil:
			return byName(*t.Name)
		}
		return c.topicOrID(acl.Delete, "", t.TopicId, 0)
	}, refuse)
	return func(resp *protocol.DeleteTopicsResponse) {
		resp.Responses = slices.Concat(resp.Responses, names, others)
	}
})

// CreatePartitions needs Alter on each topic.
var CreatePartitions = filter(func(c call, req *protocol.CreatePartitionsRequest) func(*protocol.CreatePartitionsResponse) {
	type topic = protocol.CreatePartitionsRequestCreatePartitionsTopic
	type result = protocol.CreatePartitionsResponseCreatePartitionsTopicResult
	refused := sift(&req.Topics, func(t topic) *kerr.Error { return c.topic(acl.Alter, t.Name) },
		func(t topic, code int16) result { return result{Name: t.Name, ErrorCode: code} })
	return func(resp *protocol.CreatePartitionsResponse) { resp.Results = append(resp.Results, refused...) }
})

// ListOffsets needs Describe on each topic.
var ListOffsets = filter(func(c call, req *protocol.ListOffsetsRequest) func(*protocol.ListOffsetsResponse) {
	type topic = protocol.ListOffsetsRequestListOffsetsTopic
	refused := sift(&req.Topics, func(t topic) *kerr.Error { return c.topic(acl.Describe, t.Name) },
		func(t topic, code int16) (r protocol.ListOffsetsResponseListOffsetsTopicResponse) {
			r.Name = t.Name
			for _, p := range t.Partitions {
				result := add(&r.Partitions)
				result.PartitionIndex, result.ErrorCode = p.PartitionIndex, code
			}
			return r
		})
	return func(resp *protocol.ListOffsetsResponse) { resp.Topics = append(resp.Topics, refused...) }
})

// DeleteRecords needs Delete on each topic.
var DeleteRecords = filter(func(c call, req *protocol.DeleteRecordsRequest) func(*protocol.DeleteRecordsResponse) {
	type topic = protocol.DeleteRecordsRequestDeleteRecordsTopic
	refused := sift(&req.Topics, func(t topic) *kerr.Error { return c.topic(acl.Delete, t.Name) },
		func(t topic, code int16) (r protocol.DeleteRecordsResponseDeleteRecordsTopicResult) {
			r.Name = t.Name
			for _, p := range t.Partitions {
				result := add(&r.Partitions)
				result.PartitionIndex, result.ErrorCode, result.LowWatermark = p.PartitionIndex, code, -1
			}
			return r
		})
	return func(resp *protocol.DeleteRecordsResponse) { resp.Topics = append(resp.Topics, refused...) }
})

// OffsetForLeaderEpoch needs ClusterAction, or Describe on each topic.
var OffsetForLeaderEpoch = filter(func(c call, req *protocol.OffsetForLeaderEpochRequest) func(*protocol.OffsetForLeaderEpochResponse) {
	type topic = protocol.OffsetForLeaderEpochRequestOffsetForLeaderTopic
	refused := sift(&req.Topics, func(t topic) *kerr.Error {
		if c.MayCluster(acl.ClusterAction) {
			return nil
		}
		return c.topic(acl.Describe, t.Topic)
	}, func(t topic, code int16) (r protocol.OffsetForLeaderEpochResponseOffsetForLeaderTopicResult) {
		r.Topic = t.Topic
		for _, p := range t.Partitions {
			result := add(&r.Partitions)
			result.Partition, result.ErrorCode = p.Partition, code
		}
		return r
	})
	return func(resp *protocol.OffsetForLeaderEpochResponse) { resp.Topics = append(resp.Topics, refused...) }
})

// DescribeProducers needs Read on each topic.
var DescribeProducers = filter(func(c call, req *protocol.DescribeProducersRequest) func(*protocol.DescribeProducersResponse) {
	type topic = protocol.DescribeProducersRequestTopicRequest
	refused := sift(&req.Topics, func(t topic) *kerr.Error { return c.topic(acl.Read, t.Name) },
		func(t topic, code int16) (r protocol.DescribeProducersResponseTopicResponse) {
			r.Name = t.Name
			for _, index := range t.PartitionIndexes {
				result := add(&r.Partitions)
				result.PartitionIndex, result.ErrorCode, result.ErrorMessage = index, code, message(code)
			}
			return r
		})
	return func(resp *protocol.DescribeProducersResponse) { resp.Topics = append(resp.Topics, refused...) }
})
