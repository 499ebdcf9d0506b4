package node

import (
	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// Tier returns the broker's remote tier, or nil.
func (n *Node) Tier() *tiered.Manager { return n.tier }

// brokerPublishers puts the remote tier after the broker, whose replicas it looks up.
func (n *Node) brokerPublishers() []image.Publisher {
	if n.tier == nil {
		return n.broker.Publishers()
	}
	return append(n.broker.Publishers(), n.tier)
}

// tierHost implements tiered.Host.
type tierHost struct{ n *Node }

func (h tierHost) Send(to int32, req protocol.Request, version int16, done func(protocol.Response, error)) {
	broker.GroupHost(h.n.Broker).Send(to, req, version, done)
}

func (h tierHost) CreateTopic(topic protocol.CreateTopicsRequestCreatableTopic, done func(error)) {
	broker.GroupHost(h.n.Broker).CreateTopics(nil, []protocol.CreateTopicsRequestCreatableTopic{topic}, done)
}

func (h tierHost) Replica(id catalog.PartitionID) tiered.Replica {
	if p, err := h.n.replicas.PartitionByID(id.TopicID, id.Partition); err == nil {
		return p
	}
	return nil
}
