package broker

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/rpc"
)

// coordinators is the part of a Broker that runs coordinators and talks to those of other brokers.
type coordinators struct {
	transactions   *txn.Service
	shareState     *share.Service
	shares         *sharepartition.Manager
	topicsVersion  atomic.Int64 // see membership.Cluster
	produceOrder   produceOrder
	peers          peers
	requestTimeout time.Duration // request.timeout.ms
	producerBudget *budget.Budget
}

func (b *Broker) initCoordinators(d Deps) {
	b.peers.dialer = d.PeerDialer
	b.requestTimeout = time.Duration(b.cfg.Long("request.timeout.ms")) * time.Millisecond
	b.peers.clients = make(map[peerKey]*rpc.Client)
	b.produceOrder.waiting = make(map[uint64][]func())
	host := GroupHost(func() *Broker { return b })
	transactions, shares := txn.NewConfig(b.cfg), share.NewConfig(b.cfg)
	b.producerBudget, transactions.Budget, shares.Runtime.Budget = d.ProducerBudget, d.TransactionBudget, d.GroupBudget
	b.transactions = txn.NewService(b.env, transactions, host, Logs(b.data))
	b.shareState = share.NewService(b.env, shares, host, Logs(b.data))
	b.shares = sharepartition.NewManager(b.env, host)
	b.shares.Budget = d.ShareSessionBudget
}

// Transactions is the broker's transaction coordinator.
func (b *Broker) Transactions() *txn.Service { return b.transactions }

// ShareCoordinator is the broker's share coordinator.
func (b *Broker) ShareCoordinator() *share.Service { return b.shareState }

// SharePartitions delivers the records of the partitions that the broker leads to share groups.
func (b *Broker) SharePartitions() *sharepartition.Manager { return b.shares }

// CloseCoordinators unloads the coordinators that the broker made, and calls done.
func (b *Broker) CloseCoordinators(done func()) {
	b.dropPeers(true)
	b.shares.Close(func() { b.shareState.Close(func() { b.transactions.Close(done) }) })
}

// publishToCoordinators tells the coordinators of a new image, after the partitions have seen it.
func (b *Broker) publishToCoordinators(d *image.Delta, img *image.Image) {
	if d.Brokers() != nil {
		b.dropPeers(false)
	}
	if d.Topics() == nil {
		return
	}
	resized := func(t *image.TopicDelta) bool { return t.Old == nil || len(t.Old.Partitions) != len(t.New.Partitions) }
	if len(d.Topics().Deleted()) > 0 || slices.ContainsFunc(d.Topics().Changed(), resized) {
		b.topicsVersion.Store(img.Provenance.Offset)
	}
	b.shares.OnLeadersChanged()
	b.publishElections(d, img, share.StateTopic, b.shareState)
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
