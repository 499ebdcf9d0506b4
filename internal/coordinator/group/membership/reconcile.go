package membership

import (
	"slices"
)

// Reconciled reports whether a member has its target.
func (g *Group[M]) Reconciled(m *Member[M]) bool {
	return m.State == Stable && m.Epoch == g.TargetEpoch
}

// Blocked reports whether another member has to release a unit before m may get it.
func (g *Group[M]) Blocked(m *Member[M], u Unit) bool {
	for role := Active; role <= Warmup; role++ {
		for _, h := range g.holders[u.As(role)] {
			if h != m && (role == Active && u.Role == Active || m.Process != "" && h.Process == m.Process) {
				return true
			}
		}
	}
	return false
}

// mayOwn reports whether a member may still use one of the units.
func mayOwn(owned *Assignment, units Assignment) bool {
	return slices.ContainsFunc(units, func(e Entry) bool { return owned == nil || owned.Has(e.Unit) })
}

// Reconcile moves a member one step towards its target: first it revokes what it loses, in its old
// epoch; then it gets the target epoch and whatever others have released. Units that are not wanted
// are revoked without waiting for a new target.
func (g *Group[M]) Reconcile(m *Member[M], owned *Assignment, wanted func(Unit) bool) error {
	target, _ := g.Targets[m.ID].Split(wanted)
	next := Current{Epoch: g.TargetEpoch, PreviousEpoch: m.Epoch, Assigned: target}
	switch {
	case g.kind.Shared:
	case mayOwn(owned, m.Revoking):
		keep, unwanted := m.Assigned.Split(wanted)
		next = Current{m.Epoch, m.Epoch, Unrevoked, keep, m.Revoking.Union(unwanted)}
	default:
		next = g.step(m, target, owned)
	}
	// A member that waits stops being allowed its previous epoch once it has used the current one.
	sameEpochs := next.Epoch == m.Epoch && (m.State != Unreleased || m.PreviousEpoch == m.Epoch)
	if sameEpochs && next.State == m.State && next.Assigned.Equal(m.Assigned) && next.Revoking.Equal(m.Revoking) {
		return nil
	}
	if err := g.Apply(g.protocol.CurrentRecord(m.ID, next)); err != nil {
		return err
	}
	m.ClearDeadline()
	if m.State == Unrevoked {
		g.SetDeadline(m)
	}
	return nil
}

func (g *Group[M]) step(m *Member[M], target Assignment, owned *Assignment) Current {
	keep, revoke := m.Assigned.Split(target.Has)
	blocked, grant := target.Without(keep).Since(g.TargetEpoch).Split(func(u Unit) bool { return g.Blocked(m, u) })
	// A task that only changes its role stays on the member, so that its local state stays warm.
	promoted, revoke := revoke.Split(func(u Unit) bool { return target.Has(u.As(Active)) })
	if mayOwn(owned, revoke) {
		demoted, _ := grant.Split(func(u Unit) bool { return revoke.Has(u.As(Active)) })
		return Current{m.Epoch, m.Epoch, Unrevoked, slices.Concat(keep, promoted, demoted).Sorted(), revoke}
	}
	waiting, _ := promoted.Split(func(u Unit) bool { return blocked.Has(u.As(Active)) })
	next := Current{Epoch: g.TargetEpoch, PreviousEpoch: m.Epoch, Assigned: slices.Concat(keep, grant, waiting).Sorted()}
	if len(blocked) > 0 {
		next.State = Unreleased
	}
	return next
}
