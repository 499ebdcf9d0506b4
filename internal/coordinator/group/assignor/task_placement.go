package assignor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
)

// process is an instance of a streams application. Its workers share a state directory.
type process struct {
	workers []int
	load    int // tasks from earlier placements
}

// holder is a worker that runs a task, or has state for it.
type holder struct {
	worker, process int
	role            membership.Role // or storedOnly
	offset          int64
}

const storedOnly = membership.Warmup + 1

// placement gives each process its share of some tasks, in proportion to its workers and rounded
// either way, and keeps as many tasks with their state as that allows.
type placement struct {
	processes []process
	holders   map[unit][]holder // the best first
	tasks     [][]unit          // by process
	// Each process gets at least low tasks and at most high. spare of them can still exceed low.
	low, high []int
	spare     int
	// full marks the processes from which no chain of moves leads to free room. Its last element
	// stands for the spare room.
	full []bool
}

func place(processes []process, holders map[unit][]holder, tasks []unit) [][]unit {
	p := newPlacement(processes, holders, len(tasks))
	// In this order, what a process has to give up is not all of one subtopology.
	tasks = slices.SortedFunc(slices.Values(tasks), func(a, b unit) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), strings.Compare(a.Key, b.Key))
	})
	for _, lastRole := range []membership.Role{membership.Active, storedOnly} {
		tasks = slices.DeleteFunc(tasks, func(task unit) bool {
			h := holders[task]
			return len(h) > 0 && h[0].role <= lastRole && p.add(h[0].process, task)
		})
	}
	p.fill(slices.DeleteFunc(tasks, p.placeWithState))
	return p.tasks
}

func newPlacement(processes []process, holders map[unit][]holder, tasks int) *placement {
	n := len(processes)
	p := &placement{processes: processes, holders: holders, tasks: make([][]unit, n), spare: tasks, full: make([]bool, n+1)}
	workers := 0
	for _, x := range processes {
		workers, tasks = workers+len(x.workers), tasks+x.load
	}
	for _, x := range processes {
		low := max(tasks*len(x.workers)/workers-x.load, 0)
		p.low, p.high = append(p.low, low), append(p.high, max(ceilDiv(tasks*len(x.workers), workers)-x.load, 0))
		p.spare -= low
	}
	return p
}

func (p *placement) hasRoom(i int) bool {
	return len(p.tasks[i]) < p.low[i] || len(p.tasks[i]) < p.high[i] && p.spare > 0
}

// add gives a task to a process, if it has room.
func (p *placement) add(i int, task unit) bool {
	if !p.hasRoom(i) {
		return false
	}
	if p.tasks[i] = append(p.tasks[i], task); len(p.tasks[i]) > p.low[i] {
		p.spare--
	}
	return true
}

func (p *placement) remove(i int, task unit) {
	if len(p.tasks[i]) > p.low[i] {
		p.spare++
	}
	p.tasks[i] = slices.DeleteFunc(p.tasks[i], func(u unit) bool { return u == task })
}

// move is a step of a chain that makes room: the process to takes a task from that of the previous step.
type move struct {
	to       int
	task     *unit // nil if only spare room changes hands
	previous *move
}

// placeWithState looks for the shortest chain of moves, each to a process with the task's state,
// that makes room for a task where its state is.
func (p *placement) placeWithState(task unit) bool {
	var queue []*move
	visit := func(to int, task *unit, previous *move) {
		if !p.full[to] {
			p.full[to], queue = true, append(queue, &move{to, task, previous})
		}
	}
	for _, h := range p.holders[task] {
		visit(h.process, &task, nil)
	}
	spareRoom := len(p.processes)
	for next := 0; next < len(queue); next++ {
		switch m := queue[next]; {
		case m.to == spareRoom:
			for i := range p.processes {
				if len(p.tasks[i]) > p.low[i] {
					visit(i, nil, m)
				}
			}
		case p.hasRoom(m.to):
			p.apply(m)
			for _, m := range queue {
				p.full[m.to] = false
			}
			return true
		default:
			for _, own := range p.tasks[m.to] {
				for _, h := range p.holders[own] {
					visit(h.process, &own, m)
				}
			}
			if len(p.tasks[m.to]) < p.high[m.to] {
				visit(spareRoom, nil, m)
			}
		}
	}
	return false
}

// apply makes the moves of a chain, from its end.
func (p *placement) apply(last *move) {
	for m := last; m != nil; m = m.previous {
		if m.task == nil {
			continue
		}
		p.add(m.to, *m.task)
		if m.previous != nil {
			p.remove(m.previous.to, *m.task)
		}
	}
}

// fill deals out the tasks that cannot be with their state. Spare room goes to the least loaded.
func (p *placement) fill(tasks []unit) {
	slices.SortStableFunc(tasks, func(a, b unit) int { return strings.Compare(a.Key, b.Key) })
	open := make([]int, len(p.processes))
	for i := range open {
		open[i] = i
	}
	perWorker := func(i int) float64 {
		return float64(p.processes[i].load+p.high[i]) / float64(len(p.processes[i].workers))
	}
	slices.SortStableFunc(open, func(i, j int) int { return cmp.Compare(perWorker(i), perWorker(j)) })
	for _, limit := range [][]int{p.low, p.high} {
		for round := slices.Clone(open); len(round) > 0; {
			round = slices.DeleteFunc(round, func(i int) bool {
				if len(tasks) == 0 || len(p.tasks[i]) >= limit[i] || !p.add(i, tasks[0]) {
					return true
				}
				tasks = tasks[1:]
				return false
			})
		}
	}
}
