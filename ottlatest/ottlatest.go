package ottlatest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/cluster/inject"
	"github.com/ottla-io/ottla/internal/env/memnet"
)

// Cluster is a test's handle on a running cluster. Its methods fail the test with t.Fatal, so call
// them from the test's goroutine. Any goroutine may call Addrs, BootstrapServers and the dialers.
type Cluster struct {
	*clusterState
	t     reporter
	nodes []*Node
}

// clusterState is what all handles on a cluster share.
type clusterState struct {
	c         *cluster.Cluster
	owner     testing.TB // the test that called Start; nil after New
	dir       string
	log       *slog.Logger
	memory    *memnet.Network // nil without InMemory
	inBubble  bool
	rules     inject.Rules
	lastCrash atomic.Pointer[error]
}

// check fails the test if err is not nil.
func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("ottlatest: %v", err)
	}
}

// Addrs returns the host:port of each broker, whether or not it is running.
func (c *Cluster) Addrs() []string {
	var addrs []string
	for _, n := range c.Brokers() {
		addrs = append(addrs, n.Addr())
	}
	return addrs
}

// BootstrapServers returns the brokers' addresses, separated by commas.
func (c *Cluster) BootstrapServers() string { return strings.Join(c.Addrs(), ",") }

// DialContext connects to a node's address, like [net.Dialer.DialContext]. It is the only way to
// reach a cluster with the option [InMemory]; without that option it dials TCP. It does not start
// TLS: that is left to the client, or to [Cluster.DialTLSContext].
func (c *Cluster) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if err := c.checkBubble(); err != nil {
		return nil, fmt.Errorf("ottlatest: %w", err)
	}
	if c.memory == nil {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	if network != "tcp" && network != "tcp4" {
		return nil, &net.OpError{Op: "dial", Net: network, Err: net.UnknownNetworkError(network)}
	}
	return c.memory.Dial(ctx, addr)
}

// Brokers returns the brokers, sorted by ID.
func (c *Cluster) Brokers() []*Node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *Node) bool { return !n.n.Broker })
}

// Controllers returns the controllers, sorted by ID.
func (c *Cluster) Controllers() []*Node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *Node) bool { return !n.n.Controller })
}

// Node returns the node with the given ID.
func (c *Cluster) Node(id int32) *Node {
	c.t.Helper()
	n := c.findNode(id)
	if n == nil {
		c.t.Fatalf("ottlatest: there is no node %d", id)
	}
	return n
}

func (c *Cluster) findNode(id int32) *Node {
	for _, n := range c.nodes {
		if n.ID() == id {
			return n
		}
	}
	return nil
}

// ActiveController waits until a responsive controller leads the quorum, and returns it.
func (c *Cluster) ActiveController() *Node {
	c.t.Helper()
	var found *Node
	c.check(c.retry("find the active controller", func() error {
		for _, n := range c.Controllers() {
			if n.n == c.c.QuorumLeader() && n.isResponsive() {
				found = n
				return nil
			}
		}
		return errors.New("no responsive controller leads the quorum")
	}))
	return found
}
