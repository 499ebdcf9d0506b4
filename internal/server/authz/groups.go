package authz

import (
	"cmp"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
)

// onGroup makes a check that needs an operation on the one group of a request.
func onGroup[Q protocol.Request](operation int8, id func(Q) string) *Check {
	return gate(func(c call, req Q) *kerr.Error { return c.group(operation, id(req)) })
}

// The members of a group need Read on it. The handlers of ShareFetch and ShareAcknowledge also
// check Read on the topics of the session.
var (
	JoinGroup        = onGroup(acl.Read, func(r *protocol.JoinGroupRequest) string { return r.GroupId })
	SyncGroup        = onGroup(acl.Read, func(r *protocol.SyncGroupRequest) string { return r.GroupId })
	Heartbeat        = onGroup(acl.Read, func(r *protocol.HeartbeatRequest) string { return r.GroupId })
	LeaveGroup       = onGroup(acl.Read, func(r *protocol.LeaveGroupRequest) string { return r.GroupId })
	ShareFetch       = onGroup(acl.Read, func(r *protocol.ShareFetchRequest) string { return *cmp.Or(r.GroupId, new("")) })
	ShareAcknowledge = onGroup(acl.Read, func(r *protocol.ShareAcknowledgeRequest) string { return *cmp.Or(r.GroupId, new("")) })
	UpdateTopology   = onGroup(acl.Read, func(r *protocol.StreamsGroupTopologyDescriptionUpdateRequest) string { return r.GroupId })
)

// The heartbeats of the newer protocols also need Describe on the topics that they name.
var (
	ConsumerGroupHeartbeat = gate(func(c call, r *protocol.ConsumerGroupHeartbeatRequest) *kerr.Error {
		return c.subscription(r.GroupId, r.SubscribedTopicNames)
	})
	ShareGroupHeartbeat = gate(func(c call, r *protocol.ShareGroupHeartbeatRequest) *kerr.Error {
		return c.subscription(r.GroupId, r.SubscribedTopicNames)
	})
	StreamsGroupHeartbeat = gate(func(c call, r *protocol.StreamsGroupHeartbeatRequest) *kerr.Error {
		var topics []string
		if r.Topology != nil {
			for _, s := range r.Topology.Subtopologies {
				topics = append(append(topics, s.SourceTopics...), s.RepartitionSinkTopics...)
				for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
					topics = append(topics, t.Name)
				}
			}
		}
		return c.subscription(r.GroupId, topics)
	})
)

func (c call) subscription(group string, topics []string) *kerr.Error {
	err := c.group(acl.Read, group)
	for i := 0; err == nil && i < len(topics); i++ {
		err = c.topic(acl.Describe, topics[i])
	}
	return err
}

// ListGroups shows all groups with Describe on the cluster, else those with Describe.
var ListGroups = filter(func(c call, _ *protocol.ListGroupsRequest) func(*protocol.ListGroupsResponse) {
	return func(resp *protocol.ListGroupsResponse) {
		if !c.MayCluster(acl.Describe) {
			hide(&resp.Groups, func(g protocol.ListGroupsResponseListedGroup) bool {
				return !c.May(acl.Describe, acl.ResourceGroup, g.GroupId)
			})
		}
	}
})

// DeleteGroups needs Delete on each group.
var DeleteGroups = filter(func(c call, req *protocol.DeleteGroupsRequest) func(*protocol.DeleteGroupsResponse) {
	type result = protocol.DeleteGroupsResponseDeletableGroupResult
	refused := sift(&req.GroupsNames, func(id string) *kerr.Error { return c.group(acl.Delete, id) },
		func(id string, code int16) result { return result{GroupId: id, ErrorCode: code} })
	return func(resp *protocol.DeleteGroupsResponse) { resp.Results = append(resp.Results, refused...) }
})

// noOperations is the value of an authorized-operations field that was not asked for.
const noOperations = math.MinInt32

// description is how the four APIs that describe groups differ. Each needs Describe on the group,
// and on the topics that its description would show.
type description[G any] struct {
	refuse  func(id string, code int16) G
	inspect func(*G) (id string, operations *int32, topics []string)
}

// narrow removes the denied ids, and returns the function that completes the response's groups.
func (d description[G]) narrow(c call, ids *[]string) func([]G) []G {
	refused := sift(ids, func(id string) *kerr.Error { return c.group(acl.Describe, id) }, d.refuse)
	return func(groups []G) []G {
		for i := range groups {
			if id, operations, topics := d.inspect(&groups[i]); slices.ContainsFunc(topics, c.hiddenTopic) {
				groups[i] = d.refuse(id, kerr.TopicAuthorizationFailed.Code)
			} else if *operations != noOperations {
				*operations = c.AuthorizedOperations(acl.ResourceGroup, id)
			}
		}
		return append(refused, groups...)
	}
}

// DescribeGroups describes classic groups, whose assignments are opaque.
var DescribeGroups = filter(func(c call, req *protocol.DescribeGroupsRequest) func(*protocol.DescribeGroupsResponse) {
	type group = protocol.DescribeGroupsResponseDescribedGroup
	complete := description[group]{
		func(id string, code int16) group {
			return group{GroupId: id, ErrorCode: code, AuthorizedOperations: noOperations}
		},
		func(g *group) (string, *int32, []string) { return g.GroupId, &g.AuthorizedOperations, nil },
	}.narrow(c, &req.Groups)
	return func(resp *protocol.DescribeGroupsResponse) { resp.Groups = complete(resp.Groups) }
})

// ConsumerGroupDescribe shows the topics of current and target assignments.
var ConsumerGroupDescribe = filter(func(c call, req *protocol.ConsumerGroupDescribeRequest) func(*protocol.ConsumerGroupDescribeResponse) {
	type group = protocol.ConsumerGroupDescribeResponseDescribedGroup
	complete := description[group]{
		func(id string, code int16) group {
			return group{GroupId: id, ErrorCode: code, AuthorizedOperations: noOperations}
		},
		func(g *group) (_ string, _ *int32, topics []string) {
			for _, m := range g.Members {
				for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
					topics = append(topics, t.TopicName)
				}
			}
			return g.GroupId, &g.AuthorizedOperations, topics
		},
	}.narrow(c, &req.GroupIds)
	return func(resp *protocol.ConsumerGroupDescribeResponse) { resp.Groups = complete(resp.Groups) }
})

// ShareGroupDescribe shows the topics of assignments.
var ShareGroupDescribe = filter(func(c call, req *protocol.ShareGroupDescribeRequest) func(*protocol.ShareGroupDescribeResponse) {
	type group = protocol.ShareGroupDescribeResponseDescribedGroup
	complete := description[group]{
		func(id string, code int16) group {
			return group{GroupId: id, ErrorCode: code, AuthorizedOperations: noOperations}
		},
		func(g *group) (_ string, _ *int32, topics []string) {
			for _, m := range g.Members {
				for _, t := range m.Assignment.TopicPartitions {
					topics = append(topics, t.TopicName)
				}
			}
			return g.GroupId, &g.AuthorizedOperations, topics
		},
	}.narrow(c, &req.GroupIds)
	return func(resp *protocol.ShareGroupDescribeResponse) { resp.Groups = complete(resp.Groups) }
})

// StreamsGroupDescribe shows the topics of the topology.
var StreamsGroupDescribe = filter(func(c call, req *protocol.StreamsGroupDescribeRequest) func(*protocol.StreamsGroupDescribeResponse) {
	type group = protocol.StreamsGroupDescribeResponseDescribedGroup
	complete := description[group]{
		func(id string, code int16) group {
			return group{GroupId: id, ErrorCode: code, AuthorizedOperations: noOperations}
		},
		func(g *group) (_ string, _ *int32, topics []string) {
			if g.Topology != nil {
				for _, s := range g.Topology.Subtopologies {
					topics = append(append(topics, s.SourceTopics...), s.RepartitionSinkTopics...)
					for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
						topics = append(topics, t.Name)
					}
				}
			}
			return g.GroupId, &g.AuthorizedOperations, topics
		},
	}.narrow(c, &req.GroupIds)
	return func(resp *protocol.StreamsGroupDescribeResponse) { resp.Groups = complete(resp.Groups) }
})
