package consumer

import (
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
)

// staleHash is stored as the hash of a converted group's topics. The classic assignment may be older than the
// topics or the subscriptions, so the next heartbeat has to start a new group epoch. A joining member does
// that anyway, and the two changes then share one epoch.
const staleHash = -1

// Upgrade fills a new group with the members of a classic one, which keep their partitions. joining
// is how many members the heartbeat that causes it will add.
// Errors: GROUP_ID_NOT_FOUND, GROUP_MAX_SIZE_REACHED.
func (g *Group) Upgrade(generation int32, members []ClassicMember, joining int) error {
	refuse := func(code *kerr.Error, why string) error {
		return coordinator.Errorf(code, "Classic group %s cannot become a consumer group: %s.", g.ID, why)
	}
	switch room := int(g.Number(kind.MaxSize)) - len(members); {
	case !g.allows("upgrade"):
		return refuse(kerr.GroupIdNotFound, "group.consumer.migration.policy forbids it")
	case room < 0:
		return refuse(kerr.GroupIdNotFound, "it exceeds group.consumer.max.size")
	case room < joining:
		return refuse(kerr.GroupMaxSizeReached, "it would exceed group.consumer.max.size")
	}
	var metas, targets, currents []coordinator.Record
	var assigned, reported []assignment
	for _, c := range members {
		meta, owned := g.readSubscription(nil, c)
		last, ok := g.readAssignment(c.Assignment)
		if meta == nil || !ok {
			return refuse(kerr.GroupIdNotFound, "member "+c.ID+" has a malformed subscription, or an assignor that uses user data")
		}
		metas = append(metas, g.MemberRecord(c.ID, meta))
		assigned, reported = append(assigned, last), append(reported, owned)
	}
	for i, current := range holdings(generation, assigned, reported) {
		targets = append(targets, g.TargetRecord(members[i].ID, current.Assigned))
		currents = append(currents, g.CurrentRecord(members[i].ID, current))
	}
	epoch := max(generation, 1) // 0 is the epoch of a joining member
	metas, targets = append(metas, g.epochRecord(epoch, staleHash)), append(targets, g.TargetEpochRecord(epoch, 0))
	defer g.Loaded()
	return g.Apply(slices.Concat(metas, targets, currents)...)
}

// holdings gives each partition at most one owner, given the members' last assignments and the partitions that
// their last JoinGroup reported as owned. A cooperative rebalance leaves a partition out of all assignments while
// it moves. Its old owner reads it until a JoinGroup no longer reports it, so that owner still has to revoke it.
func holdings(generation int32, assigned, reported []assignment) []membership.Current {
	isTaken := make(map[membership.Unit]bool)
	take := func(wanted assignment) assignment {
		_, free := wanted.Split(func(u membership.Unit) bool { return isTaken[u] })
		for _, e := range free {
			isTaken[e.Unit] = true
		}
		return free.Since(generation)
	}
	currents := coordinator.ListField(assigned, func(a assignment) membership.Current {
		return membership.Current{Epoch: generation, PreviousEpoch: generation, Assigned: take(a)}
	})
	for i, owned := range reported {
		if moving := take(owned); len(moving) > 0 {
			currents[i].State, currents[i].Revoking = membership.Unrevoked, moving
		}
	}
	return currents
}
