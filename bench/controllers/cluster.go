package main

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// cluster is three controllers, and who its brokers pretend to be.
type cluster struct {
	beside.Cluster
	active atomic.Pointer[beside.Node]
	epochs []int64 // of the brokers 1, 2, …
	topics int
}

// start formats and starts three controllers, and waits until one of them is active.
func start(dir string, k *beside.Kind) (*cluster, error) {
	c := &cluster{Cluster: beside.Cluster{Dir: dir, Kind: k}}
	if err := c.Add(beside.Separate(3, 0)...); err != nil {
		return nil, err
	}
	if err := c.Start(); err != nil {
		c.Stop()
		return nil, err
	}
	for begin := time.Now(); !c.look(); time.Sleep(2 * time.Millisecond) {
		if time.Since(begin) > time.Minute {
			err := c.waited(time.Minute, "a controller to be active")
			c.Shutdown()
			return nil, err
		}
	}
	return c, nil
}

// waited is the error of a wait that was in vain: for what, and what the controllers do meanwhile.
func (c *cluster) waited(d time.Duration, what string) error {
	return fmt.Errorf("waited %s for %s: %s", d, what, c.State())
}

func (c *cluster) leader() *beside.Node { return c.active.Load() }

// look finds the active controller: one that says so itself.
func (c *cluster) look() bool {
	for _, n := range c.Controllers {
		if !n.Running() {
			continue
		}
		if _, err := n.DescribeQuorum(time.Second); err == nil {
			c.active.Store(n)
			return true
		}
	}
	return false
}
