package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/observe/console"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/monitor"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Node is one node of a cluster.
type Node struct {
	ID                 int32
	Broker, Controller bool
	Dir                string // with server.properties, and data below it
	Addr               string // of the broker, host:port
	ControllerAddr     string // of the controller, host:port
	RemoteAddr         string // what the broker advertises for Options.Remote, host:port

	remoteBindAddr string

	c      *Cluster
	cfg    *config.Node
	memory env.HeapMemory // survives a kill of the node

	mu   sync.Mutex
	life *life // nil: it does not run
}

// life is a node from its start to its end.
type life struct {
	env  env.Env
	node *node.Node
	over chan struct{}    // closed when it was given up without shutting down
	http *monitor.Monitor // nil without ottla.http.listener

	inspector *inspect.Inspector
	console   *console.Console // nil without one of its own
}

// end closes what is beside the node.
func (l *life) end() {
	if l.console != nil {
		l.console.Close()
	}
	l.inspector.Close()
	if l.http != nil {
		l.http.Close()
	}
}

// Start starts the node, and returns when it serves; at once if it runs. Errors: what node.Open says; a fault before it served;
// it was stopped or given up meanwhile.
func (n *Node) Start() error { return n.launch()() }

// launch opens the node. The function starts it, and waits until it serves.
func (n *Node) launch() (wait func() error) {
	result := make(chan error, 1)
	report := func(err error) {
		select {
		case result <- err:
		default: // the first is what counts
		}
	}
	n.mu.Lock()
	if n.life != nil {
		n.mu.Unlock()
		return func() error { return nil }
	}
	l, err := n.open(report)
	n.life = l
	n.mu.Unlock()
	return func() error {
		if err != nil {
			return err
		}
		l.node.Start(report)
		select {
		case err := <-result:
			return err
		case <-l.over:
			return errors.New("the node was killed before it served")
		}
	}
}

// open begins a life.
func (n *Node) open(report func(error)) (*life, error) {
	o := n.c.EnvOptions()
	o.NoFsync = n.c.o.IsTemporary
	if n.c.o.Logger != nil {
		o.Logger = slog.New(mutingHandler{n.c.o.Logger(n).Handler(), &n.c.isMuted})
	}
	fault := func(err error) {
		report(err)
		if n.c.o.OnFault != nil {
			n.c.o.OnFault(n, err)
		}
	}
	o.OnPanic = func(where string, reason any, stack []byte) {
		fault(fmt.Errorf("internal error in %s: %v\n%s", where, reason, stack))
	}
	l := &life{env: n.c.o.Env(n, o), over: make(chan struct{})}
	var err error
	l.node, err = node.Open(node.Options{
		Env: l.env, Config: n.cfg, Hostname: "127.0.0.1", Resources: n.c.o.Resources, Memory: &n.memory, OnFault: fault, IsStrict: true,
		Version: n.c.o.Version,
	})
	if err != nil {
		return nil, err
	}
	l.inspector = inspect.Attach(l.node)
	if addr := n.cfg.String("ottla.http.listener"); addr != "" {
		l.http, err = monitor.Open(l.inspector, addr)
	}
	if addr := n.cfg.String(console.ListenerKey); addr != "" && n.c.lab == nil && err == nil {
		l.console, err = console.OpenOn(l.inspector, addr)
	}
	if err != nil {
		l.end()
		ended := make(chan struct{})
		l.node.Shutdown(func() { close(ended) })
		<-ended // the next start needs its folders
		return nil, err
	}
	return l, nil
}

// HTTP is where the node shows its health and its metrics, host:port; empty if it does not, or does not run.
func (n *Node) HTTP() string {
	if l := n.currentLife(); l != nil && l.http != nil {
		return l.http.Addr
	}
	return ""
}

// Stop shuts the node down in order, and returns when that is done. It returns at once if the node does not run.
func (n *Node) Stop() {
	l := n.currentLife()
	if l == nil {
		return
	}
	done := make(chan struct{})
	l.node.Shutdown(func() { close(done) })
	select {
	case <-done:
		l.inspector.SaveHistory()
	case <-l.over:
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life == l {
		l.end()
		n.life = nil
	}
}

// Forget takes the node for not running: its env was killed. Who waits for it does not wait any longer.
func (n *Node) Forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life != nil {
		close(n.life.over)
		n.life.end()
		n.life = nil
	}
}

// Running says whether the node was started, and neither stopped nor forgotten.
func (n *Node) Running() bool { return n.currentLife() != nil }

// currentLife returns nil if the node does not run.
func (n *Node) currentLife() *life {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.life
}

// QuorumLeader returns the node that leads the highest epoch with a known leader, or nil. A deposed
// leader takes a moment to learn of its successor.
func (c *Cluster) QuorumLeader() (leader *Node) {
	newest := int32(-1)
	for _, n := range c.Nodes {
		known := n.leaderAndEpoch()
		if known.LeaderID >= 0 && known.Epoch > newest {
			newest, leader = known.Epoch, nil
		}
		if known.LeaderID == n.ID && known.Epoch == newest {
			leader = n
		}
	}
	return leader
}

func (n *Node) leaderAndEpoch() raft.LeaderAndEpoch {
	l := n.currentLife()
	if l == nil {
		return raft.LeaderAndEpoch{LeaderID: -1}
	}
	return l.node.Quorum().LeaderAndEpoch()
}

// CheckDiskSpace makes a running node measure its free disk space now.
func (n *Node) CheckDiskSpace() {
	if l := n.currentLife(); l != nil {
		l.node.CheckDiskSpace()
	}
}

// Config returns the node's settings.
func (n *Node) Config() *config.Node { return n.cfg }

// Inspector returns the view into the node; nil if it does not run.
func (n *Node) Inspector() *inspect.Inspector {
	if l := n.currentLife(); l != nil {
		return l.inspector
	}
	return nil
}

// Image returns the node's metadata, which is empty unless the node is running.
func (n *Node) Image() *image.Image {
	if i := n.Inspector(); i != nil {
		return i.Node().Image()
	}
	return image.Empty
}

// TopicName returns the name of a topic, or "" if the node does not know the id.
func (n *Node) TopicName(id uuid.UUID) string {
	if t := n.Image().Topics.ByID(id); t != nil {
		return t.Name
	}
	return ""
}
