package node

import (
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator/group"
)

// Config returns the node's static settings.
func (n *Node) Config() *config.Node { return n.cfg }

// ClusterID returns the id of the node's cluster.
func (n *Node) ClusterID() string { return n.ensemble.ClusterID }

// Groups returns the group coordinator, or nil without the broker role.
func (n *Node) Groups() *group.Service { return n.groups }
