package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/ottla-io/ottla/internal/cluster/inject"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/process"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/observe/console"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

// The states of a node in the lab.
const (
	running  = "running"
	starting = "starting"
	stopping = "stopping"
	stopped  = "stopped"
	killed   = "killed"
	frozen   = "frozen"
	isolated = "isolated"
	diskHung = "disk hung"
	diskFull = "disk full"
)

// actions lists what can be done in each state.
var actions = map[string][]string{
	running: {"kill", "freeze", "isolate", "hang disk", "fill disk", "stop"}, starting: {"kill"}, stopping: {"kill"},
	stopped: {"start", "corrupt"}, killed: {"start"}, frozen: {"thaw", "kill"}, isolated: {"reconnect", "kill"},
	diskHung: {"heal disk", "kill"}, diskFull: {"heal disk", "kill"},
}

// lab implements console.Lab.
type lab struct {
	c     *Cluster
	rules inject.Rules
	token string // see console.Options.LabToken

	mu       sync.Mutex
	subjects map[int32]*subject
	vantage  *inspect.Inspector

	faults      []labFault
	lastFaultID int
}

// subject is a node's current incarnation.
type subject struct {
	env        *process.Env
	state, err string
}

// newLab gives the nodes envs that can be frozen and killed.
func newLab(c *Cluster) *lab {
	l := &lab{c: c, token: rand.Text(), subjects: map[int32]*subject{}}
	for _, n := range c.Nodes {
		l.subjects[n.ID] = &subject{state: running}
	}
	c.o.Env = func(n *Node, o real.Options) env.Env { // under mu, or before there is a console
		s := l.subjects[n.ID]
		s.env = process.New(o, process.Options{
			Intercept: func(socket process.Socket) process.Interceptor { return l.rules.Intercept(socket, n.TopicName) },
		})
		return s.env
	}
	if onFault := c.o.OnFault; onFault != nil {
		c.o.OnFault = func(n *Node, err error) {
			if !errors.Is(err, process.ErrKilled) {
				onFault(n, err)
			}
		}
	}
	return l
}

// OpenConsole opens the console of a started cluster with Options.Lab. It outlives each node, and
// must be closed before the cluster.
func (c *Cluster) OpenConsole(listener string) (*console.Console, error) {
	return console.Open(console.Options{Listener: listener, Node: c.lab.bestView, Lab: c.lab, LabToken: c.lab.token})
}

// bestView returns a node that runs, a broker if possible; without one, the last that did.
func (l *lab) bestView() *inspect.Inspector {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, state := range []string{running, diskFull, stopping, diskHung, isolated} {
		for _, n := range l.c.Nodes {
			if i := n.Inspector(); i != nil && l.subjects[n.ID].state == state {
				l.vantage = i
				return i
			}
		}
	}
	return l.vantage
}

// Nodes lists the nodes, brokers first.
func (l *lab) Nodes() (all []console.LabNode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.c.Nodes {
		s, role := l.subjects[n.ID], "Controller"
		if n.Broker {
			role = "Broker"
		}
		all = append(all, console.LabNode{
			ID: n.ID, Role: role, State: s.state, Error: s.err, Actions: actions[s.state],
			IsChanging: s.state == starting || s.state == stopping,
		})
	}
	return all
}

// Do does not wait for a start or a shutdown, which may need a quorum.
func (l *lab) Do(id int32, action string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.subjects[id]
	if s == nil {
		return fmt.Errorf("there is no node %d", id)
	}
	if !slices.Contains(actions[s.state], action) {
		return fmt.Errorf("node %d is %s, so %.20q does not apply; use %s", id, s.state, action, strings.Join(actions[s.state], ", "))
	}
	n := l.c.Nodes[slices.IndexFunc(l.c.Nodes, func(n *Node) bool { return n.ID == id })]
	switch action {
	case "kill":
		s.kill(n, killed)
	case "freeze":
		s.env.Freeze()
		s.state = frozen
	case "isolate":
		s.env.CutOff()
		s.state = isolated
	case "hang disk":
		s.env.HangDisk()
		s.state = diskHung
	case "fill disk":
		s.env.FillDisk()
		s.state = diskFull
		go n.CheckDiskSpace()
	case "thaw", "reconnect":
		s.heal()
	case "heal disk":
		s.heal()
		go n.CheckDiskSpace()
	case "corrupt":
		return n.corruptAny()
	case "stop":
		s.state = stopping
		go l.finish(n, s, stopped, func() error { n.Stop(); return nil })
	case "start":
		s = &subject{state: starting}
		l.subjects[id] = s
		go l.finish(n, s, running, n.launch())
	}
	return nil
}

// finish waits for a start or a shutdown, which a kill may overtake.
func (l *lab) finish(n *Node, s *subject, state string, wait func() error) {
	err := wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case s.state == killed:
	case err != nil:
		s.kill(n, stopped)
		s.err = err.Error()
	case state == stopped:
		s.kill(n, stopped) // the connections that are still closing
	default:
		s.state = state
	}
}

func (s *subject) kill(n *Node, state string) {
	if n.Forget(); s.env != nil {
		s.env.Kill()
	}
	s.state = state
}

func (s *subject) heal() {
	s.env.Thaw()
	s.env.Reconnect()
	s.env.ResumeDisk()
	s.state = running
}

// Kill ends the nodes of a cluster with Options.Lab at once. It must not overlap with Launch or Start.
func (c *Cluster) Kill() {
	c.MuteWarnings()
	c.lab.mu.Lock()
	defer c.lab.mu.Unlock()
	for _, n := range c.Nodes {
		c.lab.subjects[n.ID].kill(n, killed)
	}
}

// close undoes the faults that would block a clean shutdown. Without a quorum it kills the nodes,
// because a broker would wait minutes for its controlled shutdown.
func (l *lab) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.faults {
		l.rules.Remove(f.rule)
	}
	margin := 0 // running voters minus the others
	for _, n := range l.c.Nodes {
		s := l.subjects[n.ID]
		if s.state == frozen || s.state == isolated || s.state == diskHung || s.state == diskFull {
			s.heal()
		}
		if n.Controller && (s.state == running || s.state == starting) {
			margin++
		} else if n.Controller {
			margin--
		}
	}
	for _, n := range l.c.Nodes {
		if margin <= 0 {
			l.subjects[n.ID].kill(n, killed)
		}
	}
}
