package beside

import "sync"

// turns lets one of several goroutines run at a time, in a fixed order. The first has the first turn.
type turns struct {
	mu       sync.Mutex
	changed  sync.Cond
	current  int
	finished []bool
}

func newTurns(n int) *turns {
	t := &turns{finished: make([]bool, n)}
	t.changed.L = &t.mu
	return t
}

// await blocks until it is i's turn.
func (t *turns) await(i int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.current != i {
		t.changed.Wait()
	}
}

// pass ends i's turn, and waits for its next one.
func (t *turns) pass(i int) {
	t.end(i, false /* finished */)
	t.await(i)
}

// end gives the turn to the next goroutine that has not finished.
func (t *turns) end(i int, finished bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finished[i] = finished
	for range t.finished {
		if t.current = (t.current + 1) % len(t.finished); !t.finished[t.current] {
			break
		}
	}
	t.changed.Broadcast()
}
