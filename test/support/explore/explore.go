// Package explore visits every state of a model, shortest histories first. The tests of the quorum, of
// elections and of replication call it. It never judges a state: its caller does.
package explore

import (
	"hash/maphash"
	"iter"
	"slices"
)

// Search is a breadth-first search over states S, between which steps T lead. It keeps only two levels of
// states, and for each earlier state a 128-bit fingerprint and how it was reached.
type Search[S comparable, T any] struct {
	First S
	// Successors calls visit for each state that can follow s, always in the same order.
	Successors func(s S, visit func(T, S))

	origins []origin // by the number of the state
}

// origin says which successor of which state a state is.
type origin struct{ parent, successor int32 }

// States yields each state once, with its number.
func (x *Search[S, T]) States(yield func(int, S) bool) {
	seeds := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	seen := map[[2]uint64]struct{}{}
	var next []S
	add := func(s S, from origin) {
		seen[[2]uint64{maphash.Comparable(seeds[0], s), maphash.Comparable(seeds[1], s)}] = struct{}{}
		if len(seen) > len(x.origins) {
			next = append(next, s)
			x.origins = append(x.origins, from)
		}
	}
	var from origin
	visit := func(_ T, s S) {
		add(s, from)
		from.successor++
	}
	x.origins = nil
	add(x.First, origin{})
	for len(next) > 0 {
		level := next
		next = nil
		for _, s := range level {
			if !yield(int(from.parent), s) {
				return
			}
			x.Successors(s, visit)
			from = origin{parent: from.parent + 1}
		}
	}
}

// Len returns how many states have been found.
func (x *Search[S, T]) Len() int { return len(x.origins) }

// History yields the steps of a shortest way to the state with that number, each with the state after it.
func (x *Search[S, T]) History(number int) iter.Seq2[T, S] {
	var choices []int32
	for ; number > 0; number = int(x.origins[number].parent) {
		choices = append(choices, x.origins[number].successor)
	}
	return func(yield func(T, S) bool) {
		state := x.First
		for _, choice := range slices.Backward(choices) {
			var steps []T
			var states []S
			x.Successors(state, func(step T, s S) {
				steps = append(steps, step)
				states = append(states, s)
			})
			state = states[choice]
			if !yield(steps[choice], state) {
				return
			}
		}
	}
}
