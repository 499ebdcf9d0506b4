package node

import (
	"errors"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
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
	h.n.coordinators.Send(to, req, version, done)
}

func (h tierHost) CreateTopic(topic protocol.CreateTopicsRequestCreatableTopic, done func(error)) {
	h.n.coordinators.CreateTopics(nil, []protocol.CreateTopicsRequestCreatableTopic{topic}, done)
}

// MetadataEnd returns the metadata log's high watermark. If the broker's principal may not describe
// the quorum, it uses the high watermark of its own fetches. The refusal and the working heartbeats
// then prove that the broker is not cut off.
func (h tierHost) MetadataEnd(done func(int64, error)) {
	h.n.broker.MetadataEnd(func(end int64, err error) {
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			end, err = h.n.quorum.HighWatermark(), h.n.broker.NotReady()
		}
		done(end, err)
	})
}

func (h tierHost) Replica(id catalog.PartitionID) tiered.Replica {
	if p, err := h.n.replicas.PartitionByID(id.TopicID, id.Partition); err == nil {
		return p
	}
	return nil
}
