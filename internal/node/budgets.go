package node

import (
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

// budgets limit the memory of the state that clients can make a broker keep; see docs/limits.md.
type budgets struct {
	*budget.Pool

	// alarm also serves the memory limits of the server.
	alarm *budget.Alarm
}

func (n *Node) newBudgets() budgets {
	alarm := budget.NewAlarm(n.env, n.conditions, condition.MemoryLimit)
	b := budgets{budget.NewPool(n.env, n.resources.Memory(), budget.ReplicasOf(n.cfg.Long), alarm), alarm}
	b.configure(n.cfg)
	return b
}

func (b budgets) configure(cfg *config.Node) {
	for k := range budget.KindCount {
		b.Of(k).SetLimit(cfg.Long(k.Setting()))
	}
}

// Budgets returns the memory budgets for client state.
func (n *Node) Budgets() *budget.Pool { return n.budgets.Pool }

// UsageAfterFailover estimates, for each kind, the client state after the failure of the one other broker
// that is worst for it.
func (n *Node) UsageAfterFailover() (after [budget.KindCount]budget.Usage) {
	var partitions []budget.Partition
	topics := n.Image().Topics
	for k := range budget.KindCount {
		topic := topics.ByName(budget.CoordinatorTopics[k])
		if topic == nil {
			continue
		}
		for _, p := range topic.Partitions {
			if p != nil {
				partitions = append(partitions, budget.Partition{Kind: k, Leader: p.Leader, Replicas: p.Replicas, InSync: p.ISR})
			}
		}
	}
	usage := n.budgets.Usage()
	usage.Apportion(partitions, n.cfg.NodeID)
	for k := range budget.KindCount {
		after[k] = usage.AfterWorstFailover(partitions, n.cfg.NodeID, k)
	}
	return after
}
