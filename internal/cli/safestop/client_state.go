package safestop

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/limits/budget"
)

// stateProblems names the brokers that would refuse new clients once they have loaded the groups and the
// transactional ids of a node. Only Ottla brokers report their state, and only they have such limits.
func stateProblems(o *observation, node int32, ignores func(topic string) bool) (problems []string) {
	var partitions []budget.Partition
	for _, p := range o.partitions {
		if k := slices.Index(budget.CoordinatorTopics[:], p.Topic); k >= 0 && !ignores(p.Topic) {
			partitions = append(partitions, budget.Partition{Kind: budget.Kind(k), Leader: p.leader, Replicas: p.replicas, InSync: p.inSync})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(o.clientState)) {
		before := o.clientState[id]
		if usage, isReported := o.clientState[node]; isReported {
			usage.Apportion(partitions, node)
		} else {
			before.Apportion(partitions, id) // the node runs Kafka, whose partitions are like this broker's
		}
		after := before.AfterFailover(partitions, id, node)
		for k := range budget.KindCount {
			// The state of one kind can also lower the limit of another.
			if after.Fullness(k) >= 1 && (after.Used[k] > before.Used[k] || before.Fullness(k) < 1) {
				problems = append(problems, fmt.Sprintf(
					"Broker %d would have %d bytes of %s, and refuses new ones from %d; if it has memory to spare, raise %s, which needs no restart.",
					id, after.Used[k], k, after.Limit(k), k.Setting()))
			}
		}
	}
	return problems
}
