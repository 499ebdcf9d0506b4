package ottlatest

import (
	"errors"
	"fmt"
	"sync"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/process"
	"github.com/ottla-io/ottla/internal/env/real"
)

// Node is a broker, a controller, or both. It is responsive while it is running, unless it is
// frozen, is cut off from the whole network, or has a hung disk.
type Node struct {
	*nodeState
	c *Cluster
}

// nodeState is what all handles on a node share.
type nodeState struct {
	n *cluster.Node

	mu       sync.Mutex
	life     *process.Env // the current or last incarnation
	frozen   bool
	badDisk  bool   // the disk hangs, so the node's metadata is outdated
	endStall func() // ends the stall that HangDisk reports in a bubble; may be nil
	cut      bool
	cutFrom  map[*nodeState]bool
}

// newEnv creates the environment of the node's next incarnation. Network partitions carry over.
func (n *Node) newEnv(o real.Options) env.Env {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.frozen = false // Freeze and HangDisk may have been called on the stopped node
	n.badDisk = false
	n.life = process.New(o, process.Options{
		InBubble:  n.c.inBubble,
		Intercept: func(s process.Socket) process.Interceptor { return n.c.rules.Intercept(s, n.n.TopicName) },
	})
	if n.cut {
		n.life.CutOff()
	}
	for other := range n.cutFrom {
		n.life.CutOff(other.addrs()...)
	}
	return n.life
}

// onCrash reports a fatal error of the node, and kills it.
func (n *Node) onCrash(err error) {
	if errors.Is(err, process.ErrKilled) {
		return
	}
	err = fmt.Errorf("node %d: %w", n.ID(), err)
	n.c.lastCrash.Store(&err)
	n.c.t.Errorf("ottlatest: %v", err)
	go n.Kill()
}

// ID returns the node's ID.
func (n *Node) ID() int32 { return n.n.ID }

// Addr returns the host:port of a broker's client listener, or of a dedicated controller.
func (n *Node) Addr() string {
	if n.n.Broker {
		return n.n.Addr
	}
	return n.n.ControllerAddr
}

// addrs returns the addresses of all listeners.
func (n *nodeState) addrs() (list []string) {
	for _, a := range []string{n.n.Addr, n.n.ControllerAddr} {
		if a != "" {
			list = append(list, a)
		}
	}
	return list
}

// Dir returns the node's directory. Its logs are in the subdirectory "data".
func (n *Node) Dir() string { return n.n.Dir }

// Running reports whether the node is neither stopped nor killed. A frozen node is running.
func (n *Node) Running() bool { return n.n.Running() }

// isResponsive reports whether the node is expected to respond to requests.
func (n *Node) isResponsive() bool {
	running := n.n.Running() // not under mu, which a starting node takes while it holds its own lock
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.frozen && !n.badDisk && !n.cut && running
}

// Start restarts a stopped or killed node with its data and address, and returns when it serves
// requests. A killed broker may first have to wait for its previous session to expire. A broker
// that is cut off from the controllers cannot register, so Start fails for it.
func (n *Node) Start() {
	n.c.t.Helper()
	if err := n.c.within(n.n.Start); err != nil {
		n.c.t.Fatalf("ottlatest: start node %d: %v", n.ID(), err)
	}
}

// Stop shuts the node down cleanly: it hands over its leaderships and closes its files. Stop first
// calls Thaw, HealDisk and Reconnect.
func (n *Node) Stop() {
	n.c.t.Helper()
	n.Thaw()
	n.HealDisk()
	n.Reconnect()
	err := n.c.within(func() error { n.n.Stop(); return nil })
	n.Kill() // ends the connections that are still closing
	if err != nil {
		n.c.t.Fatalf("ottlatest: stop node %d: %v", n.ID(), err)
	}
}

// Kill stops the node at once, like kill -9. Its connections break, and its written data stays.
func (n *Node) Kill() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.frozen = false
	n.badDisk = false
	n.endStall = nil
	if n.life != nil {
		n.n.Forget()
		n.life.Kill()
	}
}

// Freeze pauses the node until Thaw, like kill -STOP. Its connections stay open, and its clock
// keeps running.
func (n *Node) Freeze() { n.freeze(true) }

// Thaw resumes a frozen node, like kill -CONT.
func (n *Node) Thaw() { n.freeze(false) }

func (n *Node) freeze(frozen bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life == nil {
		return
	}
	n.frozen = frozen
	if frozen {
		n.life.Freeze()
	} else {
		n.life.Thaw()
	}
}

// CutOff partitions the node from the given nodes or, without arguments, from all nodes and clients.
// Connections stay open, but deliver nothing until Reconnect. The partition survives a restart.
func (n *Node) CutOff(others ...*Node) {
	if len(others) == 0 {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.cut = true
		n.life.CutOff()
	}
	for _, other := range others {
		n.cutOff(other)
		other.cutOff(n)
	}
}

func (n *Node) cutOff(other *Node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cutFrom == nil {
		n.cutFrom = map[*nodeState]bool{}
	}
	n.cutFrom[other.nodeState] = true
	n.life.CutOff(other.addrs()...)
}

// Reconnect undoes CutOff. The data that was sent meanwhile is then delivered.
func (n *Node) Reconnect() {
	n.mu.Lock()
	others := n.cutFrom
	n.cutFrom, n.cut = nil, false
	n.life.Reconnect()
	n.mu.Unlock()
	for other := range others {
		other.mu.Lock()
		delete(other.cutFrom, n.nodeState)
		other.life.Reconnect(n.addrs()...)
		other.mu.Unlock()
	}
}
