package assignor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
)

func taskList(subtopology string, n int) (tasks []unit) {
	for i := range int32(n) {
		tasks = append(tasks, unit{Key: subtopology, Partition: i})
	}
	return tasks
}

// instances makes the workers of processes with so many threads, in random order.
func instances(r *rand.Rand, threads ...int) (workers []Worker) {
	for i, n := range threads {
		workers = append(workers, slices.Repeat([]Worker{{Process: fmt.Sprint(i)}}, n)...)
	}
	r.Shuffle(len(workers), func(i, j int) { workers[i], workers[j] = workers[j], workers[i] })
	return workers
}

// checkSpread wants each task once, and each process and worker within one task of its share.
func checkSpread(t *testing.T, workers []Worker, result []assignment, tasks []unit) {
	t.Helper()
	threads, counts, seen := map[string]int{}, map[string]int{}, map[unit]bool{}
	for i, w := range workers {
		own, _ := result[i].Split(func(u unit) bool { return slices.Contains(tasks, u) })
		threads[w.Process]++
		counts[w.Process] += len(own)
		for _, e := range own {
			seen[e.Unit] = true
		}
		if len(own) > ceilDiv(len(tasks), len(workers)) {
			t.Fatalf("worker %d has %d of %d tasks: %v", i, len(own), len(tasks), result)
		}
	}
	total := 0
	for p, n := range counts {
		if total += n; n > ceilDiv(len(tasks)*threads[p], len(workers)) {
			t.Fatalf("%d tasks: processes with the threads %v have %v", len(tasks), threads, counts)
		}
	}
	if total != len(tasks) || len(seen) != len(tasks) {
		t.Fatalf("%d tasks, but %d are assigned, %d of them different", len(tasks), total, len(seen))
	}
}

func TestTasksAreSpreadOverProcesses(t *testing.T) {
	for seed := range uint64(20) {
		workers, tasks := instances(rand.New(rand.NewPCG(seed, 0)), 8, 8, 8), taskList("0", 6)
		checkSpread(t, workers, Tasks(workers, tasks, nil, 1), tasks)
		checkSpread(t, workers, Tasks(workers, nil, tasks, 0), tasks)
	}
}

func TestTasksReturnToTheirState(t *testing.T) {
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		threads := make([]int, 2+r.IntN(5))
		for i := range threads {
			threads[i] = 1 + r.IntN(1+int(seed%4))
		}
		workers, stateful, stateless, standbys := instances(r, threads...), taskList("0", 1+r.IntN(24)), taskList("1", r.IntN(9)), r.IntN(3)
		assign := func() []assignment {
			result := Tasks(workers, stateful, stateless, standbys)
			checkSpread(t, workers, result, stateful)
			checkSpread(t, workers, result, slices.Concat(stateful, stateless))
			return result
		}
		stored := map[string]map[unit]int64{}
		for i, a := range assign() {
			if stored[workers[i].Process] == nil {
				stored[workers[i].Process] = map[unit]int64{}
			}
			for _, e := range a {
				if e.Key == "0" {
					stored[workers[i].Process][e.As(membership.Active)] = r.Int64N(2)
				}
			}
		}
		workers = instances(r, threads...)
		for i, w := range workers {
			workers[i].Stored = stored[w.Process]
		}
		if seed%2 == 0 { // one worker came back first, and got everything
			workers[0].Previous = Tasks(workers[:1], stateful, stateless, 0)[0]
		}
		restarted := assign()
		for i, a := range restarted {
			for _, e := range a {
				_, has := workers[i].Stored[e.Unit]
				if ran := seed%2 == 0 && workers[i].Process == workers[0].Process; e.Key == "0" && e.Role == membership.Active && !has && !ran {
					t.Fatalf("seed %d: task %v went to a process without its state", seed, e)
				}
			}
			workers[i].Previous = a
		}
		for i, a := range assign() {
			if !slices.EqualFunc(a.Runs(membership.Active), restarted[i].Runs(membership.Active), func(x, y membership.Run) bool { return slices.Equal(x.Partitions, y.Partitions) }) {
				t.Fatalf("seed %d: worker %d has %v after %v", seed, i, a, restarted[i])
			}
		}
	}
}

// BenchmarkTasks is a restart of 500 instances with 10,000 tasks and the state of one standby each.
func BenchmarkTasks(b *testing.B) {
	r, tasks := rand.New(rand.NewPCG(1, 0)), taskList("0", 10_000)
	workers := instances(r, slices.Repeat([]int{1}, 500)...)
	for i, a := range Tasks(workers, tasks, nil, 1) {
		workers[i].Stored = map[unit]int64{}
		for _, e := range a {
			workers[i].Stored[e.As(membership.Active)] = r.Int64N(2)
		}
	}
	for b.Loop() {
		Tasks(workers, tasks, nil, 1)
	}
}
