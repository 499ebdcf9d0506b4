package rebalance

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// cancelFlights reverts those of the moves that still run. It leaves one running that has no old
// replica in sync, since reverting it could lose records where unclean elections are enabled.
func (r *run) cancelFlights(ctx context.Context, batch []flight) error {
	if len(batch) == 0 {
		return nil
	}
	if r.cancelled == nil {
		r.cancelled, r.unstopped = map[partition][]int32{}, map[partition]bool{}
	}
	return r.retry(ctx, func() error {
		state, err := r.poll(ctx, batch)
		if err != nil {
			return err
		}
		topics, err := r.metadata(ctx, slices.Collect(maps.Keys(byTopic(partitionsOf(batch)))))
		if err != nil {
			return err
		}
		isr := map[partition][]int32{}
		for _, t := range topics {
			for _, p := range t.Partitions {
				isr[partition{*t.Topic, p.Partition}] = p.ISR
			}
		}
		targets, dirs := map[partition][]int32{}, map[int32]map[string][]partition{}
		for _, f := range batch {
			switch {
			case !f.ours(state.running):
				delete(r.unstopped, f.partition)
			case slices.ContainsFunc(f.From, func(id int32) bool { return slices.Contains(isr[f.partition], id) }):
				targets[f.partition] = nil
				delete(r.unstopped, f.partition)
			default:
				r.unstopped[f.partition] = true
				r.warn("The move of %s goes on, because none of its old replicas is in sync.", f.partition)
			}
			for _, id := range f.relocated() {
				if current, ok := state.log(f.partition, id, false); ok && state.relocating(&f, id) {
					addTo(dirs, id, state.dirs[id][current.dir].Path, f.partition) // a move to where it is ends the other
				}
			}
		}
		cancelled, err := r.reassign(ctx, targets)
		if err != nil {
			return err
		}
		// A cancellation can leave the old replicas in another order, and so with another preferred leader.
		orders := map[partition][]int32{}
		for _, f := range batch {
			if slices.Contains(cancelled, f.partition) {
				orders[f.partition] = f.From
			}
		}
		if _, err := r.reassign(ctx, orders); refused(err) { // as for a cordoned broker
			maps.Copy(r.cancelled, orders)
		} else if err != nil {
			return err
		}
		return r.moveToDirs(ctx, dirs)
	})
}

// cordonDelay bounds how long the controller may take to learn from a heartbeat that a cordon is lifted.
const cordonDelay = 10 * time.Second

// restoreOrders gives the partitions of cancelled moves their old preferred leaders, where the controller
// has refused that before. liftsCordon says that the run has just lifted a cordon, which was the cause.
func (r *run) restoreOrders(ctx context.Context, liftsCordon bool) error {
	deadline := time.Now().Add(cordonDelay)
	for pause := minPoll; len(r.cancelled) > 0; pause = min(2*pause, maxPoll) {
		if err := r.save(ctx); err != nil { // so that the metadata shows the cancellations
			return err
		}
		now, err := r.assignments(ctx, nil, slices.Collect(maps.Keys(r.cancelled)))
		if err != nil {
			return err
		}
		running, err := r.runningNow(ctx)
		if err != nil {
			return err
		}
		maps.DeleteFunc(r.cancelled, func(p partition, old []int32) bool {
			_, moves := running[p]
			ids := now[p].Replicas
			return moves || slices.Equal(ids, old) || !slices.Equal(slices.Sorted(slices.Values(ids)), slices.Sorted(slices.Values(old)))
		})
		err = r.retry(ctx, func() error { _, err := r.reassign(ctx, r.cancelled); return err })
		if !refused(err) {
			return err
		}
		if !liftsCordon || time.Now().After(deadline) {
			r.warn("Up to %s may have another preferred leader than before: %v", plural.Count(len(r.cancelled), "partition"), err)
			return nil
		}
		if err := admin.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}
