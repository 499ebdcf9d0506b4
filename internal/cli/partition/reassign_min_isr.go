package partition

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/storage"
)

// warnBelowMinISR warns if a plan adds a replica to a partition with fewer replicas than min.insync.replicas,
// unless all its old and new brokers confirm that this is safe; see admin.MinISRExcludesAdding.
func (t *reassignment) warnBelowMinISR(ctx context.Context, p *plan, current map[storage.TopicPartition]admin.Reassignment, before assignment) {
	minISR, confirmed := t.minISRs(ctx, p.topics()), map[int32]bool{}
	isUnconfirmed := func(id int32) bool {
		if _, asked := confirmed[id]; !asked {
			response, err := t.AskNode(ctx, id, "describeCluster", admin.NewMinISRQuery())
			confirmed[id] = err == nil && admin.MinISRExcludesAdding(response.(*kmsg.DescribeClusterResponse))
		}
		return !confirmed[id]
	}
	atRisk := assignment{}
	for _, tp := range p.partitions {
		old := slices.DeleteFunc(slices.Clone(before[tp]), func(id int32) bool { return slices.Contains(current[tp].AddingReplicas, id) })
		adds := slices.ContainsFunc(p.replicas[tp], func(id int32) bool { return !slices.Contains(old, id) })
		if adds && len(old) < minISR[tp.Topic] && slices.ContainsFunc(slices.Concat(old, p.replicas[tp]), isUnconfirmed) {
			atRisk[tp] = old
		}
	}
	if len(atRisk) > 0 {
		fmt.Fprintf(t.Err, "Warning: the replication factor of %s is below min.insync.replicas. While a replica is added, Kafka's "+
			"brokers stop acks=all writes, and can lose acks=1 records. Start each of their brokers that is down. "+
			"If one runs Kafka, lower that setting to the topic's factor, but only while all its partitions have leaders.\n",
			joinedPartitions(atRisk))
	}
}

// minISRs returns min.insync.replicas by topic. It is 0 for the topics whose settings it cannot read,
// because a reassignment needs no right to them.
func (t *reassignment) minISRs(ctx context.Context, topics []string) map[string]int {
	values := map[string]int{}
	for topic, r := range t.ConfigValues(ctx, kmsg.ConfigResourceTypeTopic, "min.insync.replicas", topics) {
		values[topic], _ = strconv.Atoi(r.Value) // the broker has validated it
	}
	return values
}
