package inspect

import (
	"context"
	"sync"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

// Position is how far a group has consumed a partition. Unknown values are -1.
type Position struct {
	Group string `json:"-"`
	replica.TopicPartition
	Offset, End, Lag int64
}

// Positions returns the committed offsets of groups that this broker coordinates, with their lag
// behind the high watermark.
func (i *Inspector) Positions(ctx context.Context, groups []string) ([]Position, error) {
	req := protocol.NewOffsetFetchRequest()
	for _, id := range groups {
		req.Groups = append(req.Groups, protocol.OffsetFetchRequestGroup{GroupId: id, MemberEpoch: -1})
	}
	resp, err := handle(ctx, i.n.Groups().OffsetFetch, 9, req)
	if err != nil {
		return nil, err
	}
	var all []Position
	for _, g := range resp.Groups {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 && p.CommittedOffset >= 0 {
					all = append(all, Position{g.GroupId, replica.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}, p.CommittedOffset, -1, -1})
				}
			}
		}
	}
	ends := i.offsetsAt(ctx, replica.LatestTimestamp, all)
	for k := range all {
		if end, ok := ends[all[k].TopicPartition]; ok {
			all[k].End, all[k].Lag = end, max(end-all[k].Offset, 0)
		}
	}
	return all, nil
}

// offsetsAt asks the leaders with ListOffsets, which Kafka brokers serve as well. It leaves
// out the partitions whose leader does not respond.
func (i *Inspector) offsetsAt(ctx context.Context, timestamp int64, of []Position) map[replica.TopicPartition]int64 {
	ctx, cancel := context.WithTimeout(ctx, Timeout/2)
	defer cancel()
	ends := map[replica.TopicPartition]int64{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for leader, req := range i.offsetRequests(timestamp, of) {
		all.Go(func() {
			resp, err := i.listOffsets(ctx, leader, req)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 {
						ends[replica.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = p.Offset
					}
				}
			}
		})
	}
	all.Wait()
	return ends
}

func (i *Inspector) listOffsets(ctx context.Context, leader int32, req *protocol.ListOffsetsRequest) (*protocol.ListOffsetsResponse, error) {
	const version = 7
	if leader == i.n.ID() {
		return handle(ctx, i.n.Broker().ListOffsets, version, req)
	}
	resp, err := i.send(ctx, leader, req, version)
	typed, _ := resp.(*protocol.ListOffsetsResponse)
	return typed, err
}

// offsetRequests makes one request for each leader.
func (i *Inspector) offsetRequests(timestamp int64, of []Position) map[int32]*protocol.ListOffsetsRequest {
	topics, seen := i.n.Image().Topics, map[replica.TopicPartition]bool{}
	requests := map[int32]*protocol.ListOffsetsRequest{}
	for _, at := range of {
		p := topics.Partition(at.Topic, at.Partition)
		if p == nil || !p.HasLeader() || seen[at.TopicPartition] {
			continue
		}
		seen[at.TopicPartition] = true
		req := requests[p.Leader]
		if req == nil {
			req = &protocol.ListOffsetsRequest{ReplicaId: -1}
			requests[p.Leader] = req
		}
		if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Name != at.Topic {
			req.Topics = append(req.Topics, protocol.ListOffsetsRequestListOffsetsTopic{Name: at.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.ListOffsetsRequestListOffsetsPartition{PartitionIndex: at.Partition, CurrentLeaderEpoch: -1, Timestamp: timestamp})
	}
	return requests
}
