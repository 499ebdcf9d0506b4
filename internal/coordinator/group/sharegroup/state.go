package sharegroup

import (
	"bytes"
	"cmp"
	"errors"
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

// initializeChosen creates the state of the partitions whose start offsets are chosen. After a
// failure, the next heartbeat or the next coordinator tries again.
func (g *Group) initializeChosen() {
	if g.settled || g.busy || g.awaitsSetting {
		return
	}
	chosen, open := g.unready()
	g.settled = g.isEpochChecked && len(chosen)+len(open) == 0
	if !slices.ContainsFunc(chosen, g.skipsRecords) {
		g.createStates(chosen)
		return
	}
	adminChanges := g.adminChanges
	g.whenSettingIsKnown(func() {
		unready, _ := g.unready()
		confirmed, _ := unready.Split(chosen.Has)
		if len(confirmed) == 0 || g.busy || g.adminChanges != adminChanges { // after an administrator's change, a start can be younger than the wait
			g.initializeChosen()
			return
		}
		g.createStates(confirmed)
	})
}

func (g *Group) createStates(units assignment) {
	if len(units) == 0 {
		return
	}
	epoch := g.Epoch
	if g.IsEmpty() { // an administrator's reset has the present epoch, and must fence these writes if they arrive after it
		epoch--
	}
	g.initialize(units, g.finalStarts(units), epoch, g.createState, func(err error) {
		if err != nil {
			g.Shard.Logger().Warn("Could not initialize the state of a share group", "group", g.ID, "error", err)
			return
		}
		g.initializeChosen() // the partitions whose starts were chosen meanwhile
	})
}

// stateOp is what the share coordinator is to do for one partition. Any goroutine may call done.
type stateOp func(key share.Key, state share.State, done func(error))

func (g *Group) plainOp(op share.Op) stateOp {
	return func(key share.Key, state share.State, done func(error)) {
		g.host.RunStateOp(op, key, state, func(_ share.State, err error) { done(err) })
	}
}

// createState stores a start offset with a write, as a partition's leader would. An offset in Initialize would
// count as an administrator's: a late duplicate would reset the state, and a leader whose log has
// become shorter would not rewind it.
func (g *Group) createState(key share.Key, state share.State, done func(error)) {
	g.plainOp(share.Initialize)(key, share.State{StateEpoch: state.StateEpoch, StartOffset: share.NoOffset}, func(err error) {
		if err != nil || state.StartOffset == share.NoOffset {
			done(err)
			return
		}
		g.plainOp(share.Write)(key, state, func(err error) {
			if errors.Is(err, kerr.FencedLeaderEpoch) { // a client has fetched without an assignment, so the leader has chosen
				err = nil
			}
			done(err)
		})
	})
}

func (g *Group) initialize(units assignment, starts map[membership.Unit]int64, epoch int32, op stateOp, done func(error)) {
	g.change(stateChange{
		op: op, units: units, starts: starts, epoch: epoch,
		intent: g.beginning(units),
		outcome: func(v inventory) inventory {
			v.initializing, v.initialized = v.initializing.Without(units), v.initialized.Union(units)
			return v
		},
	}, done)
}

// stateChange is an operation of the share coordinator, between two records of the inventory.
type stateChange struct {
	op      stateOp
	units   assignment
	starts  map[membership.Unit]int64
	epoch   int32
	intent  inventory
	outcome func(inventory) inventory // a subscription can change the inventory meanwhile
}

// change runs one stateChange at a time. Without an error, done runs on the shard's queue when the
// outcome is written.
func (g *Group) change(c stateChange, done func(error)) {
	if intent := g.inventoryRecord(c.intent); !bytes.Equal(intent.Value, g.inventoryRecord(g.inventory).Value) {
		if err := g.Apply(intent); err != nil {
			done(err)
			return
		}
	}
	g.busy = true
	finish := func(err error) {
		if g.busy = false; err == nil {
			err = g.writeInventory(c.outcome(g.inventory))
		}
		done(err)
	}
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
			state := share.State{StateEpoch: c.epoch, StartOffset: c.starts[e.Unit]}
			c.op(key, state, func(err error) { all.Set(i, err) })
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
	var units assignment
	for u := range starts {
		units = append(units, membership.Entry{Unit: u})
	}
	g.initialize(units.Sorted(), starts, g.Epoch, g.plainOp(share.Initialize), g.refuseJoinsUntil(done))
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
		if err == nil {
			g.adminChanges++
			g.initializeChosen() // an empty group has no heartbeat that would
		}
	}
}

// HasState reports whether any partition of a topic has state, or is about to get it.
func (g *Group) HasState(topic membership.Topic) bool {
	return slices.ContainsFunc(topic.Units(), func(e membership.Entry) bool {
		return g.initializing.Has(e.Unit) || g.initialized.Has(e.Unit) || g.deleting.Has(e.Unit)
	})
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
	g.change(stateChange{
		op: g.plainOp(share.Delete), units: units, epoch: g.Epoch,
		intent: inventory{g.initializing.Without(units), g.initialized.Without(units), g.deleting.Union(units), g.starts},
		outcome: func(v inventory) inventory {
			v.deleting = v.deleting.Without(units)
			return v
		},
	}, g.refuseJoinsUntil(done))
}
