package safestop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
)

// A follower stays in the ISR for replica.lag.time.max.ms after it has stopped fetching. If the leader shuts
// down meanwhile, that follower takes over without the acks=1 records of that time.

const (
	// backlogWait is how long the followers get to fetch what the leader had when the check began.
	backlogWait, backlogPoll = 2 * time.Second, 100 * time.Millisecond
	// The latest offset is the high watermark for a consumer, and the log end offset for a debugging replica.
	consumerID, debuggingReplicaID, latestOffset = -1, -2, -1
)

// markBacklogs sets hasBacklog or endUnknown for the partitions that this broker leads.
func (b *broker) markBacklogs(ctx context.Context, partitions []*partition) error {
	pending := map[storage.TopicPartition]*partition{}
	for _, p := range partitions {
		if p.leader == b.id && len(p.inSync) > 1 {
			pending[p.TopicPartition] = p
		}
	}
	ends, err := b.latestOffsets(ctx, debuggingReplicaID, pending)
	for tp, p := range pending {
		if _, listed := ends[tp]; !listed {
			p.endUnknown = true
			delete(pending, tp)
		}
	}
	for deadline := time.Now().Add(backlogWait); err == nil; time.Sleep(backlogPoll) {
		var committed map[storage.TopicPartition]int64
		committed, err = b.latestOffsets(ctx, consumerID, pending)
		maps.DeleteFunc(pending, func(tp storage.TopicPartition, _ *partition) bool { return committed[tp] >= ends[tp] })
		if len(pending) == 0 || time.Now().After(deadline) {
			break
		}
	}
	for _, p := range pending {
		p.hasBacklog = true
	}
	return err
}

// latestOffsets leaves out the partitions for which the broker has an error, as after a leader change.
func (b *broker) latestOffsets(
	ctx context.Context, replicaID int32, partitions map[storage.TopicPartition]*partition,
) (map[storage.TopicPartition]int64, error) {
	offsets, req := map[storage.TopicPartition]int64{}, kmsg.NewPtrListOffsetsRequest()
	if len(partitions) == 0 {
		return offsets, nil
	}
	req.ReplicaID = replicaID
	for _, tp := range slices.SortedFunc(maps.Keys(partitions), storage.TopicPartition.Compare) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		t, p := &req.Topics[len(req.Topics)-1], kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = tp.Partition, latestOffset
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := b.request(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("list the offsets on broker %d: %w", b.id, err)
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.None {
				offsets[storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
			}
		}
	}
	return offsets, nil
}
