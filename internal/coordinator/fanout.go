package coordinator

import "sync/atomic"

// Gather collects results that arrive in any order, from any goroutine, and hands them over in order.
type Gather[T any] struct {
	results []T
	left    atomic.Int64
	done    func([]T)
}

// NewGather calls done when n results are set: at once if n is 0.
func NewGather[T any](n int, done func([]T)) *Gather[T] {
	g := &Gather[T]{results: make([]T, n), done: done}
	g.left.Store(int64(n))
	if n == 0 {
		done(nil)
	}
	return g
}

// Set stores result i. It must be called once for each.
func (g *Gather[T]) Set(i int, v T) {
	g.results[i] = v
	if g.left.Add(-1) == 0 {
		g.done(g.results)
	}
}

// Each starts work for all items at once, and calls done with the results in the order of the items.
func Each[T, R any](items []T, work func(item T, done func(R)), done func([]R)) {
	all := NewGather(len(items), done)
	for i, item := range items {
		work(item, func(r R) { all.Set(i, r) })
	}
}
