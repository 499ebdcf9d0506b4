package safestop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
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
	listed := admin.Offsets{}
	for batch := range slices.Chunk(admin.SortedPartitions(partitions), admin.PartitionsPerRequest) {
		if err := admin.OffsetsAt(ctx, b, replicaID, 0 /* isolation */, batch, latestOffset, listed); err != nil {
			return nil, fmt.Errorf("list the offsets on broker %d: %w", b.id, err)
		}
	}
	offsets := map[storage.TopicPartition]int64{}
	for tp, offset := range listed {
		if offset.Err == nil {
			offsets[tp] = offset.Value
		}
	}
	return offsets, nil
}
