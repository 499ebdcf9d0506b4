package node

import (
	"path/filepath"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/clock"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// guardedEnv is the Env of a broker that checks its clock before it deletes by age.
type guardedEnv struct {
	env.Env
	guard *clock.Guard
}

func (e guardedEnv) ExpiryTime() time.Time { return e.guard.ExpiryTime() }

// guardClock gives a broker's Env a clock.Guard, unless ottla.deletion.guard.enable is off. It runs
// before any component has the Env.
func (n *Node) guardClock() {
	if !n.cfg.HasRole(config.RoleBroker) || !n.cfg.Bool("ottla.deletion.guard.enable") {
		return
	}
	o := clock.Options{Conditions: n.conditions, HasPeers: n.hasPeers.Load}
	for _, dir := range n.cfg.LogDirs { // a running broker rewrites this file every minute
		info, err := n.env.FS().Stat(filepath.Join(dir, layout.RecoveryPointCheckpoint))
		if err == nil && info.ModTime().After(o.LastRan) {
			o.LastRan = info.ModTime()
		}
	}
	n.env = guardedEnv{n.env, clock.NewGuard(n.env, o)}
}

// clockExchange is a heartbeat channel that sends the broker's time and passes on the cluster's.
type clockExchange struct {
	channel.Sender
	n     *Node
	guard *clock.Guard
}

// exchangingClocks returns the channel for the broker's heartbeats.
func (n *Node) exchangingClocks(c channel.Sender) channel.Sender {
	if e, ok := n.env.(guardedEnv); ok {
		return clockExchange{c, n, e.guard}
	}
	return c
}

func (c clockExchange) Send(ctx *rpc.Context, req protocol.Request, version int16, done func(protocol.Response, error)) {
	if heartbeat, ok := req.(*protocol.BrokerHeartbeatRequest); ok {
		heartbeat.SetClock(c.n.env.Now())
	}
	c.Sender.Send(ctx, req, version, func(resp protocol.Response, err error) {
		var clusterTime time.Time
		if r, ok := resp.(*protocol.BrokerHeartbeatResponse); ok && r != nil {
			clusterTime = r.ClusterTime()
		}
		c.guard.Observe(clusterTime)
		for b := range c.n.Image().Cluster.Brokers() {
			if b.ID != c.n.cfg.NodeID {
				c.n.hasPeers.Store(true)
				break
			}
		}
		done(resp, err)
	})
}
