package survey

import (
	"errors"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// ErrQuorumDenied is the QuorumErr of a user who may not describe the cluster.
var ErrQuorumDenied = errors.New("the user lacks Describe on the cluster")

// Contact is what one node has said, or why it has said nothing.
type Contact struct {
	diagnosis.Node
	// Quorum is the leader's description. A broker has it from the leader, and QuorumErr says why a node has none.
	Quorum    *condition.Quorum
	QuorumErr error
	// View says which leader a controller follows.
	View *condition.Identity
}

// Relayed returns the contact with a node that another node has asked.
func Relayed(r condition.Relayed, isController bool) Contact {
	c := Contact{Node: diagnosis.Node{ID: r.NodeID, IsController: isController, Report: r.Report, Obstacle: r.Obstacle}}
	if r.Silence != "" {
		c.Failure = &diagnosis.Failure{Step: diagnosis.Response, Detail: r.Silence}
	}
	if self := c.Self(); self != nil {
		c.ClusterID = self.ClusterID
	}
	if isController {
		c.Address, c.Quorum = r.Address, r.Quorum
		c.View = c.Self()
	}
	return c
}
