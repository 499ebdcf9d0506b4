package assignor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
)

// sized is topics whose names are their partition counts, with an optional suffix after a dot.
func sized(topic string) (a assignment) {
	count, _, _ := strings.Cut(topic, ".")
	n, _ := strconv.Atoi(count)
	for p := range int32(n) {
		a = a.Append(membership.Active, topic, []int32{p})
	}
	return a
}

// churn runs an assignor on groups whose members come and go.
func churn(assign func([]Member, Partitions) []assignment, sameTopics bool, check func([]Member, []assignment, map[unit][]int)) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var members []Member
		topics := []string{fmt.Sprint(1+random.IntN(20), ".a"), fmt.Sprint(random.IntN(4), ".b"), "2.c"}
		for range 25 {
			if i := random.IntN(3 * (len(members) + 1)); i < len(members) && len(members) > 1 {
				members = slices.Delete(members, i, i+1)
			} else {
				members = append(members, Member{Topics: slices.DeleteFunc(slices.Clone(topics), func(string) bool { return !sameTopics && random.IntN(2) == 0 })})
			}
			result, owners := assign(members, sized), map[unit][]int{}
			for topic := range subscribers(members) {
				for _, e := range sized(topic) {
					owners[e.Unit] = nil
				}
			}
			for i, a := range result {
				for _, e := range a {
					owners[e.Unit] = append(owners[e.Unit], i)
				}
			}
			check(members, result, owners)
			for i := range members {
				members[i].Previous = result[i]
			}
		}
	}
}

func TestUniform(t *testing.T) {
	for _, sameTopics := range []bool{true, false} {
		churn(Uniform, sameTopics, func(members []Member, result []assignment, owners map[unit][]int) {
			for u, o := range owners {
				if len(o) != 1 || !slices.Contains(members[o[0]].Topics, u.Key) {
					t.Fatalf("%v went to %v of %v", u, o, members)
				}
				for _, other := range subscribers(members)[u.Key] {
					if len(result[other])+1 < len(result[o[0]]) {
						t.Fatalf("%v should move from member %d to %d: %v", u, o[0], other, result)
					}
				}
			}
			for i, m := range members {
				if lost := len(m.Previous.Without(result[i])); sameTopics && lost != max(len(m.Previous)-len(result[i]), 0) {
					t.Fatalf("needless movement from %v to %v", m.Previous, result[i])
				}
			}
		})
	}
}

func TestTasks(t *testing.T) {
	tasks := coordinator.ListField(sized("8"), func(e membership.Entry) unit { return e.Unit })
	workers := []Worker{{Process: "a", Tags: []string{"x"}}, {Process: "b", Tags: []string{"x"}}, {Process: "c", Tags: []string{"y"}}, {Process: "c", Tags: []string{"y"}}}
	first := Tasks(workers, tasks, nil, 1)
	for _, task := range tasks {
		holder := func(u unit) int { return slices.IndexFunc(first, func(a assignment) bool { return a.Has(u) }) }
		if active, standby := holder(task), holder(task.As(membership.Standby)); standby < 0 || active/2 == standby/2 || len(first[active]) != 4 {
			t.Fatalf("task %v is active on %d, standby on %d: %v", task, active, standby, first)
		}
	}
	for i := range workers {
		workers[i].Previous = first[i]
	}
	if again := Tasks(workers, tasks, nil, 1); !slices.EqualFunc(first, again, assignment.Equal) {
		t.Errorf("tasks moved without a reason: %v, then %v", first, again)
	}
	for i, a := range Tasks(workers[1:], tasks, nil, 0) {
		for _, e := range a.Without(first[i+1]) {
			if !first[i+1].Has(e.As(membership.Standby)) {
				t.Errorf("task %v failed over to a worker without its state", e)
			}
		}
	}
	if got := Tasks(workers[2:], tasks, nil, 2); len(got[0])+len(got[1]) != len(tasks) {
		t.Errorf("standbys in the process of their active task: %v", got)
	}
}

// BenchmarkUniform is one member joining 499 others on 10,000 partitions.
func BenchmarkUniform(b *testing.B) {
	var topics []string
	for i := range 100 {
		topics = append(topics, fmt.Sprint("100.", i))
	}
	members := slices.Repeat([]Member{{Topics: topics}}, 500)
	for i, a := range Uniform(members[1:], sized) {
		members[i].Previous = a
	}
	for b.Loop() {
		Uniform(members, sized)
	}
}

func subscribers(members []Member) map[string][]int {
	byTopic := make(map[string][]int)
	for i, m := range members {
		for _, topic := range m.Topics {
			byTopic[topic] = append(byTopic[topic], i)
		}
	}
	return byTopic
}
