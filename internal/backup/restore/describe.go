package restore

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The resource types and the origins of values in DescribeConfigs.
const (
	topicResource, groupResource      = 2, 32
	setOnTopic, byDefault, setOnGroup = 1, 5, 8
)

func (s *server) metadata(req *protocol.MetadataRequest) *protocol.MetadataResponse {
	resp := protocol.NewMetadataResponse()
	resp.ClusterId, resp.Brokers = new(clusterID(s.Header)), []protocol.MetadataResponseBroker{{Host: s.address.Host, Port: int32(s.address.Port)}}
	names := slices.Sorted(maps.Keys(s.byName))
	if req.Topics != nil {
		names = nil
		for _, t := range req.Topics {
			if t.Name != nil {
				names = append(names, *t.Name)
			}
		}
	}
	for _, name := range names {
		t := s.byName[name]
		if t == nil {
			resp.Topics = append(resp.Topics, protocol.MetadataResponseTopic{Name: &name, ErrorCode: kerr.UnknownTopicOrPartition.Code})
			continue
		}
		replicas := make([]int32, max(t.ReplicationFactor, 1)) // the mirror only counts them
		for i := range replicas {
			replicas[i] = int32(i)
		}
		described := protocol.MetadataResponseTopic{Name: &name, TopicId: t.ID}
		for i, p := range t.partitions {
			described.Partitions = append(described.Partitions, protocol.MetadataResponsePartition{
				PartitionIndex: int32(i), LeaderEpoch: p.LeaderEpoch, ReplicaNodes: replicas, IsrNodes: replicas,
			})
		}
		resp.Topics = append(resp.Topics, described)
	}
	return resp
}

func (s *server) describeConfigs(req *protocol.DescribeConfigsRequest) *protocol.DescribeConfigsResponse {
	resp := &protocol.DescribeConfigsResponse{}
	for _, r := range req.Resources {
		result := protocol.DescribeConfigsResponseDescribeConfigsResult{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		var values map[string]string
		origin := func(string) int8 { return setOnGroup }
		switch t, g := s.byName[r.ResourceName], s.Groups[r.ResourceName]; {
		case r.ResourceType == topicResource && t != nil:
			var isOwn func(string) bool
			values, isOwn = t.served()
			origin = func(key string) int8 {
				if isOwn(key) {
					return setOnTopic
				}
				return byDefault
			}
		case r.ResourceType == groupResource && g != nil:
			values = g.Settings
		case r.ResourceType != groupResource:
			result.ErrorCode = kerr.UnknownTopicOrPartition.Code
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			if r.ConfigurationKeys == nil || slices.Contains(r.ConfigurationKeys, key) {
				result.Configs = append(result.Configs, protocol.DescribeConfigsResponseDescribeConfigsResourceResult{
					Name: key, Value: new(values[key]), ConfigSource: origin(key),
				})
			}
		}
		resp.Results = append(resp.Results, result)
	}
	return resp
}

func (s *server) listGroupsWithSettings() *protocol.ListConfigResourcesResponse {
	resp := &protocol.ListConfigResourcesResponse{}
	for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
		if len(s.Groups[id].Settings) > 0 {
			resp.ConfigResources = append(resp.ConfigResources, protocol.ListConfigResourcesResponseConfigResource{ResourceName: id, ResourceType: groupResource})
		}
	}
	return resp
}

func (t *Topic) partition(index int32) *partition {
	if t == nil || index < 0 || int(index) >= len(t.partitions) {
		return nil
	}
	return t.partitions[index]
}

func (s *server) listOffsets(req *protocol.ListOffsetsRequest) *protocol.ListOffsetsResponse {
	resp := &protocol.ListOffsetsResponse{}
	for _, t := range req.Topics {
		topic := protocol.ListOffsetsResponseListOffsetsTopicResponse{Name: t.Name}
		for _, asked := range t.Partitions {
			found := protocol.ListOffsetsResponseListOffsetsPartitionResponse{PartitionIndex: asked.PartitionIndex, Timestamp: -1, Offset: -1, LeaderEpoch: -1}
			switch p := s.byName[t.Name].partition(asked.PartitionIndex); {
			case p == nil:
				found.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case asked.Timestamp == source.Earliest:
				found.Offset = p.Start
			case asked.Timestamp == source.Latest:
				found.Offset = p.end()
			default: // a backup has no time index
				found.ErrorCode = kerr.UnsupportedForMessageFormat.Code
			}
			topic.Partitions = append(topic.Partitions, found)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

func (s *server) listGroups() *protocol.ListGroupsResponse {
	resp := &protocol.ListGroupsResponse{}
	for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
		listed := protocol.ListGroupsResponseListedGroup{GroupId: id, ProtocolType: "consumer", GroupState: "Empty", GroupType: "classic"}
		if s.Groups[id].IsShare {
			listed.ProtocolType, listed.GroupType = "share", "share"
		}
		if len(s.Groups[id].Offsets) > 0 {
			resp.Groups = append(resp.Groups, listed)
		}
	}
	return resp
}

// eachOffset passes a group's offsets to visit, topic by topic. isFirst marks a topic's first.
func (s *server) eachOffset(id string, isShare bool, visit func(t *Topic, index int32, o archive.Offset, isFirst bool)) {
	g := s.Groups[id]
	if g == nil || g.IsShare != isShare {
		return
	}
	var last *Topic
	for _, key := range slices.Sorted(maps.Keys(g.Offsets)) {
		at := s.byKey[key]
		o := g.Offsets[key]
		// A group that was behind the log start would apply auto.offset.reset, and might skip all that is restored.
		o.Offset = min(max(o.Offset, at.topic.partitions[at.index].Start), at.topic.partitions[at.index].Current.End)
		visit(at.topic, at.index, o, at.topic != last)
		last = at.topic
	}
}

func (s *server) offsetFetch(req *protocol.OffsetFetchRequest) *protocol.OffsetFetchResponse {
	resp := &protocol.OffsetFetchResponse{}
	for _, asked := range req.Groups {
		g := protocol.OffsetFetchResponseGroup{GroupId: asked.GroupId}
		s.eachOffset(asked.GroupId, false, func(t *Topic, index int32, o archive.Offset, isFirst bool) {
			if isFirst {
				g.Topics = append(g.Topics, protocol.OffsetFetchResponseTopics{Name: t.Name})
			}
			topic := &g.Topics[len(g.Topics)-1]
			topic.Partitions = append(topic.Partitions, protocol.OffsetFetchResponsePartitions{
				PartitionIndex: index, CommittedOffset: o.Offset, CommittedLeaderEpoch: -1, Metadata: &o.Metadata,
			})
		})
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

func (s *server) startOffsets(req *protocol.DescribeShareGroupOffsetsRequest) *protocol.DescribeShareGroupOffsetsResponse {
	resp := &protocol.DescribeShareGroupOffsetsResponse{}
	for _, asked := range req.Groups {
		g := protocol.DescribeShareGroupOffsetsResponseGroup{GroupId: asked.GroupId}
		s.eachOffset(asked.GroupId, true, func(t *Topic, index int32, o archive.Offset, isFirst bool) {
			if isFirst {
				g.Topics = append(g.Topics, protocol.DescribeShareGroupOffsetsResponseTopic{TopicName: t.Name, TopicId: t.ID})
			}
			topic := &g.Topics[len(g.Topics)-1]
			topic.Partitions = append(topic.Partitions, protocol.DescribeShareGroupOffsetsResponsePartition{PartitionIndex: index, StartOffset: o.Offset, Lag: -1})
		})
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}
