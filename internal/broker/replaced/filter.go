package replaced

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// coordinatorAPIs lists, by internal topic, the APIs that the leaders of its partitions serve.
var coordinatorAPIs = map[string][]int16{
	"__consumer_offsets": {
		protocol.KeyOffsetCommit, protocol.KeyOffsetFetch, protocol.KeyOffsetDelete, protocol.KeyTxnOffsetCommit,
		protocol.KeyJoinGroup, protocol.KeySyncGroup, protocol.KeyHeartbeat, protocol.KeyLeaveGroup,
		protocol.KeyDescribeGroups, protocol.KeyListGroups, protocol.KeyDeleteGroups,
		protocol.KeyConsumerGroupHeartbeat, protocol.KeyConsumerGroupDescribe,
		protocol.KeyShareGroupHeartbeat, protocol.KeyShareGroupDescribe, protocol.KeyDescribeShareGroupOffsets,
		protocol.KeyAlterShareGroupOffsets, protocol.KeyDeleteShareGroupOffsets,
		protocol.KeyStreamsGroupHeartbeat, protocol.KeyStreamsGroupDescribe, protocol.KeyStreamsGroupTopologyDescriptionUpdate,
	},
	"__transaction_state": {
		protocol.KeyInitProducerId, protocol.KeyAddPartitionsToTxn, protocol.KeyAddOffsetsToTxn, protocol.KeyEndTxn,
		protocol.KeyDescribeTransactions, protocol.KeyListTransactions,
	},
	"__share_group_state": {
		protocol.KeyInitializeShareGroupState, protocol.KeyReadShareGroupState, protocol.KeyWriteShareGroupState,
		protocol.KeyDeleteShareGroupState, protocol.KeyReadShareGroupStateSummary,
	},
}

// filter selects the requests that the broker refuses. It is immutable.
type filter struct {
	topics     *image.Topics
	partitions map[partitionID]bool
	apis       map[int16]bool // refused whatever the request contains
	// proven is set if a peer knows later leader epochs. Otherwise the broker is only isolated. It
	// may then be the last one running, so it still serves metadata and committed records.
	proven bool
}

// newFilter returns the filter for the given partitions, or nil if there are none.
func newFilter(img *image.Image, ids []partitionID, proven bool) *filter {
	if len(ids) == 0 {
		return nil
	}
	f := &filter{topics: img.Topics, partitions: map[partitionID]bool{}, apis: map[int16]bool{}, proven: proven}
	for _, id := range ids {
		f.partitions[id] = true
		for _, key := range coordinatorAPIs[img.Topics.ByID(id.topic).Name] {
			f.apis[key] = true
		}
	}
	if proven { // these responses would lead clients back to this broker
		f.apis[protocol.KeyMetadata], f.apis[protocol.KeyFindCoordinator] = true, true
		f.apis[protocol.KeyDescribeTopicPartitions] = true
	}
	return f
}

// covers reports whether f refuses everything that other refuses, for the same reason.
func (f *filter) covers(other *filter) bool {
	for id := range other.partitions {
		if !f.partitions[id] {
			return false
		}
	}
	return f.proven == other.proven
}

// refuses reports whether the broker must not serve a request. Other brokers have current metadata,
// so only the APIs that clients send for a partition are examined.
func (f *filter) refuses(req protocol.Request) bool {
	if produce, ok := req.(*protocol.ProduceRequest); ok {
		return f.refusesProduce(produce)
	}
	return f.apis[req.APIKey()] || f.proven && f.refusesRead(req)
}

func (f *filter) refusesProduce(req *protocol.ProduceRequest) bool {
	for _, t := range req.TopicData {
		for _, p := range t.PartitionData {
			if f.has(t.Name, t.TopicId, p.Index) {
				return true
			}
		}
	}
	return false
}

func (f *filter) refusesRead(req protocol.Request) bool {
	refused := false
	switch req := req.(type) {
	case *protocol.FetchRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				refused = refused || f.has(t.Topic, t.TopicId, p.Partition)
			}
		}
	case *protocol.ListOffsetsRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				refused = refused || f.has(t.Name, uuid.Zero, p.PartitionIndex)
			}
		}
	case *protocol.ShareFetchRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				refused = refused || f.has("", t.TopicId, p.PartitionIndex)
			}
		}
	}
	return refused
}

// has looks up a partition whose topic a request gives by name or by id, depending on its version.
func (f *filter) has(name string, id uuid.UUID, index int32) bool {
	if t := f.topics.ByName(name); t != nil {
		id = t.ID
	}
	return f.partitions[partitionID{id, index}]
}

// names returns the sorted names of the partitions.
func (f *filter) names() []string {
	names := make([]string, 0, len(f.partitions))
	for id := range f.partitions {
		names = append(names, fmt.Sprintf("%s-%d", f.topics.ByID(id.topic).Name, id.index))
	}
	slices.Sort(names)
	return names
}
