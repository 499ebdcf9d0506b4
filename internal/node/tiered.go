package node

import (
	"errors"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// Tier returns the manager of tiered storage, or nil if tiered storage is disabled.
func (n *Node) Tier() *tiered.Manager { return n.tier }

// brokerPublishers returns the image publishers of the broker role. Tiered storage comes last,
// because it looks up the replicas that the broker's publishers create.
func (n *brokerRole) brokerPublishers() []image.Publisher {
	publishers := append([]image.Publisher{n.mirrors.Guard()}, n.broker.Publishers()...)
	publishers = append(publishers, &hazardPublisher{n: n.Node}, n.reporter.Publisher(), n.usage, n.mirrors, &n.applied)
	if n.tier != nil {
		publishers = append(publishers, n.tier)
	}
	if n.leadership != nil {
		publishers = append(publishers, n.leadership)
	}
	return publishers
}

// tierHost implements tiered.Host.
type tierHost struct{ n *Node }

func (h tierHost) Send(to int32, req protocol.Request, version int16, done func(protocol.Response, error)) {
	h.n.asBroker.coordinators.Send(to, req, version, done)
}

func (h tierHost) RunsOttla(broker int32, done func(bool, error)) {
	h.n.asBroker.coordinators.RunsOttla(broker, done)
}

func (h tierHost) CreateTopic(topic protocol.CreateTopicsRequestCreatableTopic, done func(error)) {
	h.n.asBroker.coordinators.CreateTopics(nil, []protocol.CreateTopicsRequestCreatableTopic{topic}, done)
}

// MetadataHighWatermark asks the active controller for the high watermark of the metadata log.
//
// If the broker's principal is not authorized to describe the quorum, this method returns the high
// watermark that this node has learned from its own metadata fetches, provided that the broker is
// ready. That value is recent enough: the controller's refusal and the successful heartbeats both
// show that the broker is not cut off from the controller.
func (h tierHost) MetadataHighWatermark(done func(int64, error)) {
	h.n.asBroker.broker.MetadataHighWatermark(func(end int64, err error) {
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			end, err = h.n.quorum.HighWatermark(), h.n.asBroker.broker.NotReady()
		}
		done(end, err)
	})
}

func (h tierHost) Replica(id catalog.PartitionID) tiered.Replica {
	if p, err := h.n.asBroker.replicas.PartitionByID(id.TopicID, id.Partition); err == nil {
		return p
	}
	return nil
}
