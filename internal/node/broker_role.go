package node

import (
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/broker/alterpartition"
	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/broker/configadmin"
	"github.com/ottla-io/ottla/internal/broker/coordhost"
	"github.com/ottla-io/ottla/internal/broker/replaced"
	"github.com/ottla-io/ottla/internal/broker/report"
	"github.com/ottla-io/ottla/internal/broker/usage"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/mirror"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/replica/fetcher"
	"github.com/ottla-io/ottla/internal/replica/repair"
	"github.com/ottla-io/ottla/internal/server"
	"github.com/ottla-io/ottla/internal/uuid"
)

// brokerRole is the part of a node that only a broker has.
type brokerRole struct {
	*Node
	broker       *broker.Broker
	replicas     *replica.Manager
	alterISR     *alterpartition.Manager
	repairs      *repair.Manager
	coordinators *coordhost.Host
	groups       *group.Service
	mirrors      *mirror.Service
	reporter     *report.Reporter
	usage        *usage.Agent
	leadership   *replaced.Watch // nil if the check is off

	cleanShutdownEpoch int64 // from the clean-shutdown markers, or -1
	catchUp            catchUp
}

func (n *brokerRole) wire() {
	replicaConfig := replica.FromNode(n.cfg)
	replicaConfig.Tier, replicaConfig.SessionBudget = n.tier, n.budgets.Of(budget.FetchSessions)
	replicaConfig.Conditions, replicaConfig.Balancer = n.conditions, usage.Throttling{Config: n.cfg}
	replicaConfig.AbortRestsOn = txn.AbortRestsOn
	replicaConfig.Assign = func(topic uuid.UUID, partition int32, dir uuid.UUID, accepted func()) {
		n.broker.AssignDirectory(topic, partition, dir, accepted)
	}
	n.replicas = replica.NewManager(n.env, replicaConfig, n.logs)
	alterChannel := n.newChannel("alter-partition", channel.Options{Timeout: n.cfg.Duration("controller.socket.timeout.ms")})
	n.alterISR = alterpartition.New(n.env, alterChannel, n.cfg.NodeID, n.brokerEpoch)
	fetchers := fetcher.NewManager(n.env, fetcher.ConfigFrom(n.cfg, n.replicaDialer()), n.replicas, n.brokerEpoch)
	n.catchUp.fetchers = fetchers
	n.replicas.Join(replica.Peers{BrokerEpoch: n.brokerEpoch, AlterISR: n.alterISR.Alter, Fetchers: fetchers})
	n.repairs = n.newRepairs()
	n.coordinators = new(coordhost.Host)
	groupConfig := group.NewConfig(n.cfg)
	groupConfig.Budget = n.budgets.Of(budget.Groups)
	n.groups = group.NewService(n.env, groupConfig, group.Deps{
		Topics: coordhost.Topics(func() *image.Image { return n.replicas.Image() }), Logs: coordhost.Logs(n.replicas),
		Host: n.coordinators,
	})
	n.cleanShutdownEpoch = n.logs.PreviousEpoch() // before loading removes the markers
	heartbeats := n.heartbeatChannel()
	forwarding := n.newChannel("forwarding", channel.Options{Timeout: n.cfg.Duration("controller.socket.timeout.ms"), KeepOpen: true})
	n.mirrors = n.newMirrors(forwarding)
	n.broker = broker.New(broker.Deps{
		Env: n.env, Config: n.cfg, ClusterID: n.ensemble.ClusterID, IncarnationID: n.incarnation,
		LogDirs: n.logs.DirectoryIDs(), CordonedLogDirs: n.logs.CordonedIDs(),
		Advertised: n.advertisedEndpoints(), OnRegistered: n.logEnds.SetBrokerEpoch,
		Lifecycle:  suspicionRelay{n.exchangingClocks(heartbeats), n},
		Controller: forwarding, WithAuthorization: server.WithAuthorization,
		PeerDialer:  n.brokerDialer(),
		NodeLogin:   n.security.LogsInWith,
		LoadedImage: n.loader.Image,
		ReplicaPublisher: &replicaPublisher{
			Manager: n.replicas, logs: n.logs, cfg: n.cfg, logger: n.env.Logger(), onReplicasOpen: n.repairs.StartScrub,
			removedTopics: n.loader.TakeRemovedTopics, tier: n.tier,
			reportCordoned: func(ids []uuid.UUID) { n.broker.Lifecycle().CordonDirectories(ids) },
		},
		Replicas: n.replicas, Coordinators: n.coordinators, Groups: n.groups,
		CaughtUp: func() { n.settings.dynamic.whenApplied(func() { n.loader.AddPublisher(n.brokerPublishers()...) }) },
		OnFault:  n.onFault, Conditions: n.conditions,

		ProducerBudget: n.budgets.Of(budget.Producers), TransactionBudget: n.budgets.Of(budget.Transactions),
		GroupBudget: n.budgets.Of(budget.Groups), ShareSessionBudget: n.budgets.Of(budget.ShareSessions),
		ClientState: n.budgets.Pool,
	})
	n.reporter = n.newReporter(fetchers)
	n.leadership = n.newLeadershipWatch()
}

// wireUsage creates the broker's part in continuous balancing. It runs after the controller has its balancer.
func (n *brokerRole) wireUsage() {
	o := usage.Options{
		Env: n.env, Config: n.cfg, Replicas: n.replicas, BrokerEpoch: n.brokerEpoch, Conditions: n.conditions,
		Dialer: n.controllerDialer(), ControllerAddress: n.quorum.ControllerAddress,
	}
	if n.asController != nil {
		o.Local = n.asController.balancer.Usage
	}
	n.usage = usage.New(o)
}

// bind adds the handlers of a broker's requests.
func (n *brokerRole) bind(t *server.Targets) {
	t.Broker, t.Groups = n.broker, n.groups
	t.Transactions, t.Mirrors = n.coordinators.Transactions(), n.mirrors.Handle
	t.ShareCoordinator, t.SharePartitions = n.coordinators.ShareCoordinator(), n.coordinators.SharePartitions()
	t.Configs = configadmin.New(n.cfg, n.broker.Image)
	t.Configs.Forward = n.broker.Forward
}

func (n *brokerRole) brokerEpoch() int64 { return n.broker.Epoch() }

// heartbeatChannel creates a channel that replaces a silent or broken connection before the
// broker's session expires.
func (n *brokerRole) heartbeatChannel() *channel.Manager {
	clientID := strconv.Itoa(int(n.cfg.NodeID))
	if n.reportsLogs() {
		clientID += protocol.ReportsLogsSuffix
	}
	return n.newChannel("heartbeat", channel.Options{
		ClientID: clientID,
		Timeout:  n.cfg.Duration("broker.session.timeout.ms"), AttemptTimeout: n.heartbeatTimeout(),
		OnDisconnect: func() { n.broker.Lifecycle().HeartbeatNow() },
	})
}

// start loads the logs, and then registers the broker.
func (n *brokerRole) start(onStarted func(error)) {
	n.logs.Load(func(err error) {
		if err != nil {
			onStarted(err)
			return
		}
		n.register(onStarted)
	})
}

// register registers the broker, and serves clients once the controller has unfenced it.
func (n *brokerRole) register(onStarted func(error)) {
	if n.isStopping() {
		onStarted(errStopping)
		return
	}
	n.broker.Lifecycle().SetPreviousEpoch(n.completeEpoch())
	n.broker.Start(func(err error) {
		if err != nil {
			onStarted(err)
			return
		}
		n.server.ServeAll(server.OnBroker)
		n.finishStart(onStarted)
	})
}

// controlledShutdownTimeout bounds the wait for the controller to move this broker's leaderships.
const controlledShutdownTimeout = 5 * time.Minute

// shutDown hands over the leaderships and closes the broker, and then shuts the quorum down.
func (n *brokerRole) shutDown() {
	timeout := controlledShutdownTimeout
	if !n.cfg.Bool("controlled.shutdown.enable") {
		timeout = time.Millisecond
	}
	n.broker.Shutdown(timeout, func() {
		n.server.Close(server.OnBroker)
		n.mirrors.Close()
		n.tier.Close()
		if n.leadership != nil {
			n.leadership.Close()
		}
		n.coordinators.Close(func() { n.groups.Close(func() { n.env.Go("close logs", n.closeLogs) }) })
	})
}

// closeLogs checkpoints and closes the partition logs, and then shuts the quorum down. It blocks on
// the disk, so it runs as a background job.
func (n *brokerRole) closeLogs() {
	logger := n.env.Logger()
	n.alterISR.Close()
	n.repairs.Close()
	if err := n.replicas.Close(); err != nil {
		logger.Warn("Cannot write the high watermark checkpoint; consumers may wait longer after the next start", "error", err)
	}
	if err := n.logs.Shutdown(n.broker.Epoch()); err != nil {
		logger.Warn("Cannot close some logs cleanly; the next start recovers them", "error", err)
	}
	n.logEnds.Invalidate() // the clean-shutdown markers take over
	n.closeLogEnds()
	n.reporter.Close()
	n.usage.Close()
	n.shutDownQuorum()
}
