package node

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/broker/alterpartition"
	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/broker/configadmin"
	"github.com/ottla-io/ottla/internal/broker/coordhost"
	"github.com/ottla-io/ottla/internal/broker/lifecycle"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/server"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

// wire makes the cores and tells them of one another.
func (n *Node) wire() {
	n.incarnation = uuid.Draw(n.env.Rand().Read)
	if n.cfg.HasRole(config.RoleController) {
		c := controller.FromNode(n.cfg, n.ensemble.ClusterID)
		if n.cfg.HasRole(config.RoleBroker) {
			c.LocalBroker = n.incarnation
		}
		c.SliceChanges = n.sliceChanges
		n.ctrl = controller.New(n.env, c, n.quorum)
		n.quorum.Register(n.ctrl)
	}
	n.loader = image.NewLoader(n.env, n.quorum, image.LoaderOptions{OnFault: func(err error) {
		n.onFault(fmt.Errorf("Encountered metadata loading fault: %w", err))
	}})
	n.quorum.Register(n.loader)
	if n.authorizer != nil { // before the broker, which must not see an image that the authorizer has not
		n.authorizer.OnLoaded = func() { n.server.ServeAll(server.OnController) }
		n.loader.AddPublisher(n.authorizer)
	}
	n.loader.AddPublisher(image.NewSnapshotGenerator(n.env, n.cfg.Long("metadata.log.max.record.bytes.between.snapshots"),
		n.millis("metadata.log.max.snapshot.interval.ms"), n.createSnapshot))
	if n.ctrl != nil {
		n.register = lifecycle.NewControllerRegistration(n.env, n.channel("controller-registration", n.millis("controller.quorum.request.timeout.ms")), n.cfg.NodeID, uuid.Draw(n.env.Rand().Read), n.controllerEndpoints())
		n.register.UnstableFeatures = n.cfg.Bool("unstable.feature.versions.enable")
	}
	targets := server.Targets{Controller: n.ctrl, Quorum: n.quorum, Telemetry: n.telemetry, Configs: configadmin.New(n.cfg, n.loader.Image)}
	if n.cfg.HasRole(config.RoleBroker) {
		n.wireBroker()
		targets.Transactions, targets.ShareState, targets.Shares = n.coordinators.Transactions(), n.coordinators.ShareCoordinator(), n.coordinators.SharePartitions()
		targets.Broker, targets.Groups, targets.Configs = n.broker, n.groups, configadmin.New(n.cfg, n.broker.Image)
		targets.Configs.Forward = n.broker.Forward
	}
	targets.Configs.Hooks = n.configHooks()
	n.server.Bind(targets)
}

func (n *Node) wireBroker() {
	replicas := replica.FromNode(n.cfg)
	replicas.Fetch.Dialer, replicas.Tier, replicas.SessionBudget = n.brokerDialer(), n.tier, n.budgets.fetchSessions
	replicas.Assign = func(topic uuid.UUID, partition int32, dir uuid.UUID, accepted func()) {
		n.broker.AssignDirectory(topic, partition, dir, accepted)
	}
	n.replicas = replica.NewManager(n.env, replicas, n.logs)
	n.alterISR = alterpartition.New(n.env, n.channel("alter-partition", n.millis("controller.socket.timeout.ms")), n.cfg.NodeID, n.brokerEpoch)
	n.replicas.Join(replica.Peers{BrokerEpoch: n.brokerEpoch, AlterISR: n.alterISR.Alter})
	n.coordinators = new(coordhost.Host)
	groups := group.NewConfig(n.cfg)
	groups.Budget = n.budgets.groups
	n.groups = group.NewService(n.env, groups, group.Deps{
		Topics: coordhost.Topics(func() *image.Image { return n.replicas.Image() }), Logs: coordhost.Logs(n.replicas),
		Host: n.coordinators,
	})
	n.broker = broker.New(broker.Deps{
		Env: n.env, Config: n.cfg, ClusterID: n.ensemble.ClusterID, IncarnationID: n.incarnation, LogDirs: n.logs.DirectoryIDs(), CordonedLogDirs: n.logs.CordonedIDs(),
		Advertised: n.advertised(), PreviousEpoch: n.logs.PreviousEpoch(),
		Lifecycle:        n.heartbeatChannel(),
		Controller:       n.channel("forwarding", n.millis("controller.socket.timeout.ms")),
		PeerDialer:       n.brokerDialer(),
		MetadataOffset:   func() int64 { return n.loader.Image().Provenance.Offset },
		ReplicaPublisher: &partitions{Manager: n.replicas, logs: n.logs, cfg: n.cfg, log: n.env.Logger(), cordon: func(ids []uuid.UUID) { n.broker.CordonDirectories(ids) }},
		Replicas:         n.replicas, Coordinators: n.coordinators, Groups: n.groups,
		CaughtUp: func() { n.settings.own.whenApplied(func() { n.loader.AddPublisher(n.brokerPublishers()...) }) },
		OnFault:  n.onFault,

		ProducerBudget: n.budgets.producers, TransactionBudget: n.budgets.transactions, GroupBudget: n.budgets.groups, ShareSessionBudget: n.budgets.shareSessions,
	})
}

func (n *Node) brokerEpoch() int64 { return n.broker.Epoch() }

// channel is a way to the active controller.
func (n *Node) channel(name string, timeout time.Duration) *channel.Manager {
	return n.channelWith(name, channel.Options{Timeout: timeout})
}

// heartbeatChannel replaces a silent or broken connection before the broker's session expires.
func (n *Node) heartbeatChannel() *channel.Manager {
	return n.channelWith("heartbeat", channel.Options{
		Timeout: n.millis("broker.session.timeout.ms"), AttemptTimeout: n.heartbeatTimeout(), OnDisconnect: func() { n.broker.HeartbeatNow() },
	})
}

func (n *Node) channelWith(name string, o channel.Options) *channel.Manager {
	o.NodeID, o.ClientID = n.cfg.NodeID, strconv.Itoa(int(n.cfg.NodeID))
	o.Address, o.Dialer = n.quorum.ControllerAddress, n.controllerDialer()
	if n.ctrl != nil {
		o.Local = server.Checked(channel.LocalController(n.ctrl, n.quorum))
	}
	c := channel.New(n.env, fmt.Sprintf("to-controller-%s", name), o)
	n.quorum.Register(c)
	n.channels = append(n.channels, c)
	return c
}

func (n *Node) createSnapshot(id raft.SnapshotID, lastAppendTime int64) (image.SnapshotWriter, error) {
	w, err := n.quorum.CreateSnapshot(id, lastAppendTime)
	if w == nil || err != nil {
		return nil, err // not an interface that holds a nil pointer
	}
	return w, nil
}

func (n *Node) millis(key string) time.Duration {
	return time.Duration(n.cfg.Long(key)) * time.Millisecond
}

// partitions tells the keeper of the partitions what changed. Before the first image it puts logs aside that are not this node's any
// more: their topics were deleted while it was away.
type partitions struct {
	*replica.Manager
	logs   *logdir.Manager
	cfg    *config.Node
	log    *slog.Logger
	cordon func(directories []uuid.UUID) // tells the controller
	begun  bool
}

// Apply makes the local partitions what the new image says.
func (p *partitions) Apply(d *image.Delta, img *image.Image) {
	if !p.begun {
		p.begun = true
		p.ConfigsChanged(nil, img) // dynamic node settings, before any log is configured with them
		assigned := func(tp storage.TopicPartition) uuid.UUID {
			if part := img.Topics.Partition(tp.Topic, tp.Partition); part != nil {
				return part.Directory(p.cfg.NodeID)
			}
			return uuid.DirLost
		}
		err := p.logs.RenameStrays(func(tp storage.TopicPartition, id uuid.UUID) bool {
			t := img.Topics.ByName(tp.Topic)
			if t == nil || t.ID != id && !id.IsZero() {
				return false
			}
			part := img.Topics.Partition(tp.Topic, tp.Partition)
			return part != nil && part.HasReplica(p.cfg.NodeID)
		}, assigned)
		if err != nil {
			p.log.Error("Stray logs could not be put aside", "err", err)
		}
		p.logs.FinishMoves(assigned)
	}
	p.Manager.Apply(d, img)
}

// ConfigsChanged takes over what the metadata says of the node's own settings and of those of topics.
func (p *partitions) ConfigsChanged(topics []string, img *image.Image) {
	before := p.logs.CordonedIDs()
	p.logs.ConfigureNode(replica.Layers(p.cfg, img).Effective())
	if now := p.logs.CordonedIDs(); !slices.Equal(now, before) {
		p.cordon(now)
	}
	p.SetFetchers(replica.Layers(p.cfg, img).Effective().Int("num.replica.fetchers"))
	p.Manager.ConfigsChanged(topics, img)
}
