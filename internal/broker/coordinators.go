package broker

import (
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// coordinators is the part of a Broker that runs coordinators and talks to those of other brokers.
type coordinators struct {
	transactions   *txn.Service
	produceOrder   produceOrder
	peers          peers
	requestTimeout time.Duration // request.timeout.ms
}

func (b *Broker) initCoordinators(d Deps) {
	b.peers.dialer = d.PeerDialer
	b.requestTimeout = time.Duration(b.cfg.Long("request.timeout.ms")) * time.Millisecond
	b.peers.clients = make(map[peerKey]*rpc.Client)
	b.produceOrder.waiting = make(map[uint64][]func())
	b.transactions = txn.NewService(b.env, txn.NewConfig(b.cfg), clusterView{b}, Logs(b.data))
}

// Transactions is the broker's transaction coordinator.
func (b *Broker) Transactions() *txn.Service { return b.transactions }

// CloseCoordinators unloads the coordinators that the broker made, and calls done.
func (b *Broker) CloseCoordinators(done func()) {
	b.transactions.Close(func() {
		b.dropPeers(true)
		done()
	})
}

// publishToCoordinators tells the coordinators of a new image, after the partitions have seen it.
func (b *Broker) publishToCoordinators(d *image.Delta, img *image.Image) {
	if d.Brokers() != nil {
		b.dropPeers(false)
	}
	if d.Topics() == nil {
		return
	}
	b.publishElections(d, img, txn.StateTopic, b.transactions)
	if b.groups == nil {
		return
	}
	b.publishElections(d, img, group.OffsetsTopic, b.groups)
	var deleted []group.Topic
	for _, t := range d.Topics().Deleted() {
		deleted = append(deleted, group.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions))})
	}
	if len(deleted) > 0 {
		b.groups.OnTopicsDeleted(deleted)
	}
}

// electable is a coordinator that follows the leadership of its topic's partitions.
type electable interface {
	OnElection(partition, leaderEpoch int32)
	OnResignation(partition, leaderEpoch int32)
}

// publishElections tells a coordinator which partitions of its topic it gained and lost.
func (b *Broker) publishElections(d *image.Delta, img *image.Image, topic string, c electable) {
	for _, t := range d.Topics().Deleted() {
		for id, p := range t.Partitions {
			if t.Name == topic && p.Leader == b.id {
				c.OnResignation(int32(id), -1)
			}
		}
	}
	t := img.Topics.ByName(topic)
	if t == nil || d.Topics().Topic(t.ID) == nil {
		return
	}
	changes := d.Topics().Topic(t.ID).LocalChanges(b.id)
	for _, l := range changes.Deletes {
		c.OnResignation(l.ID, -1)
	}
	for _, l := range changes.Leaders {
		if l.Elected() {
			c.OnElection(l.ID, l.Partition.LeaderEpoch)
		}
	}
	for _, l := range changes.Followers {
		c.OnResignation(l.ID, l.Partition.LeaderEpoch)
	}
}

// clusterView is the cluster as coordinators see it. It implements txn.Cluster.
type clusterView struct{ b *Broker }

func (v clusterView) Leader(topic string, partition int32) (broker int32, exists bool) {
	if p := v.b.Image().Topics.Partition(topic, partition); p != nil {
		return p.Leader, true
	}
	return image.NoLeader, false
}

func (v clusterView) PartitionCount(topic string) int32 {
	if t := v.b.Image().Topics.ByName(topic); t != nil {
		return int32(len(t.Partitions))
	}
	return 0
}

func (v clusterView) OffsetsPartition(groupID string) txn.Partition {
	n := v.PartitionCount(group.OffsetsTopic)
	if n == 0 {
		n = int32(v.b.cfg.Int("offsets.topic.num.partitions"))
	}
	return txn.Partition{Topic: group.OffsetsTopic, Index: group.PartitionFor(groupID, n)}
}

func (v clusterView) IsInternal(topic string) bool                { return internalTopic(topic) }
func (v clusterView) FeatureLevel(name string) int16              { return v.b.Image().Features.Level(name) }
func (v clusterView) NewProducerID(done func(int64, *kerr.Error)) { v.b.producerIDs.next(done) }

func (v clusterView) Send(broker int32, req protocol.Request, version int16, done func(protocol.Response, error)) {
	v.b.sendToPeer(broker, req, version, done)
}

// GroupHost gives the group coordinator the services of a broker that is made after it.
type GroupHost func() *Broker
