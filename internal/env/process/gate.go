package process

import "sync"

// gate is the point that every callback of a node passes before it runs. It blocks the callbacks
// while the node is frozen or cut off from the network, and drops them after a kill.
type gate struct {
	inBubble bool // see bubble.go

	mu       sync.Mutex
	changed  sync.Cond
	frozen   bool
	diskHung bool
	diskFull bool
	killed   bool
	cutAll   bool            // the node is cut off from the whole network
	cutAddrs map[string]bool // outbound connections to these addresses are cut off
	running  int             // callbacks in progress
	sending  int             // outgoing frames that have been neither written nor dropped
}

func newGate(inBubble bool) *gate {
	g := &gate{inBubble: inBubble, cutAddrs: map[string]bool{}}
	g.changed.L = &g.mu
	return g
}

// enter waits while the node is frozen, and while blocked is set and returns true. It returns false
// if the node was killed. Otherwise the caller runs its callback and then calls leave.
func (g *gate) enter(blocked func() bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for !g.killed && (g.frozen || blocked != nil && blocked()) {
		g.changed.Wait()
	}
	if g.killed {
		return false
	}
	g.running++
	return true
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	g.changed.Broadcast()
}

// run calls fn once the node is not frozen, unless the node was killed.
func (g *gate) run(fn func()) { g.runUnblocked(nil, fn) }

// runUnblocked is like run, and also waits while blocked is set and returns true.
func (g *gate) runUnblocked(blocked func() bool, fn func()) {
	if g.enter(blocked) {
		defer g.leave()
		fn()
	}
}

// awaitThaw blocks a running callback while the node is frozen. It returns false if the node was
// killed.
func (g *gate) awaitThaw() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.frozen && !g.killed && !g.inBubble {
		g.changed.Wait()
	}
	return !g.killed
}

// update changes the gate's state and wakes all waiters.
func (g *gate) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change()
	g.changed.Broadcast()
}

// await blocks until cond is true. cond runs with mu held.
func (g *gate) await(cond func() bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for !cond() {
		g.changed.Wait()
	}
}
