package coordhost

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Groups is the part of the group coordinator that the broker calls. *group.Service implements it.
type Groups interface {
	OnElection(partition, leaderEpoch int32)
	OnResignation(partition, leaderEpoch int32)
	OnTopicsDeleted(topics []group.Topic)
	CompleteTransaction(partition int32, w coordinator.TxnWriter, marker record.EndTxn, done func(error))
}

// Deps are the parts of the broker that a Host offers to the coordinators.
type Deps struct {
	Env         env.Env
	Config      *config.Node
	Image       func() *image.Image
	BrokerEpoch func() int64
	Replicas    *replica.Manager
	Groups      Groups // may be nil
	Controller  channel.Sender
	PeerDialer  rpc.Dialer
	AutoCreator *topics.AutoCreator
	// WriteTxnMarkers is the broker's handler for that API. The Host calls it directly, without a
	// connection, for markers to this broker's own partitions.
	WriteTxnMarkers func(*rpc.Context, *protocol.WriteTxnMarkersRequest, func(*protocol.WriteTxnMarkersResponse))
	// WhenMetadataIsCurrent implements the method of that name in sharegroup.Host.
	WhenMetadataIsCurrent func(patience time.Duration, done func())
	// The budgets limit the memory that the broker uses for idempotent producers, transactions,
	// groups and share sessions. Each may be nil.
	ProducerBudget, TransactionBudget, GroupBudget, ShareSessionBudget *budget.Budget

	Conditions *condition.Set // may be nil
}

// Host gives the coordinators access to the broker. It implements group.Host, txn.Cluster,
// share.Cluster and sharepartition.Host, and those interfaces document its methods in full. A zero
// Host may be handed to a coordinator, but Bind must be called before its first use.
type Host struct {
	imageTopics
	env             env.Env
	cfg             *config.Node
	id              int32
	replicas        *replica.Manager
	controller      channel.Sender
	autoCreator     *topics.AutoCreator
	writeTxnMarkers func(*rpc.Context, *protocol.WriteTxnMarkersRequest, func(*protocol.WriteTxnMarkersResponse))
	whenCurrent     func(patience time.Duration, done func())
	requestTimeout  time.Duration // request.timeout.ms
	producerBudget  *budget.Budget

	groups           Groups
	transactions     *txn.Service
	shareCoordinator *share.Service
	sharePartitions  *sharepartition.Manager

	topicsVersion   atomic.Int64 // see TopicsVersion
	peers           peers
	creationFailure atomic.Pointer[creationFailure] // of the last dead-letter topic that was asked for
	producerIDs     producerIDs
}

// Bind connects the Host to a broker, and creates the transaction coordinator, the share
// coordinator and the share partition manager. Call it once.
func (h *Host) Bind(d Deps) {
	h.env, h.cfg, h.id, h.image = d.Env, d.Config, d.Config.NodeID, d.Image
	h.replicas, h.groups, h.controller, h.autoCreator = d.Replicas, d.Groups, d.Controller, d.AutoCreator
	h.writeTxnMarkers, h.producerBudget = d.WriteTxnMarkers, d.ProducerBudget
	h.whenCurrent = d.WhenMetadataIsCurrent
	h.requestTimeout = h.cfg.Duration("request.timeout.ms")
	h.peers = peers{dialer: d.PeerDialer, clients: make(map[peerKey]*rpc.Client), concurrent: make(map[int32]bool)}
	h.producerIDs = producerIDs{env: d.Env, controller: d.Controller, brokerID: h.id, brokerEpoch: d.BrokerEpoch}

	txnConfig, shareConfig := txn.NewConfig(h.cfg), share.NewConfig(h.cfg)
	txnConfig.Budget, shareConfig.Runtime.Budget = d.TransactionBudget, d.GroupBudget
	txnConfig.Conditions = d.Conditions
	h.transactions = txn.NewService(h.env, txnConfig, h, Logs(h.replicas))
	h.shareCoordinator = share.NewService(h.env, shareConfig, h, Logs(h.replicas))
	h.sharePartitions = sharepartition.NewManager(h.env, h)
	h.sharePartitions.Budget = d.ShareSessionBudget
	h.sharePartitions.Conditions = d.Conditions
	h.shareCoordinator.Leader = h.sharePartitions
}

// Transactions returns the transaction coordinator.
func (h *Host) Transactions() *txn.Service { return h.transactions }

// ShareCoordinator returns the share coordinator.
func (h *Host) ShareCoordinator() *share.Service { return h.shareCoordinator }

// SharePartitions returns the manager that delivers this broker's partitions to share groups.
func (h *Host) SharePartitions() *sharepartition.Manager { return h.sharePartitions }

// Close closes the peer connections, unloads the coordinators that Bind created, and calls done.
func (h *Host) Close(done func()) {
	h.closeAllPeers()
	h.sharePartitions.Close(func() { h.shareCoordinator.Close(func() { h.transactions.Close(done) }) })
}

// OnMetadataUpdate tells the coordinators about a new image. The replica manager must have applied
// the image first.
func (h *Host) OnMetadataUpdate(d *image.Delta, img *image.Image) {
	if d.Brokers() != nil {
		h.closeFencedPeers()
	}
	if d.Topics() == nil {
		return
	}
	createdOrResized := func(t *image.TopicDelta) bool { return t.Old == nil || len(t.Old.Partitions) != len(t.New.Partitions) }
	if len(d.Topics().Deleted()) > 0 || slices.ContainsFunc(d.Topics().Changed(), createdOrResized) {
		h.topicsVersion.Store(img.Provenance.Offset)
	}
	if endsLeaderEpoch(d.Topics().LocalChanges(h.id), h.id) {
		h.sharePartitions.OnLeadersChanged()
	}
	h.publishElections(d, img, share.StateTopic, h.shareCoordinator)
	h.publishElections(d, img, txn.StateTopic, h.transactions)
	if h.groups == nil {
		return
	}
	h.publishElections(d, img, group.OffsetsTopic, h.groups)
	var deleted []group.Topic
	for _, t := range d.Topics().Deleted() {
		deleted = append(deleted, group.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions))})
	}
	if len(deleted) > 0 {
		h.groups.OnTopicsDeleted(deleted)
	}
}

// endsLeaderEpoch reports whether a broker loses a replica, or has a partition that it led in an earlier epoch.
func endsLeaderEpoch(changes image.LocalChanges, broker int32) bool {
	ledBefore := func(l image.LocalPartition) bool { return l.Old != nil && l.Old.Leader == broker && l.Elected() }
	return len(changes.Deletes) > 0 || slices.ContainsFunc(changes.Leaders, ledBefore) || slices.ContainsFunc(changes.Followers, ledBefore)
}

// electable is a coordinator that follows the leadership of its topic's partitions.
type electable interface {
	OnElection(partition, leaderEpoch int32)
	OnResignation(partition, leaderEpoch int32)
}

// publishElections tells a coordinator for which partitions of its topic this broker has become, or
// has ceased to be, the leader.
func (h *Host) publishElections(d *image.Delta, img *image.Image, topic string, c electable) {
	const noLeaderEpoch = -1 // the replica was deleted, so there is no new epoch
	for _, t := range d.Topics().Deleted() {
		for id, p := range t.Partitions {
			if t.Name == topic && p.Leader == h.id {
				c.OnResignation(int32(id), noLeaderEpoch)
			}
		}
	}
	t := img.Topics.ByName(topic)
	if t == nil || d.Topics().Topic(t.ID) == nil {
		return
	}
	changes := d.Topics().Topic(t.ID).LocalChanges(h.id)
	for _, l := range changes.Deletes {
		c.OnResignation(l.ID, noLeaderEpoch)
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

// Logs lets coordinators read and append to the partitions of m.
func Logs(m *replica.Manager) coordinator.Logs { return coordinatorLogs{m} }

type coordinatorLogs struct{ m *replica.Manager }

func (l coordinatorLogs) CoordinatorLog(topic string, partition int32) (coordinator.Log, error) {
	log, err := l.m.CoordinatorLog(topic, partition)
	if err != nil {
		return nil, err
	}
	return log, nil
}
