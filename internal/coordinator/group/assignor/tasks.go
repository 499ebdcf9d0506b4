package assignor

import (
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
)

// Worker is a member of a streams group.
type Worker struct {
	Process  string
	Tags     []string   // its values of the rack-aware tags
	Previous assignment // its last target
	Stored   assignment // tasks for which it has local state
}

// Tasks balances the active tasks, first the stateful ones by themselves, and gives each stateful
// task up to standbys copies in other processes. A task stays where it was; if its worker is gone,
// it goes to one that has its state.
func Tasks(workers []Worker, stateful, stateless []unit, standbys int) []assignment {
	b := newBalancer(membership.Map(workers, func(w Worker) Member { return Member{Previous: w.Stored} }))
	everybody := make([]int, len(workers))
	for _, role := range []membership.Role{membership.Warmup, membership.Standby, membership.Active} {
		for i, w := range workers {
			everybody[i] = i
			for _, e := range w.Previous {
				if e.Role == role {
					b.owner[e.As(membership.Active)] = i
				}
			}
		}
	}
	b.distribute(&pool{stateful, everybody})
	active := slices.Clone(b.finish())
	b.distribute(&pool{stateless, everybody})
	quota := ceilDiv(len(stateless)+len(stateful)*(1+standbys), len(workers))
	for owner, tasks := range active {
		for _, task := range tasks {
			b.placeStandbys(workers, task.As(membership.Standby), owner, standbys, quota)
		}
	}
	return b.finish()
}

func (b *balancer) placeStandbys(workers []Worker, task unit, owner, n, quota int) {
	for holders := []Worker{workers[owner]}; len(holders) <= n; {
		best, bestCost := -1, [3]int{}
		for i, w := range workers {
			if slices.ContainsFunc(holders, func(h Worker) bool { return h.Process == w.Process }) {
				continue
			}
			cost := [3]int{sharedTags(w, holders), 1, b.load[i]}
			if b.load[i] < quota && (w.Previous.Has(task) || w.Previous.Has(task.As(membership.Active))) {
				cost[1] = 0
			}
			if best < 0 || slices.Compare(cost[:], bestCost[:]) < 0 {
				best, bestCost = i, cost
			}
		}
		if best < 0 {
			return
		}
		b.add(best, task)
		b.load[best]++
		holders = append(holders, workers[best])
	}
}

func sharedTags(w Worker, others []Worker) (n int) {
	for _, o := range others {
		for i, tag := range w.Tags {
			if tag == o.Tags[i] {
				n++
			}
		}
	}
	return n
}
