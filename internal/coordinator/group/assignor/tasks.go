package assignor

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
)

// Worker is a member of a streams group.
type Worker struct {
	Process  string
	Tags     []string       // its values of the rack-aware tags
	Previous assignment     // its last target
	Stored   map[unit]int64 // the offsets of the tasks for which it has local state
}

// Tasks balances the active tasks over the processes and their workers, first the stateful ones by
// themselves, and gives each stateful task up to standbys copies in other processes. As far as the
// balance allows, a task stays where it was, or else goes to a process that has its state.
func Tasks(workers []Worker, stateful, stateless []unit, standbys int) []assignment {
	a := newTaskAssignor(workers)
	if len(workers) == 0 {
		return a.finish()
	}
	a.placeActive(stateful)
	active := slices.Clone(a.finish())
	a.placeActive(stateless)
	quota := ceilDiv(len(stateless)+len(stateful)*(1+standbys), len(workers))
	for owner, tasks := range active {
		for _, task := range tasks {
			a.placeStandbys(task.Unit, owner, standbys, quota)
		}
	}
	return a.finish()
}

type taskAssignor struct {
	*balancer
	workers   []Worker
	processes []process
	processOf []int             // by worker
	holders   map[unit][]holder // by active task, the best first
}

func newTaskAssignor(workers []Worker) *taskAssignor {
	a := &taskAssignor{balancer: newBalancer(make([]Member, len(workers))), workers: workers, holders: map[unit][]holder{}}
	byName := map[string]int{}
	for i, w := range workers {
		p, known := byName[w.Process]
		if !known {
			p, byName[w.Process], a.processes = len(a.processes), len(a.processes), append(a.processes, process{})
		}
		a.processes[p].workers, a.processOf = append(a.processes[p].workers, i), append(a.processOf, p)
		for _, e := range w.Previous {
			task := e.As(membership.Active)
			a.holders[task] = append(a.holders[task], holder{i, p, e.Role, w.Stored[task]})
		}
		for task, offset := range w.Stored {
			a.holders[task] = append(a.holders[task], holder{i, p, storedOnly, offset})
		}
	}
	for _, list := range a.holders {
		slices.SortStableFunc(list, func(x, y holder) int { return cmp.Or(cmp.Compare(x.role, y.role), cmp.Compare(y.offset, x.offset)) })
	}
	return a
}

// placeActive chooses a process for each task, and then a worker of that process.
func (a *taskAssignor) placeActive(tasks []unit) {
	for p, own := range place(a.processes, a.holders, tasks) {
		for _, task := range own {
			if i := slices.IndexFunc(a.holders[task], func(h holder) bool { return h.process == p }); i >= 0 {
				a.owner[task] = a.holders[task][i].worker
			}
		}
		a.processes[p].load += len(own)
		a.distribute(&pool{own, a.processes[p].workers})
	}
}

func (a *taskAssignor) placeStandbys(task unit, owner, n, quota int) {
	for chosen := []Worker{a.workers[owner]}; len(chosen) <= n; {
		best, bestCost := -1, [4]int{}
		for i, w := range a.workers {
			if slices.ContainsFunc(chosen, func(c Worker) bool { return c.Process == w.Process }) {
				continue
			}
			p := a.processes[a.processOf[i]]
			cost := [4]int{sharedTags(w, chosen), a.restoreCost(task, i, quota), a.load[i], p.load * len(a.workers) / len(p.workers)}
			if best < 0 || slices.Compare(cost[:], bestCost[:]) < 0 {
				best, bestCost = i, cost
			}
		}
		if best < 0 {
			return
		}
		a.add(best, task.As(membership.Standby))
		a.load[best]++
		a.processes[a.processOf[best]].load++
		chosen = append(chosen, a.workers[best])
	}
}

// restoreCost is 0 for a worker that had a task, 1 if its process has the state, and 2 otherwise.
// A worker that has reached the quota gets no preference.
func (a *taskAssignor) restoreCost(task unit, worker, quota int) int {
	cost := 2
	for _, h := range a.holders[task] {
		switch {
		case a.load[worker] >= quota:
		case h.worker == worker && h.role != storedOnly:
			return 0
		case h.process == a.processOf[worker]:
			cost = 1
		}
	}
	return cost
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
