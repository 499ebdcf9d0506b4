package node

import (
	"github.com/ottla-io/ottla/internal/replica/repair"
	"github.com/ottla-io/ottla/internal/uuid"
)

// newRepairs creates the component that finds and repairs damage in the broker's logs.
func (n *brokerRole) newRepairs() *repair.Manager {
	return repair.New(repair.Options{
		Env: n.env, Config: n.cfg, Dialer: n.brokerDialer(), Replicas: n.replicas, Logs: n.logs, Conditions: n.conditions,
		Image:          n.Image,
		HandOver:       func(topicID uuid.UUID, partition int32) { n.reporter.HandOver(topicID, partition) },
		CancelHandOver: func(topicID uuid.UUID, partition int32) { n.reporter.CancelHandOver(topicID, partition) },
	})
}
