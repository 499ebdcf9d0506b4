package membership

import "github.com/ottla-io/ottla/internal/coordinator"

// Plan is the computation of a target assignment, detached from the group's state.
type Plan struct {
	// Work estimates the cost of Run: about one for each unit and each subscription.
	Work int
	// Run returns a target for each member. Any goroutine may call it.
	Run func() []Assignment
}

// InlineWork is the most work that a heartbeat does on the shard's queue, where the other groups of
// the partition wait for it. It takes about a millisecond.
const InlineWork = 2000

// busyHeartbeatMs bounds the heartbeat interval while a job works for the group, so that members
// come back soon for its result.
const busyHeartbeatMs = 250

// HeartbeatIntervalMs is when a member is to send its next heartbeat.
func (g *Group[M]) HeartbeatIntervalMs() int32 {
	ms := int32(g.Number(g.kind.HeartbeatInterval))
	if g.jobs > 0 {
		return min(ms, busyHeartbeatMs)
	}
	return ms
}

// Offload runs work as a job, which must not touch the group, and then done on the shard's queue.
func (g *Group[M]) Offload(name string, work, done func()) {
	g.jobs++
	g.Shard.Env().Go(name, func() {
		work()
		g.Shard.Post(name, func() { g.jobs--; done() })
	})
}

// UpdateTarget computes the target assignment of the group epoch, unless it exists or the last one
// is younger than the assignment interval (KIP-1263). A large one is computed by a job and takes
// effect later. prepare may reorder the members.
func (g *Group[M]) UpdateTarget(prepare func([]*Member[M]) Plan) error {
	if g.TargetEpoch >= g.Epoch || g.assigning {
		return nil
	}
	if age := g.Shard.Now().UnixMilli() - g.TargetTimeMs; age >= 0 && age < g.Number(g.kind.AssignmentInterval) {
		return nil
	}
	members, epoch := g.Sorted(), g.Epoch
	plan := prepare(members)
	// Work on the queue delays each waiting event. In a wave of joins, one job also covers many epochs.
	if plan.Work*max(g.Shard.Backlog(), 1) <= InlineWork {
		return g.installTarget(epoch, members, plan.Run())
	}
	var targets []Assignment
	g.assigning = true
	g.Offload("target assignment", func() { targets = plan.Run() }, func() {
		// All members may have left meanwhile, or the group may be deleted or classic again.
		g.assigning = false
		if g.IsEmpty() || g.TargetEpoch >= epoch {
			return
		}
		if err := g.installTarget(epoch, members, targets); err != nil { // the next heartbeat retries
			g.Shard.Logger().Warn("Could not write a target assignment", "group", g.ID, "epoch", epoch, "error", err)
		}
	})
	return nil
}

// installTarget writes the targets of an epoch, even if the group epoch has grown since: a group
// whose members keep changing would otherwise never get an assignment.
//
// The records need not share a batch, however large the group: the last one completes the
// assignment, and until then Reconcile keeps overlapping targets from having two owners.
func (g *Group[M]) installTarget(epoch int32, members []*Member[M], targets []Assignment) error {
	for i, m := range members {
		if err := g.Apply(g.targetChange(m, targets[i])...); err != nil {
			return err
		}
	}
	g.Shard.Logger().Info("Computed a target assignment", "group", g.ID, "type", g.kind.Name, "epoch", epoch, "members", len(members))
	return g.Apply(g.protocol.TargetEpochRecord(epoch, g.Shard.Now().UnixMilli()))
}

// targetChange gives a target to m, or to the static member that has replaced it.
func (g *Group[M]) targetChange(m *Member[M], target Assignment) []coordinator.Record {
	if g.Members[m.ID] != m {
		if m = g.static[m.InstanceID]; m == nil {
			return nil
		}
	}
	if old, ok := g.Targets[m.ID]; ok && old.Equal(target) {
		return nil
	}
	return []coordinator.Record{g.protocol.TargetRecord(m.ID, target)}
}
