package group

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/transaction"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/storage"
)

const offsetsTopic = "__consumer_offsets"

// home is the partition of __consumer_offsets that holds a group.
type home struct {
	storage.TopicPartition
	leader   int32
	replicas []int32
}

func (t *groupTool) homeOf(ctx context.Context, id string) (*home, error) {
	topic, err := t.DescribeIfVisible(ctx, offsetsTopic)
	for _, p := range topic.Partitions {
		if p.Partition == coordinator.PartitionFor(id, int32(len(topic.Partitions))) {
			return &home{storage.TopicPartition{Topic: offsetsTopic, Partition: p.Partition}, p.Leader, p.Replicas}, nil
		}
	}
	return nil, err
}

func (t *groupTool) explainOffline(id string, h *home) {
	fmt.Fprintf(t.Out, "%q has no coordinator, because its partition %s is offline. Replicas: %s.\n", id, h.TopicPartition, admin.JoinIDs(h.replicas))
	if len(h.replicas) == 1 {
		fmt.Fprintf(t.Out, "  %s has replication factor 1. Bring broker %d back, and then add replicas with ottla rebalance --replication-factor.\n", offsetsTopic, h.replicas[0])
	}
	fmt.Fprintf(t.Out, "  ottla explain partition %s says why.\n", h.TopicPartition)
}

// explainPendingOffsets names the open transactions if one of them has offsets of the group. h may be nil.
func (t *groupTool) explainPendingOffsets(ctx context.Context, v groupView, h *home) {
	pending, err := t.pendingOffsets(ctx, v)
	t.Warn("cannot tell whether a transaction holds the group's offsets", err)
	if len(pending) == 0 {
		return
	}
	fmt.Fprintf(t.Out, "An open transaction has the group's offsets of %s. A member that gets such a partition waits until the transaction ends or times out.\n",
		assignmentText(pending))
	if h == nil {
		fmt.Fprintf(t.Out, "  Naming it needs Describe and Read on %s; ottla transactions list shows the open ones.\n", offsetsTopic)
		return
	}
	lines, err := transaction.OpenIn(ctx, t.Client, h.TopicPartition)
	t.Warn("cannot name the transaction", err)
	if len(lines) > 1 {
		fmt.Fprintf(t.Out, "  It is among those that are open in %s, the oldest first:\n", h.TopicPartition)
	}
	t.printSome(lines)
}

// pendingOffsets names all partitions in its request. A request without any leaves out those that have no committed offset yet.
func (t *groupTool) pendingOffsets(ctx context.Context, v groupView) (pending kadm.TopicsSet, _ error) {
	topics, err := t.Topics(ctx)
	var all []storage.TopicPartition
	for _, topic := range topics {
		all = append(all, admin.PartitionsOf(topic)...)
	}
	for partitions := range slices.Chunk(all, admin.PartitionsPerRequest) {
		req := &kmsg.OffsetFetchRequest{Group: v.id, RequireStable: true} // before Kafka 3.0, a request has one group
		group := kmsg.OffsetFetchRequestGroup{Group: v.id, MemberEpoch: -1}
		for topic, numbers := range admin.ByTopic(partitions) {
			req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: numbers})
			group.Topics = append(group.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: numbers})
		}
		req.Groups = []kmsg.OffsetFetchRequestGroup{group}
		resp, err := req.RequestWith(ctx, v.coordinator)
		if err != nil {
			return nil, err
		}
		for tp, commit := range admin.CommitsIn(resp, v.id)[v.id].Value {
			if commit.ErrorCode == kerr.UnstableOffsetCommit.Code {
				pending.Add(tp.Topic, tp.Partition)
			}
		}
	}
	return pending, err
}
