package ottlatest

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/memnet"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/record"
)

// Start starts a cluster, and returns when all its nodes and topics are usable. The cluster stops
// when the test ends.
func Start(t testing.TB, opts ...Option) *Cluster {
	t.Helper()
	c := &Cluster{t: t, clusterState: &clusterState{owner: t}}
	t.Cleanup(func() {
		c.Close()
		c.removeData()
		if c.inBubble {
			// A closed client may still sleep in a backoff, as Sarama does. The clock stops when the
			// test ends, so synctest would report that goroutine as deadlocked.
			time.Sleep(time.Minute)
		}
	})
	c.check(c.start(t.Output(), opts))
	return c
}

// New starts a cluster that belongs to no test, for use in TestMain. The caller must call
// [Cluster.Close]. The nodes log to standard error.
//
// Each test gets its handle from [Cluster.For]. The methods of the handle that New returns have no
// test to fail, so they panic instead.
func New(opts ...Option) (*Cluster, error) {
	c := &Cluster{t: noTest{}, clusterState: &clusterState{}}
	if err := c.start(os.Stderr, opts); err != nil {
		c.Close()
		return nil, fmt.Errorf("ottlatest: %w", err)
	}
	return c, nil
}

// For returns a handle on the same cluster whose methods fail t. Use it in tests and subtests that
// share a cluster. When t ends, the faults that it added with [Cluster.Inject] are removed. Topics,
// groups and the faults of nodes remain. A fault affects the clients of all tests, so parallel tests
// should limit theirs to a topic of their own.
//
// Each handle has its own *Node values, so compare the nodes of different handles by ID.
func (c *Cluster) For(t testing.TB) *Cluster {
	t.Helper()
	handle := &Cluster{t: t, clusterState: c.clusterState}
	handle.check(c.checkBubble())
	for _, n := range c.nodes {
		handle.nodes = append(handle.nodes, &Node{c: handle, nodeState: n.nodeState})
	}
	earlier := c.lastCrash.Load()
	t.Cleanup(func() {
		if crash := c.lastCrash.Load(); crash != earlier {
			t.Errorf("ottlatest: %v", *crash)
		}
	})
	return handle
}

// Close kills all nodes. For a cluster from [New], it also deletes their data. A cluster from
// [Start] needs no Close.
func (c *Cluster) Close() {
	if c.c != nil {
		c.c.MuteWarnings()
		for _, n := range c.nodes {
			n.Kill()
		}
		c.c.Close()
	}
	if c.owner == nil {
		c.removeData()
	}
}

func (c *Cluster) removeData() {
	if err := os.RemoveAll(c.dir); err != nil {
		c.t.Errorf("ottlatest: remove the cluster's directory: %v", err)
	}
}

func (c *Cluster) start(logOutput io.Writer, opts []Option) error {
	o, err := newOptions(opts)
	if err != nil {
		return err
	}
	c.inBubble = inBubble()
	if c.inBubble {
		if !o.inMemory {
			return errors.New("TCP would stop the clock of this synctest bubble; " +
				"add the option ottlatest.InMemory(), and connect clients through Cluster.DialContext")
		}
		record.StopSharing()
	}
	c.log = slog.New(slog.NewTextHandler(logOutput, &slog.HandlerOptions{Level: o.level}))
	if err := c.format(o); err != nil {
		return err
	}
	if err := c.within(c.c.Start); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	if err := c.createACLs(o.acls); err != nil {
		return err
	}
	for _, t := range o.topics {
		if err := c.createTopic(t); err != nil {
			return err
		}
	}
	return nil
}

// format chooses the nodes' addresses and creates their directories.
func (c *Cluster) format(o options) (err error) {
	if c.dir, err = os.MkdirTemp("", "ottlatest-"); err != nil {
		return err
	}
	if o.inMemory {
		c.memory = new(memnet.Network)
	}
	c.c, err = cluster.New(cluster.Options{
		Dir: c.dir, IsTemporary: true, Brokers: o.brokers, Controllers: o.controllers,
		Memory: c.memory, Security: o.security, Settings: o.settings,
		Logger:  func(n *cluster.Node) *slog.Logger { return c.log.With("node", n.ID) },
		Env:     func(n *cluster.Node, o real.Options) env.Env { return c.findNode(n.ID).newEnv(o) },
		OnFault: func(n *cluster.Node, err error) { c.findNode(n.ID).onCrash(err) },
	})
	if err != nil {
		return err
	}
	for _, n := range c.c.Nodes {
		c.nodes = append(c.nodes, &Node{c: c, nodeState: &nodeState{n: n}})
	}
	return nil
}

// reporter is the part of testing.TB that a Cluster uses.
type reporter interface {
	Helper()
	Cleanup(func())
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// noTest is the reporter of the handle that New returns.
type noTest struct{}

func (noTest) Helper()                           {}
func (noTest) Cleanup(func())                    {}
func (noTest) Errorf(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
func (noTest) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
