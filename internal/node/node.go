package node

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/authz"
	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/broker/alterpartition"
	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/broker/coordhost"
	"github.com/ottla-io/ottla/internal/broker/lifecycle"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/quota"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/server"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/telemetry"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Options are what a node is made from.
type Options struct {
	Env    env.Env
	Config *config.Node
	// Hostname is what is advertised for listeners without a host.
	Hostname string
	// Resources are what the process may use.
	Resources server.Resources
	// OnFault is told, once or more, why the node cannot go on: a disk that failed, a state that cannot be. What the
	// node acknowledged is safe, but it must not answer any more; the process should end. Any goroutine.
	OnFault func(error)
	// SliceChanges is controller.Config.SliceChanges; only the simulator sets it.
	SliceChanges int
}

// Node is one process of a cluster.
type Node struct {
	env      env.Env
	cfg      *config.Node
	hostname string
	onFault  func(error)

	sliceChanges int

	incarnation  uuid.UUID // of the broker
	ensemble     *format.Ensemble
	logs         *logdir.Manager // nil without the role broker
	lock         io.Closer       // of the metadata directory, if logs does not have it
	quorum       *raft.Quorum
	ctrl         *controller.Controller // nil without the role controller
	loader       *image.Loader
	channels     []*channel.Manager
	register     *lifecycle.ControllerRegistration // nil without the role controller
	replicas     *replica.Manager
	tier         *tiered.Manager // nil without tiered storage
	coordinators *coordhost.Host
	alterISR     *alterpartition.Manager
	groups       *group.Service
	broker       *broker.Broker // nil without the role broker
	server       *server.Server
	telemetry    *telemetry.Service // nil without a collector

	security   *security.Endpoints
	authorizer *authz.Authorizer // nil without authorization
	resources  server.Resources
	budgets    budgets
	settings   *settings
	applied    atomic.Pointer[config.Node] // the settings that the listeners follow
	listening  []config.Listener           // of the job that applies settings, once the node has started

	mu        sync.Mutex
	addresses map[string]string // by listener
	stopping  bool
	stopped   []func()
	ended     bool
}

// Open locks the node's folders, listens on its ports, reads the folders and wires everything. Nothing runs before Start.
// Errors: folders that are not formatted, or of another node or cluster; folders in use by another process; ports in
// use; settings that cannot be served. Nothing was written then but the lock files.
func Open(o Options) (*Node, error) {
	n := &Node{env: o.Env, cfg: o.Config, hostname: o.Hostname, onFault: o.OnFault, sliceChanges: o.SliceChanges, addresses: map[string]string{}}
	n.resources = o.Resources
	n.budgets = n.newBudgets()
	n.initSettings()
	if n.onFault == nil {
		n.onFault = func(err error) { panic(fmt.Sprintf("node: %v", err)) }
	}
	if err := checkListeners(n.cfg); err != nil {
		return nil, err
	}
	if err := n.openSecurity(); err != nil {
		return nil, err
	}
	if err := n.open(); err != nil {
		n.abandon()
		return nil, err
	}
	return n, nil
}

func (n *Node) open() error {
	var err error
	if n.tier, err = tiered.Open(n.env, n.cfg, tierHost{n}); err != nil {
		return err
	}
	if n.ensemble, err = format.Verify(n.env, n.cfg); err != nil {
		return err
	}
	if err := n.openTelemetry(); err != nil {
		return err
	}
	if err := n.openLogs(); err != nil {
		return err
	}
	o := server.OptionsFrom(n.cfg)
	o.ClusterID, o.Image, o.KRaftVersion = n.ensemble.ClusterID, n.image, func() int16 { return n.quorum.KRaftVersion() }
	o.Resources, o.Security = n.resources, n.security
	o.Quotas = quota.NewManager(n.cfg, n.env.Monotonic)
	o.Authorizer = n.authorizer
	n.server = server.New(n.env, o)
	if err := n.listen(); err != nil { // before the first file is written; and endpoints may want to know a port
		return err
	}
	for _, l := range n.cfg.Listeners {
		n.env.Logger().Info(fmt.Sprintf("Awaiting socket connections on %s.", n.addresses[l.Name]), "listener", l.Name)
	}
	cfg := raft.ConfigFrom(n.cfg, n.ensemble.ClusterID, n.ensemble.MetadataID())
	cfg.OnFault, cfg.Dialer = n.onFault, n.controllerDialer()
	if cfg.Voter {
		cfg.Listeners = nil
		for _, e := range n.controllerEndpoints() {
			cfg.Listeners = append(cfg.Listeners, raft.Endpoint{Name: e.Name, Host: e.Host, Port: e.Port})
		}
	}
	if n.quorum, err = raft.Open(n.env, cfg); err != nil {
		return err
	}
	n.wire()
	n.loader.AddPublisher(&quotaPublisher{quotas: o.Quotas, log: n.env.Logger()})
	return nil
}

// openLogs locks the directories.
func (n *Node) openLogs() error {
	o := logdir.ManagerOptionsFrom(n.cfg)
	o.Settings = func(topic string) config.Topic { return n.image().Configs.Topic(n.cfg, topic) }
	o.OnOffline, o.Producers = n.directoryOffline, producer.NewLedger(n.budgets.producers)
	cordoned := n.cfg.CordonedLogDirs()
	for _, d := range n.ensemble.Dirs {
		if n.isLogDir(d.Path) {
			path := config.AbsoluteDir(d.Path)
			o.Directories = append(o.Directories, logdir.DirectoryOptions{Path: path, ID: d.ID, Err: d.Err, Cordoned: slices.Contains(cordoned, path)})
		}
	}
	var err error
	if n.logs, err = logdir.OpenManager(n.env, o); err != nil || n.isLogDir(n.cfg.MetadataLogDir) {
		return err
	}
	n.lock, err = logdir.LockDirectory(n.env.FS(), n.cfg.MetadataLogDir)
	return err
}

func (n *Node) isLogDir(path string) bool { return slices.Contains(n.cfg.LogDirs, path) }

// image is the last image that was loaded.
func (n *Node) image() *image.Image {
	if n.loader == nil {
		return image.Empty
	}
	return n.loader.Image()
}

// Address is where a listener listens, host:port, with the port filled in; empty if there is none of that name.
func (n *Node) Address(listener string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addresses[listener]
}

// Broker is the node's broker; nil without that role.
func (n *Node) Broker() *broker.Broker { return n.broker }

// Replicas are the broker's partitions; nil without that role.
func (n *Node) Replicas() *replica.Manager { return n.replicas }

// Quorum is the node's part in the quorum.
func (n *Node) Quorum() *raft.Quorum { return n.quorum }

// Controller is the node's controller; nil without that role.
func (n *Node) Controller() *controller.Controller { return n.ctrl }

// Server is the node's listeners.
func (n *Node) Server() *server.Server { return n.server }

// Logs are the log directories.
func (n *Node) Logs() *logdir.Manager { return n.logs }

// Image is the cluster as this node last saw it.
func (n *Node) Image() *image.Image { return n.image() }

// ID is the node id.
func (n *Node) ID() int32 { return n.cfg.NodeID }

// Env is the node's env.
func (n *Node) Env() env.Env { return n.env }

// NotReady says why the node is of no use yet, or any more: a broker is ready when it is registered, caught up and unfenced, whoever leads
// the quorum; a node that is only a controller when it knows who does. nil if it is ready. Any goroutine.
func (n *Node) NotReady() error {
	if err := n.settings.own.notReady(); err != nil {
		return err
	}
	if n.broker != nil {
		return n.broker.NotReady()
	}
	switch leader := n.quorum.LeaderAndEpoch(); {
	case leader.LeaderID < 0:
		return fmt.Errorf("the quorum of controllers has no leader in epoch %d, as far as this controller knows", leader.Epoch)
	case n.quorum.HighWatermark() < 0:
		return errors.New("the controller does not know yet what is committed")
	}
	return nil
}

// abandon gives up what was opened, without having started.
func (n *Node) abandon() {
	n.security.Close()
	n.tier.Close()
	if n.server != nil {
		n.server.Close()
	}
	if n.logs != nil {
		n.logs.Abandon()
	}
	n.unlock()
}

func (n *Node) unlock() {
	if n.lock != nil {
		_ = n.lock.Close()
		n.lock = nil
	}
}

var errStopping = errors.New("the node is stopping")
