package sharegroup

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
)

// Initialized is the partitions that have state.
func (g *Group) Initialized() membership.Assignment { return g.initialized }

// ofSameTopics matches all partitions of the topics that occur in a.
func ofSameTopics(a assignment) func(membership.Unit) bool {
	keys := make(map[string]bool)
	for _, e := range a {
		keys[e.Key] = true
	}
	return func(u membership.Unit) bool { return keys[u.Key] }
}

// initializeSubscribed creates the state of subscribed partitions that have none. After a failure
// the next heartbeat tries again.
func (g *Group) initializeSubscribed() {
	if g.settled || g.busy {
		return
	}
	known, starts := ofSameTopics(g.initialized), make(map[membership.Unit]int64)
	for _, name := range g.topicsWithout() {
		topic, _ := g.Cluster.TopicByName(name)
		for _, e := range topic.Units().Without(g.initialized) {
			// A partition that was added to a topic in use is read from its beginning.
			if starts[e.Unit] = share.NoOffset; known(e.Unit) {
				starts[e.Unit] = 0
			}
		}
	}
	if g.settled = len(starts) == 0; g.settled {
		return
	}
	g.initialize(starts, func(err error) {
		if err != nil {
			g.Shard.Logger().Warn("Could not initialize the state of a share group", "group", g.ID, "error", err)
		}
	})
}

func (g *Group) initialize(starts map[membership.Unit]int64, done func(error)) {
	var units assignment
	for u := range starts {
		units = append(units, membership.Entry{Unit: u})
	}
	units = units.Sorted()
	_, deleting := g.deleting.Split(ofSameTopics(units))
	g.change(stateChange{
		op: share.Initialize, units: units, starts: starts,
		intent:  inventory{g.initializing.Union(units), g.initialized, deleting},
		outcome: inventory{g.initializing.Without(units), g.initialized.Union(units), deleting},
	}, done)
}

// stateChange is an operation of the share coordinator, between two records of the inventory.
type stateChange struct {
	op              share.Op
	units           assignment
	starts          map[membership.Unit]int64
	intent, outcome inventory
}

// change runs one stateChange at a time. Without an error, done runs on the shard's queue when the
// outcome is written.
func (g *Group) change(c stateChange, done func(error)) {
	if err := g.writeInventory(c.intent); err != nil {
		done(err)
		return
	}
	g.busy = true
	finish := func(err error) {
		if g.busy = false; err == nil {
			err = g.writeInventory(c.outcome)
		}
		done(err)
	}
	epoch := g.Epoch
	g.Shard.WhenCommitted(func(err error) {
		if err != nil {
			finish(err)
			return
		}
		all := coordinator.NewGather(len(c.units), func(errs []error) {
			g.Shard.Resume("share state changed", func() { finish(cmp.Or(errs...)) }, done)
		})
		for i, e := range c.units {
			key := share.Key{Group: g.ID, Topic: membership.TopicID(e.Key), Partition: e.Partition}
			state := share.State{StateEpoch: epoch, StartOffset: c.starts[e.Unit]}
			g.store.RunStateOp(c.op, key, state, func(_ share.State, err error) { all.Set(i, err) })
		}
	})
}

// CheckIdle is the error for an administrator who wants to change the state now.
func (g *Group) CheckIdle() error {
	switch {
	case !g.IsEmpty():
		return kerr.NonEmptyGroup
	case g.busy:
		return kerr.CoordinatorLoadInProgress // which clients retry
	}
	return nil
}

// AlterOffsets sets the start offsets of an idle group, and discards its delivery state.
func (g *Group) AlterOffsets(starts map[membership.Unit]int64, done func(error)) {
	if err := g.CheckIdle(); err != nil || len(starts) == 0 {
		done(err)
		return
	}
	g.initialize(starts, g.refuseJoinsUntil(done))
}

// refuseJoinsUntil keeps the group empty until an administrator's change calls the returned function. A member
// that joined in between would make DeleteGroups fail after the state is gone, or read from the old offsets.
func (g *Group) refuseJoinsUntil(done func(error)) func(error) {
	g.isAdministered = true
	return func(err error) {
		if g.Shard.Active() { // otherwise this may be another goroutine
			g.isAdministered = false
		}
		done(err)
	}
}

// HasState reports whether any partition of a topic has state.
func (g *Group) HasState(topic membership.Topic) bool {
	return slices.ContainsFunc(topic.Units(), func(e membership.Entry) bool { return g.initialized.Has(e.Unit) || g.deleting.Has(e.Unit) })
}

// DeleteState deletes an idle group's state of the topics that match.
func (g *Group) DeleteState(match func(membership.Topic) bool, done func(error)) {
	units, _ := slices.Concat(g.initializing, g.initialized, g.deleting).Sorted().Split(func(u membership.Unit) bool {
		topic, exists := g.Cluster.TopicByID(membership.TopicID(u.Key))
		return exists && match(topic)
	})
	if err := g.CheckIdle(); err != nil || len(units) == 0 {
		done(err)
		return
	}
	initializing, initialized := g.initializing.Without(units), g.initialized.Without(units)
	g.change(stateChange{
		op: share.Delete, units: units,
		intent:  inventory{initializing, initialized, g.deleting.Union(units)},
		outcome: inventory{initializing, initialized, g.deleting.Without(units)},
	}, g.refuseJoinsUntil(done))
}
