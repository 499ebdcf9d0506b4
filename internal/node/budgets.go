package node

import (
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

// budgets limit the memory of the state that clients can make a broker keep; see docs/limits.md. If
// a budget's setting is not given, its limit is the process's memory divided by the budget's
// divisor, so a divisor of 5 means a fifth of the memory.
type budgets struct {
	producers, transactions, groups, fetchSessions, shareSessions *budget.Budget

	// alarm also serves the memory limits of the server.
	alarm *budget.Alarm
}

func (n *Node) newBudgets() budgets {
	alarm := budget.NewAlarm(n.env, n.conditions, condition.MemoryLimit)
	newBudget := func(name, setting string, divisor int64) *budget.Budget {
		limit := n.cfg.Long(setting)
		if limit <= 0 {
			limit = n.resources.Memory() / divisor
		}
		b := budget.NewBudget(n.env, name, setting, limit)
		b.Alarm = alarm
		return b
	}
	return budgets{
		alarm:         alarm,
		producers:     newBudget("producers", "ottla.producer.state.max.bytes", 5),
		transactions:  newBudget("transactions", "ottla.transaction.state.max.bytes", 16),
		groups:        newBudget("groups", "ottla.group.state.max.bytes", 8),
		fetchSessions: newBudget("fetch_sessions", "ottla.fetch.session.max.bytes", 8),
		shareSessions: newBudget("share_sessions", "ottla.share.session.max.bytes", 16),
	}
}

// Budgets returns the memory budgets for client state, sorted by name.
func (n *Node) Budgets() []*budget.Budget {
	b := n.budgets
	return []*budget.Budget{b.fetchSessions, b.groups, b.producers, b.shareSessions, b.transactions}
}
