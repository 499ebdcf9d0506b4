package node

import (
	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/broker/report"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/controller/balancer"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/mirror"
	"github.com/ottla-io/ottla/internal/replica"
)

// Config returns the node's static settings.
func (n *Node) Config() *config.Node { return n.cfg }

// ClusterID returns the id of the node's cluster.
func (n *Node) ClusterID() string { return n.ensemble.ClusterID }

// orZero returns a role, or one without parts if the node lacks it.
func orZero[Role brokerRole | controllerRole](role *Role) *Role {
	if role == nil {
		return new(Role)
	}
	return role
}

// Broker returns the broker, or nil without the broker role.
func (n *Node) Broker() *broker.Broker { return orZero(n.asBroker).broker }

// Replicas returns the replica manager, or nil without the broker role.
func (n *Node) Replicas() *replica.Manager { return orZero(n.asBroker).replicas }

// Groups returns the group coordinator, or nil without the broker role.
func (n *Node) Groups() *group.Service { return orZero(n.asBroker).groups }

// Mirrors returns the broker's part in mirroring, or nil without the broker role.
func (n *Node) Mirrors() *mirror.Service { return orZero(n.asBroker).mirrors }

// Reporter returns the broker's reporter of faults, or nil without the broker role.
func (n *Node) Reporter() *report.Reporter { return orZero(n.asBroker).reporter }

// Controller returns the controller, or nil without the controller role.
func (n *Node) Controller() *controller.Controller { return orZero(n.asController).ctrl }

// Balancer returns the node's continuous balancer, or nil without the controller role.
func (n *Node) Balancer() *balancer.Balancer { return orZero(n.asController).balancer }
