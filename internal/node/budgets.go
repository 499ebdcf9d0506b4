package node

import "github.com/ottla-io/ottla/internal/budget"

// budgets bound the state that clients make a broker keep; see docs/limits.md.
type budgets struct{ producers, transactions, groups, fetchSessions, shareSessions *budget.Budget }

func (n *Node) newBudgets() budgets {
	share := func(name, setting string, divisor int64) *budget.Budget {
		limit := n.cfg.Long(setting)
		if limit <= 0 {
			limit = n.resources.Memory() / divisor
		}
		return budget.NewBudget(n.env, name, setting, limit)
	}
	return budgets{
		producers:     share("producers", "ottla.producer.state.max.bytes", 5),
		transactions:  share("transactions", "ottla.transaction.state.max.bytes", 16),
		groups:        share("groups", "ottla.group.state.max.bytes", 8),
		fetchSessions: share("fetch_sessions", "ottla.fetch.session.max.bytes", 8),
		shareSessions: share("share_sessions", "ottla.share.session.max.bytes", 16),
	}
}

// Budgets lists the bounds on client state.
func (n *Node) Budgets() []*budget.Budget {
	return []*budget.Budget{n.budgets.fetchSessions, n.budgets.groups, n.budgets.producers, n.budgets.shareSessions, n.budgets.transactions}
}
