package node

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/limits/quota"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/server"
	"github.com/ottla-io/ottla/internal/server/authz"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/logends"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/space"
	"github.com/ottla-io/ottla/internal/telemetry"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Options configure a Node.
type Options struct {
	Env    env.Env
	Config *config.Node
	// Version, if set, names the build in the node's reports, and in the log line of its start.
	Version string
	// Hostname is advertised for listeners that have no host.
	Hostname string
	// Resources are the memory and file descriptors that the process may use.
	Resources server.Resources
	// OnFault reports an error that the node cannot recover from, such as a failed disk or a broken
	// invariant. Acknowledged data is safe, but the process must exit. OnFault may be called more
	// than once, from any goroutine.
	OnFault func(error)
	// Memory, if set, takes the place of the system's shared memory, for a node that has no process of
	// its own. Each incarnation of the node must get the same one.
	Memory *env.HeapMemory
	// SliceChanges, if not 0, overrides how many partition changes the controller makes in one step
	// of a large operation. Only the simulator sets it, to a tiny value, so that faults interrupt
	// such operations.
	SliceChanges int
	// JournalFixedBytes, if not 0, overrides journal.FixedBytes. Only the simulator sets it, so that small journals grow.
	JournalFixedBytes int64
	// IsStrict makes the node panic for a bug that it could contain, so that no test overlooks one.
	IsStrict bool
}

// Node is one process of a cluster.
type Node struct {
	env      env.Env
	cfg      *config.Node
	version  string
	hostname string
	onFault  func(error)

	sliceChanges int
	isStrict     bool
	sleeper      env.Sleeper      // nil in the simulator
	memory       env.MemoryOpener // nil if the system has no shared memory

	logEnds           *logends.Table // may be nil
	journalFixedBytes int64          // see Options

	asBroker     *brokerRole     // nil without that role, and until it is wired
	asController *controllerRole // the same

	incarnation     uuid.UUID        // the broker's incarnation id
	ensemble        *format.Ensemble // the node's directories, with the ids from their meta.properties
	logs            *logdir.Manager
	metadataDirLock io.Closer // nil if the metadata directory is in log.dirs
	quorum          *raft.Quorum
	loader          *image.Loader
	channels        []*channel.Manager
	tier            *tiered.Manager // nil without tiered storage
	server          *server.Server
	telemetry       *telemetry.Service // nil without a collector

	joinWait   joinWait
	conditions *condition.Set
	hasPeers   atomic.Bool    // the metadata has listed another broker
	space      *space.Monitor // nil if the reserve is off

	security      *security.Endpoints
	authorizer    *authz.Authorizer // nil without authorization
	resources     server.Resources
	budgets       budgets
	settings      *configPublisher
	appliedConfig atomic.Pointer[config.Node] // the settings that the listeners currently use
	trustWatch    sync.Once                   // see watchTrustStores
	openListeners []config.Listener           // after Start, only dynamicConfig.applyAll uses it

	applied appliedPublisher

	mu              sync.Mutex
	addresses       map[string]string // by listener
	stopping        bool
	shutdownWaiters []func()
	isShutDown      bool
}

// Open locks and reads the node's directories, binds its ports, and connects the components.
// Nothing runs before Start.
//
// It fails if a directory is not formatted, belongs to another node or cluster, or is locked, if a
// port is in use, or if a setting is unsupported. In those cases it has written only lock files.
func Open(o Options) (*Node, error) {
	n := &Node{
		env: o.Env, cfg: o.Config, version: o.Version, hostname: o.Hostname, resources: o.Resources, onFault: o.OnFault,
		sliceChanges: o.SliceChanges, journalFixedBytes: o.JournalFixedBytes, isStrict: o.IsStrict, addresses: map[string]string{},
	}
	n.sleeper, _ = o.Env.(env.Sleeper)
	if n.memory, _ = o.Env.(env.MemoryOpener); o.Memory != nil {
		n.memory = o.Memory
	}
	n.conditions = condition.NewSet(n.env.Now)
	n.budgets = n.newBudgets()
	record.SizeForMemory(n.resources.MemoryBytes)
	n.limitDiskCalls()
	n.initSettings()
	n.guardClock()
	if n.onFault == nil {
		n.onFault = func(err error) { panic(fmt.Sprintf("node: %v", err)) }
	}
	if err := checkStart(n.env, n.cfg); err != nil {
		return nil, err
	}
	if err := n.openSecurity(); err != nil {
		return nil, err
	}
	if err := n.open(); err != nil {
		n.closeUnstarted()
		return nil, err
	}
	return n, nil
}

func (n *Node) open() error {
	var err error
	if n.tier, err = tiered.Open(n.env, n.cfg, tierHost{n}, n.conditions); err != nil {
		return err
	}
	if n.ensemble, err = format.Verify(n.env, n.cfg); err != nil {
		return err
	}
	if err := n.openTelemetry(); err != nil {
		return err
	}
	if err := n.openLogManager(); err != nil {
		return err
	}
	o := server.OptionsFrom(n.cfg)
	o.ClusterID, o.Image, o.KRaftVersion = n.ensemble.ClusterID, n.imageInEffect, func() int16 { return n.quorum.KRaftVersion() }
	o.Resources, o.Security = n.resources, n.security
	o.Quotas = quota.NewManager(n.cfg, n.env.Monotonic)
	o.Authorizer = n.authorizer
	o.Conditions = n.conditions
	o.MemoryAlarm = n.budgets.alarm
	o.ConnectionAlarm = budget.NewAlarm(n.env, n.conditions, condition.ConnectionLimit)
	n.server = server.New(n.env, o)
	// Bind the ports first. If a port is in use, Open then fails before it has written any file,
	// and the quorum's endpoints below can use the port that was bound for port 0.
	if err := n.listen(); err != nil {
		return err
	}
	cfg := raft.ConfigFrom(n.cfg, n.ensemble.ClusterID, n.ensemble.MetadataID())
	cfg.OnFault, cfg.Dialer = n.onFault, n.controllerDialer()
	cfg.Stalls = n.metadataStalls()
	if cfg.Voter {
		cfg.Listeners = nil
		for _, e := range n.controllerEndpoints() {
			cfg.Listeners = append(cfg.Listeners, raft.Endpoint{Name: e.Name, Host: e.Host, Port: e.Port})
		}
	}
	if n.quorum, err = raft.Open(n.storageEnv(), cfg); err != nil {
		return err
	}
	n.wire()
	n.loader.AddPublisher(newQuotaPublisher(o.Quotas, n.env.Logger()))
	return nil
}

// openLogManager locks the directories. It does not load the logs.
func (n *Node) openLogManager() error {
	n.watchSpace()
	o := logdir.ManagerOptionsFrom(n.cfg)
	o.Space, o.Conditions = n.space, n.conditions
	o.TopicName, o.JournalFixedBytes = n.topicName, n.journalFixedBytes
	n.applied.onApplied = func() { n.logs.OnMetadataApplied() }
	if n.cfg.Bool("ottla.deletion.guard.enable") {
		o.SettingsCurrent = func() bool { return n.quorum.IsCurrent(n.applied.offset.Load()) }
	}
	o.Settings = func(topic string) config.Topic { return n.Image().Configs.Topic(n.cfg, topic) }
	o.OnOffline, o.Producers = n.onDirectoryOffline, producer.NewLedger(n.budgets.Of(budget.Producers))
	cordoned := n.cfg.CordonedLogDirs()
	for _, d := range n.ensemble.Dirs {
		if n.isLogDir(d.Path) {
			path := config.AbsoluteDir(d.Path)
			o.Directories = append(o.Directories, logdir.DirectoryOptions{
				Path: path, ID: d.ID, Err: d.Err, Cordoned: slices.Contains(cordoned, path),
			})
		}
	}
	n.openLogEnds(o.Directories)
	o.Ends = n.logEnds
	var err error
	n.logs, err = logdir.OpenManager(n.storageEnv(), o)
	if err != nil || n.isLogDir(n.cfg.MetadataLogDir) {
		return err
	}
	n.metadataDirLock, err = logdir.LockDirectory(n.storageEnv().FS(), n.cfg.MetadataLogDir)
	return err
}

func (n *Node) isLogDir(path string) bool { return slices.Contains(n.cfg.LogDirs, path) }

// Image returns the latest metadata image that this node has loaded, which is empty until the
// loader exists.
func (n *Node) Image() *image.Image {
	if n.loader == nil {
		return image.Empty
	}
	return n.loader.Image()
}

// HasMetadata reports whether Image has caught up with the quorum since the node started.
func (n *Node) HasMetadata() bool { return n.loader != nil && n.loader.HasCaughtUp() }

// imageInEffect returns the image that requests are handled with. The broker's is briefly behind the loader's, and
// a client that has been told of a feature level must find it in effect.
func (n *Node) imageInEffect() *image.Image {
	if b := n.Broker(); b != nil && b.Image() != image.Empty {
		return b.Image()
	}
	return n.Image()
}

// Address returns the host:port that a listener is bound to, or "" if no such listener is open.
func (n *Node) Address(listener string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addresses[listener]
}

// Quorum returns the node's Raft client.
func (n *Node) Quorum() *raft.Quorum { return n.quorum }

// Server returns the node's listeners.
func (n *Node) Server() *server.Server { return n.server }

// Logs returns the log manager.
func (n *Node) Logs() *logdir.Manager { return n.logs }

// ID returns the node id.
func (n *Node) ID() int32 { return n.cfg.NodeID }

// Env returns the node's environment.
func (n *Node) Env() env.Env { return n.env }

// NotReady returns the reason why the node is not ready, or nil. A broker is ready when it is
// registered, caught up and unfenced, even if the quorum has no leader. A dedicated controller is
// ready when it knows the leader and the high watermark. Any goroutine may call it.
func (n *Node) NotReady() error {
	if err := n.settings.dynamic.notReady(); err != nil {
		return err
	}
	if b := n.asBroker; b != nil {
		return cmp.Or(b.broker.NotReady(), b.unfitToServe())
	}
	switch leader := n.quorum.LeaderAndEpoch(); {
	case leader.LeaderID < 0:
		return fmt.Errorf("the quorum of controllers has no leader in epoch %d, as far as this controller knows", leader.Epoch)
	case n.quorum.HighWatermark() < 0:
		return errors.New("the controller has not learned the metadata log's high watermark yet")
	}
	return nil
}

// closeUnstarted releases the resources of a node whose Open failed.
func (n *Node) closeUnstarted() {
	n.security.Close()
	n.tier.Close()
	if n.server != nil {
		n.server.Close()
	}
	if n.logs != nil {
		n.logs.Abandon()
	}
	n.closeLogEnds()
	n.unlockMetadataDir()
}

func (n *Node) unlockMetadataDir() {
	if n.metadataDirLock != nil {
		_ = n.metadataDirLock.Close()
		n.metadataDirLock = nil
	}
}

var errStopping = errors.New("the node is stopping")
