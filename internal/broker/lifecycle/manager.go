package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// State is the state of a broker. The values are those of Kafka's BrokerState metric.
type State int32

// A broker passes through the states in this order.
const (
	NotRunning                State = 0
	Starting                  State = 1 // registering and catching up with the metadata log
	Recovery                  State = 2 // caught up, but fenced until it has applied the metadata to its logs
	Running                   State = 3
	PendingControlledShutdown State = 6 // waiting for the controller to move its leaderships away
	ShuttingDown              State = 7
)

func (s State) String() string {
	switch s {
	case NotRunning:
		return "NOT_RUNNING"
	case Starting:
		return "STARTING"
	case Recovery:
		return "RECOVERY"
	case Running:
		return "RUNNING"
	case PendingControlledShutdown:
		return "PENDING_CONTROLLED_SHUTDOWN"
	case ShuttingDown:
		return "SHUTTING_DOWN"
	}
	return fmt.Sprintf("state %d", int32(s))
}

// Delays between requests to the controller.
const (
	// catchUpDelay replaces the heartbeat interval while the broker waits for the metadata record
	// that registers or unfences it. That record normally arrives within milliseconds.
	catchUpDelay = 10 * time.Millisecond
	// firstShutdownDelay is the pause between the first and the second heartbeat of a controlled
	// shutdown. It is shorter than the heartbeat interval because most controlled shutdowns finish
	// at once.
	firstShutdownDelay = 50 * time.Millisecond
	// minBackoff is the pause after the first failed request. It doubles with each further failure.
	minBackoff = 100 * time.Millisecond
	// maxBackoff bounds that pause, whatever the session timeout. After a pause of condition.RetryPause,
	// the controller would forget that it keeps refusing this broker.
	maxBackoff = 9 * time.Second
	// maxResumeBackoff bounds that pause for the registration of a broker with complete logs. The
	// controller may be postponing it, and partitions wait for this broker meanwhile.
	maxResumeBackoff = 800 * time.Millisecond
)

// errRegistrationTimeout is the reason why a broker exits if it cannot register at startup.
var errRegistrationTimeout = errors.New("the broker did not register within initial.broker.registration.timeout.ms")

// Options configure a Manager.
type Options struct {
	Env       env.Env
	Config    *config.Node
	ClusterID string
	// IncarnationID identifies this run of the process.
	IncarnationID uuid.UUID
	// LogDirs are the online log directories. CordonedLogDirs, a subset, take no new replicas.
	LogDirs, CordonedLogDirs []uuid.UUID
	// Advertised are the endpoints to register.
	Advertised []image.Endpoint
	// OnRegistered, if set, is called with the broker epoch of each registration.
	OnRegistered func(brokerEpoch int64)
	// Channel leads to the active controller. Its requests should time out after
	// broker.session.timeout.ms.
	Channel channel.Sender
	// LoadedImage returns the last image that the node has loaded.
	LoadedImage func() *image.Image
	// Image returns the last image that the replicas have applied. A broker that has started thus
	// leads the partitions that it got when it was unfenced.
	Image func() *image.Image
	// OnCaughtUp, if set, is called once, when the node has loaded the broker's own registration.
	OnCaughtUp func()
	// OnFault is called with the reason why the broker must exit.
	OnFault func(error)
}

// Manager registers a broker and sends its heartbeats (Kafka's BrokerLifecycleManager). It keeps
// one request in flight, and the controller's responses drive the State. Its exported methods may
// be called from any goroutine.
type Manager struct {
	env           env.Env
	queue         env.Queue
	channel       channel.Sender
	loadedImage   func() *image.Image
	id            int32
	clusterID     string
	incarnation   uuid.UUID
	previousEpoch int64
	file          string // see configs.EncodeFile
	rack          *string
	endpoints     []image.Endpoint
	logDirs       []uuid.UUID // sorted
	cordonedDirs  []uuid.UUID // accessed only on the queue
	// cordoningSupported reports whether the metadata.version supports cordoned directories.
	cordoningSupported func() bool
	features           []metadata.Feature // supported by this binary
	// registeredIncarnation returns the incarnation that the image has for this broker id, or zero.
	registeredIncarnation func() uuid.UUID
	// unfencedInImage reports whether this broker's own Metadata responses would list it.
	unfencedInImage     func() bool
	heartbeatInterval   time.Duration
	sessionTimeout      time.Duration
	registrationTimeout time.Duration // applies to the first registration only
	dirFailureTimeout   time.Duration // how long reporting a failed directory may take
	onRegistered        func(brokerEpoch int64)
	onCaughtUp          func()
	onFault             func(error)

	epoch       atomic.Int64
	firstEpoch  atomic.Int64 // the broker epoch with which this incarnation has caught up
	sharedState atomic.Int32 // a copy of state for other goroutines
	// lastHeartbeat is the monotonic time of the last successful heartbeat response, and fenced is
	// that response's IsFenced.
	lastHeartbeat atomic.Int64
	fenced        atomic.Bool

	// Only functions that run on the queue access the fields below.
	state               State
	readyToUnfence      bool // heartbeats ask the controller to unfence the broker
	registered          bool // the controller is believed to have this incarnation's registration
	everRegistered      bool
	inFlight            bool
	sendAgain           bool // the next request follows the in-flight one without a delay
	consecutiveFailures int
	lastFailure         string             // the error last logged, so that retries do not repeat it
	loggedRecovery      bool               // logStillRecovering has logged its line
	gotShutdownResponse bool               // the controller has responded to a shutdown request
	failedDirsAcked     map[uuid.UUID]bool // each failed directory → whether the controller knows of it
	timer               env.Timer          // sends the next request
	registrationTimer   env.Timer
	shutdownTimer       env.Timer
	silenceTimer        env.Timer   // runs stopIfControllerSilent
	onRunning           func(error) // nil once called
	onStopped           []func()

	controllerLacksAuthorizer atomic.Bool
}

// New returns a Manager in state NotRunning.
func New(o Options) *Manager {
	id := o.Config.NodeID
	l := &Manager{
		env: o.Env, queue: o.Env.NewQueue("broker-lifecycle"), channel: o.Channel,
		id: id, clusterID: o.ClusterID, incarnation: o.IncarnationID, previousEpoch: -1, onRegistered: o.OnRegistered,
		endpoints: o.Advertised, logDirs: slices.Clone(o.LogDirs), cordonedDirs: o.CordonedLogDirs,
		loadedImage: o.LoadedImage, onCaughtUp: o.OnCaughtUp, onFault: o.OnFault, file: configs.EncodeFile(o.Config),

		failedDirsAcked:     map[uuid.UUID]bool{},
		features:            metadata.Supported(o.Config.Bool("unstable.feature.versions.enable")),
		heartbeatInterval:   o.Config.Duration("broker.heartbeat.interval.ms"),
		sessionTimeout:      o.Config.Duration("broker.session.timeout.ms"),
		registrationTimeout: o.Config.Duration("initial.broker.registration.timeout.ms"),
		dirFailureTimeout:   o.Config.Duration("log.dir.failure.timeout.ms"),
	}
	l.cordoningSupported = func() bool { return o.Image().Features.MetadataVersion().CordonedLogDirs() }
	l.registeredIncarnation = func() uuid.UUID {
		if registration := o.Image().Cluster.Broker(id); registration != nil {
			return registration.IncarnationID
		}
		return uuid.Zero
	}
	l.unfencedInImage = func() bool {
		registration := o.Image().Cluster.Broker(id)
		return registration != nil && !registration.Fenced
	}
	if rack, ok := o.Config.Lookup("broker.rack"); ok {
		l.rack = &rack
	}
	slices.SortFunc(l.logDirs, uuid.UUID.Compare)
	l.epoch.Store(-1)
	l.warnOfRareHeartbeats()
	return l
}

// metadataOffset returns the offset of the last metadata record that the node has loaded.
func (m *Manager) metadataOffset() int64 { return m.loadedImage().Provenance.Offset }

// HeartbeatSilence returns the time since the last successful heartbeat response.
func (m *Manager) HeartbeatSilence() time.Duration {
	return m.env.Monotonic() - time.Duration(m.lastHeartbeat.Load())
}

// Epoch returns the broker epoch of the latest registration, or -1 before the first.
func (m *Manager) Epoch() int64 { return m.epoch.Load() }

// State returns the broker's current state.
func (m *Manager) State() State { return State(m.sharedState.Load()) }

// NotReady returns nil if the broker is registered, caught up and unfenced, or else the reason.
func (m *Manager) NotReady() error {
	sinceHeartbeat := m.HeartbeatSilence()
	switch state := m.State(); {
	case state == Starting && m.epoch.Load() < 0:
		return errors.New("the broker is not registered yet: no active controller has accepted it")
	case state == Starting:
		return fmt.Errorf("the broker is catching up with the metadata log, now at offset %d", m.metadataOffset())
	case state != Running:
		return fmt.Errorf("the broker is in the state %s", state)
	case sinceHeartbeat > m.sessionTimeout:
		return fmt.Errorf("no controller has answered the broker's heartbeats for %v, so it is fenced or will be",
			sinceHeartbeat.Round(time.Second))
	case m.fenced.Load():
		return errors.New("the broker is fenced")
	}
	return nil
}

func (m *Manager) setState(s State) {
	m.state = s
	m.sharedState.Store(int32(s))
}

// Start begins registration. It calls onRunning once, on the Manager's queue: with nil when the
// broker reaches Running, or with the reason why it never will.
func (m *Manager) Start(onRunning func(error)) {
	m.queue.Post("start", func() {
		if m.state != NotRunning {
			onRunning(errors.New("the broker has already been started"))
			return
		}
		m.onRunning = onRunning
		m.setState(Starting)
		m.registrationTimer = m.queue.After(m.registrationTimeout, "initial registration timeout", func() {
			if !m.everRegistered {
				err := fmt.Errorf("%w (%v)", errRegistrationTimeout, m.registrationTimeout)
				if m.lastFailure != "" {
					err = fmt.Errorf("%w: %s", err, m.lastFailure)
				}
				m.env.Logger().Error("Gave up registering; check that the controllers are running and reachable",
					"broker", m.id, "error", err)
				m.stop(err)
			}
		})
		m.sendNext()
		m.env.Logger().Debug("Starting broker", "broker", m.id, "incarnation", m.incarnation, "cluster", m.clusterID)
	})
}

// SetReadyToUnfence makes the heartbeats ask the controller to unfence the broker.
func (m *Manager) SetReadyToUnfence() {
	m.queue.Post("ready to unfence", func() {
		m.readyToUnfence = true
		m.schedule(0)
	})
}

// HeartbeatNow sends the next heartbeat at once. After a lost connection or a controller failover,
// this shows the active controller that this incarnation is alive.
func (m *Manager) HeartbeatNow() {
	m.queue.Post("heartbeat now", func() {
		if m.registered && !m.inFlight {
			m.schedule(0)
		}
	})
}

// SetPreviousEpoch makes the broker register with the epoch of an incarnation whose records its logs
// still have. Otherwise the controller treats the last shutdown as unclean. Call it before Start.
func (m *Manager) SetPreviousEpoch(epoch int64) {
	m.queue.Post("set previous epoch", func() { m.previousEpoch = epoch })
}

// resendRegistration registers the same incarnation again, with its current directories.
func (m *Manager) resendRegistration() {
	m.queue.Post("resend registration", func() {
		m.registered = false
		m.schedule(0)
	})
}

// DirectoryOffline reports a failed log directory to the controller. The directory's partitions get
// no new leaders until the controller knows of the failure. So if the report does not succeed
// within log.dir.failure.timeout.ms, the broker exits.
func (m *Manager) DirectoryOffline(dir uuid.UUID) {
	m.queue.Post("offline log directory", func() {
		m.failedDirsAcked[dir] = false
		m.queue.After(m.dirFailureTimeout, "log directory failure timeout", func() {
			if !m.failedDirsAcked[dir] && m.onFault != nil {
				m.onFault(fmt.Errorf("log directory %s failed and no controller acknowledged that within "+
					"log.dir.failure.timeout.ms; the broker stops so that its partitions get new leaders", dir))
			}
		})
		if m.registered {
			m.schedule(0)
		}
	})
}

// CordonDirectories reports the log directories that take no new replicas, if the set changed.
func (m *Manager) CordonDirectories(dirs []uuid.UUID) {
	m.queue.Post("cordoned log directories", func() {
		if slices.Equal(dirs, m.cordonedDirs) {
			return
		}
		m.cordonedDirs = dirs
		if m.registered {
			m.schedule(0)
		}
	})
}

// Shutdown starts a controlled shutdown: it asks the controller to move the broker's leaderships
// away. It calls done once, when the controller has finished or after timeout (0 for no limit).
func (m *Manager) Shutdown(timeout time.Duration, done func()) {
	done = sync.OnceFunc(done)
	m.queue.Post("controlled shutdown", func() {
		if m.state == ShuttingDown {
			done()
			return
		}
		m.onStopped = append(m.onStopped, done)
		switch m.state {
		case PendingControlledShutdown: // already under way
		case Running:
			m.env.Logger().Info("Starting controlled shutdown", "broker", m.id)
			m.setState(PendingControlledShutdown)
			if timeout > 0 {
				m.shutdownTimer = m.queue.After(timeout, "controlled shutdown timeout", func() {
					m.env.Logger().Warn("Controlled shutdown timed out; its partitions get new leaders once the broker is fenced",
						"broker", m.id, "timeout", timeout)
					m.stop(nil)
				})
			}
			m.stopIfControllerSilent(m.env.Monotonic())
			m.schedule(0)
		default:
			m.env.Logger().Info("Stopping without controlled shutdown", "broker", m.id,
				"reason", "the broker is not running yet", "state", m.state.String())
			m.stop(nil)
		}
	})
	if m.State() == ShuttingDown { // after a failed registration, the queue is closed and has dropped the post
		done()
	}
}

// stopIfControllerSilent abandons a controlled shutdown once no controller has responded for
// broker.session.timeout.ms, counted from waitStart at the earliest. Until then it schedules itself
// again. A controller that is elected later fences the broker and moves its leaderships. When a
// whole cluster shuts down, the last nodes stop this way, because the quorum is already gone.
func (m *Manager) stopIfControllerSilent(waitStart time.Duration) {
	silence := m.env.Monotonic() - max(waitStart, time.Duration(m.lastHeartbeat.Load()))
	if silence >= m.sessionTimeout {
		m.env.Logger().Info("Stopping without controlled shutdown", "broker", m.id,
			"reason", "no active controller", "waited", silence.Round(time.Millisecond))
		m.stop(nil)
		return
	}
	m.silenceTimer = m.queue.After(m.sessionTimeout-silence, "controller silence", func() { m.stopIfControllerSilent(waitStart) })
}

// stop enters ShuttingDown, notifies all waiters and closes the queue.
func (m *Manager) stop(reason error) {
	if m.state == ShuttingDown {
		return
	}
	m.env.Logger().Debug("Stopping heartbeats", "broker", m.id, "state", m.state.String())
	m.setState(ShuttingDown)
	for _, t := range []env.Timer{m.timer, m.registrationTimer, m.shutdownTimer, m.silenceTimer} {
		if t != nil {
			t.Stop()
		}
	}
	if reason == nil {
		reason = errors.New("the broker is shutting down")
	}
	m.notifyRunning(reason)
	for _, done := range m.onStopped {
		done()
	}
	m.onStopped = nil
	m.queue.Close(nil)
}

func (m *Manager) notifyRunning(err error) {
	if m.onRunning != nil {
		m.onRunning(err)
		m.onRunning = nil
	}
}
