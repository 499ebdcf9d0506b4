package node

import (
	"github.com/ottla-io/ottla/internal/broker/usage"
	"github.com/ottla-io/ottla/internal/controller/balancer"
)

// wireBalancer creates the parts of continuous balancing that the node's roles need.
func (n *Node) wireBalancer() {
	o := usage.Options{
		Env: n.env, Config: n.cfg, Replicas: n.replicas, BrokerEpoch: n.brokerEpoch, Conditions: n.conditions,
		Dialer: n.controllerDialer(), ControllerAddress: n.quorum.ControllerAddress,
	}
	if n.ctrl != nil {
		n.balancer = balancer.New(balancer.Options{Env: n.env, Config: n.cfg, Controller: n.ctrl, Conditions: n.conditions})
		o.Local = n.balancer.Usage
	}
	if n.broker != nil {
		n.usage = usage.New(o)
	}
}

func (n *Node) closeBalancer() {
	if n.balancer != nil {
		n.balancer.Close()
	}
	if n.usage != nil {
		n.usage.Close()
	}
}

// Balancer returns the node's continuous balancer, or nil without the controller role.
func (n *Node) Balancer() *balancer.Balancer { return n.balancer }
