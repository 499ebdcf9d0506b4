package assignor

import (
	"fmt"
	"slices"
	"testing"
)

// carriesEqualLoads reports whether equal traffic on the partitions can load all members equally. It routes each
// partition's traffic, one part at a time, along augmenting paths.
func carriesEqualLoads(members int, owners map[unit][]int) bool {
	carried := make([][]unit, members)
	var route func(u unit, seen []bool) bool
	route = func(u unit, seen []bool) bool {
		for _, m := range owners[u] {
			if seen[m] {
				continue
			}
			seen[m] = true
			if len(carried[m]) < len(owners) {
				carried[m] = append(carried[m], u)
				return true
			}
			if i := slices.IndexFunc(carried[m], func(other unit) bool { return route(other, seen) }); i >= 0 {
				carried[m][i] = u
				return true
			}
		}
		return false
	}
	for u := range owners {
		for range members {
			if !route(u, make([]bool, members)) {
				return false
			}
		}
	}
	return true
}

func TestShared(t *testing.T) {
	churn(Shared, true, func(members []Member, result []assignment, owners map[unit][]int) {
		few, many := min(len(owners), len(members)), max(len(owners), len(members))
		remainder := many % few
		if !carriesEqualLoads(len(members), owners) {
			t.Fatalf("equal traffic cannot load the members equally: %v", result)
		}
		if pairs := len(slices.Concat(result...)); pairs != many-remainder+remainder*few/gcd(remainder, few) {
			t.Fatalf("%d partitions and %d members make %d pairs: %v", len(owners), len(members), pairs, result)
		}
	})
}

// While one member after another joins, each partition that had a member to itself keeps as many of those as it
// can, and so does each member that had partitions to itself.
func TestSharedMovesOnlyTheRemainder(t *testing.T) {
	for partitions := 1; partitions <= 12; partitions++ {
		var members []Member
		for len(members) < 30 {
			members = append(members, Member{Topics: []string{fmt.Sprint(partitions)}})
			result, moved := Shared(members, sized), 0
			for i, m := range members[:len(members)-1] {
				kept := len(m.Previous) - len(m.Previous.Without(result[i]))
				if kept < max(partitions/len(members), 1) {
					t.Fatalf("a join has moved a member from %v to %v", m.Previous, result[i])
				}
				if !m.Previous.Equal(result[i]) {
					moved++
				}
			}
			if before := len(members) - 1; before >= partitions && moved > before%partitions {
				t.Fatalf("with %d partitions, member %d has changed %d others", partitions, len(members), moved)
			}
			for i := range members {
				members[i].Previous = result[i]
			}
		}
	}
}

func TestSharedGivesTheMembersOfALargeGroupFewPartitions(t *testing.T) {
	result := Shared(slices.Repeat([]Member{{Topics: []string{"399"}}}, 200), sized)
	owners := map[unit]float64{}
	for _, e := range slices.Concat(result...) {
		owners[e.Unit]++
	}
	for _, a := range result {
		load := 0.0
		for _, e := range a {
			load += 1 / owners[e.Unit]
		}
		if len(a) > 1+maxBlock || load > 1.03*399/200 || len(owners) != 399 {
			t.Fatalf("a member has %d of %d partitions, and the traffic of %.2f", len(a), len(owners), load)
		}
	}
}

func TestSharedLeavesNobodyOutWithUnequalSubscriptions(t *testing.T) {
	churn(Shared, false, func(members []Member, result []assignment, owners map[unit][]int) {
		for u, o := range owners {
			if len(o) == 0 || slices.ContainsFunc(o, func(m int) bool { return !slices.Contains(members[m].Topics, u.Key) }) {
				t.Fatalf("%v went to %v of %v", u, o, members)
			}
		}
		again := slices.Clone(members)
		for i := range again {
			again[i].Previous = result[i]
		}
		if next := Shared(again, sized); !slices.EqualFunc(result, next, assignment.Equal) {
			t.Fatalf("partitions moved without a reason: %v, then %v", result, next)
		}
	})
}

func TestSharedThinsOutAnAssignmentOfEverythingToEverybody(t *testing.T) {
	members := slices.Repeat([]Member{{Topics: []string{"3"}, Previous: sized("3")}}, 4)
	if result := Shared(members, sized); len(slices.Concat(result...)) != 6 {
		t.Errorf("got %v, want 6 pairs", result)
	}
}

func TestSharedGivesEachMemberAPartOfEachTopic(t *testing.T) {
	for _, a := range Shared(slices.Repeat([]Member{{Topics: []string{"2", "8"}}}, 2), sized) {
		if got := fmt.Sprint(len(a), " ", a[0].Key, " ", a[1].Key); got != "5 2 8" {
			t.Errorf("a member has %v", a)
		}
	}
}
