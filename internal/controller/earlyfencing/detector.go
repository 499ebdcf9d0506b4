package earlyfencing

import (
	"log/slog"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A broker counts as exited if all of the following hold:
//
//   - The broker's heartbeat connection has closed, and no heartbeat has arrived since.
//   - Every advertised address that accepted a probe from this controller now refuses one.
//   - After fencingGrace, none of those addresses responds to a request.
//   - This controller's own advertised address accepted connections during both rounds of probes.
//     If it refuses them too, the cause is probably a proxy in front of all nodes.
//   - At most half of the brokers appear to have exited. If more do, the network is the likelier
//     cause.
//
// A slow, frozen or partitioned broker does not refuse connections, so it is fenced only when its
// session expires. A broker that is fenced early keeps its session. If the detector was wrong, no
// other process can therefore register with that broker's id.

const (
	// fencingGrace is the wait between the first refused probe and the confirmation. It is longer
	// than a proxy takes to restart, but short enough to move leaders within a second of a kill.
	fencingGrace = 500 * time.Millisecond
	// A probe that is accepted is repeated with this backoff, because the kernel may close a killed
	// process's listeners a little later than its connections.
	minProbeBackoff, maxProbeBackoff = 10 * time.Millisecond, 160 * time.Millisecond
)

// Config connects a Detector to its controller.
type Config struct {
	Enabled bool // ottla.broker.early.fencing.enable
	NodeID  int32
	// LocalBroker is the incarnation id of the broker in this process, or zero.
	LocalBroker uuid.UUID

	Env    env.Env
	Logger *slog.Logger
	Queue  env.Queue
	// Post runs fn as an event of the controller.
	Post   func(name string, fn func())
	Voters func() *raft.VoterSet
	// OnExit is called when a broker is found to have exited. NextExited then returns that broker.
	OnExit func()
}

// Detector watches the brokers' heartbeat connections while its controller is active.
type Detector struct {
	Config
	cluster     *cluster.Manager // nil on a standby controller
	heartbeats  *cluster.HeartbeatTracker
	liveness    map[int32]*liveness
	activeSince time.Duration
}

// liveness tracks the heartbeat connection of one broker incarnation.
type liveness struct {
	cluster.Incarnation
	connID         uint64
	connected      bool
	disconnectedAt time.Duration // when the connection closed, or when this controller became active
	probed         bool          // the probes that fill reachable have been started
	reachable      []string      // advertised addresses that accepted a probe
	refusing       bool          // the reachable addresses have refused connections since disconnectedAt
	exited         bool          // all conditions for early fencing hold
}

// New returns an inactive detector.
func New(cfg Config) *Detector { return &Detector{Config: cfg} }

// Activate is called when the controller becomes active.
func (d *Detector) Activate(m *cluster.Manager, t *cluster.HeartbeatTracker) {
	d.cluster, d.heartbeats = m, t
	d.liveness, d.activeSince = map[int32]*liveness{}, d.Env.Monotonic()
}

// Deactivate is called when the controller resigns. It ends every suspicion.
func (d *Detector) Deactivate() { d.cluster, d.heartbeats, d.liveness = nil, nil, nil }

// Forget drops the state of an unregistered broker.
func (d *Detector) Forget(brokerID int32) { delete(d.liveness, brokerID) }

// Len returns the number of brokers that the detector tracks.
func (d *Detector) Len() int { return len(d.liveness) }

// NextExited returns an unfenced broker whose process has exited, or nil.
func (d *Detector) NextExited() *cluster.Broker {
	for id, b := range d.cluster.Brokers() {
		l := d.liveness[id]
		if l != nil && l.exited && !b.Fenced && !d.cluster.IsBusy(id) && d.silentSince(l, l.disconnectedAt) {
			return b
		}
	}
	return nil
}

// HasExited reports whether the registered incarnation was found to have exited.
func (d *Detector) HasExited(b *cluster.Broker) bool { return d.livenessOf(b.Incarnation()).exited }

// livenessOf returns the state of a registered incarnation. It returns nil for any other
// incarnation, and on a standby controller.
func (d *Detector) livenessOf(b cluster.Incarnation) *liveness {
	if d.cluster == nil || d.cluster.CheckBrokerEpoch(b.ID, b.Epoch) != nil {
		return nil
	}
	l := d.liveness[b.ID]
	if l == nil || l.Epoch != b.Epoch {
		l = &liveness{Incarnation: b, disconnectedAt: d.activeSince}
		d.liveness[b.ID] = l
	}
	return l
}

// silentSince reports whether l is still the registered incarnation, is still disconnected since
// the time disconnectedAt, and has sent no heartbeat after that time.
func (d *Detector) silentSince(l *liveness, disconnectedAt time.Duration) bool {
	return d.livenessOf(l.Incarnation) == l && !l.connected && l.disconnectedAt == disconnectedAt &&
		!d.heartbeats.HasContactAfter(l.Incarnation, disconnectedAt)
}

// OnHeartbeat watches the connection of an accepted heartbeat. The first heartbeat of an unfenced
// broker also finds out which of its addresses this controller can reach.
func (d *Detector) OnHeartbeat(ctx *rpc.Context, b cluster.Incarnation) {
	l := d.livenessOf(b)
	if l == nil || !d.Enabled {
		return
	}
	alreadyWatched := l.connected && l.connID == ctx.ConnID
	l.connected, l.connID, l.refusing, l.exited = true, ctx.ConnID, false, false
	if ctx.Conn == nil {
		return // the broker runs in this process
	}
	if broker := d.cluster.Broker(b.ID); !broker.Fenced && !l.probed {
		l.probed = true
		for _, addr := range broker.Addresses() {
			d.probeAll([]string{addr}, d.probeConnect, func(results []probeResult) {
				if results[0].err == nil {
					l.reachable = append(l.reachable, addr)
				}
			})
		}
	}
	if !alreadyWatched {
		connID := ctx.ConnID
		ctx.Conn.WhenClosed(func() {
			d.Post("heartbeatConnectionClosed", func() { d.onHeartbeatConnectionClosed(l, connID) })
		})
	}
}

func (d *Detector) onHeartbeatConnectionClosed(l *liveness, connID uint64) {
	if l.connected && l.connID == connID {
		l.connected, l.disconnectedAt = false, d.Env.Monotonic()
		d.suspect(l, l.reachable)
	}
}

// SuspectPreviousController probes the broker that shared a process with the previous active
// controller, because a failover often means that this process has exited. This controller has
// never connected to that broker, so it requires more evidence than usual: both the broker's and
// the controller's addresses must refuse connections.
func (d *Detector) SuspectPreviousController(nodeID int32) {
	broker, voterAddrs := d.cluster.Broker(nodeID), d.voterAddresses(nodeID)
	if d.Enabled && broker != nil && len(voterAddrs) > 0 {
		d.suspect(d.livenessOf(broker.Incarnation()), append(broker.Addresses(), voterAddrs...))
	}
}

func (d *Detector) voterAddresses(id int32) (addrs []string) {
	if voters := d.Voters(); voters != nil && voters.Get(id) != nil {
		for _, e := range voters.Get(id).Endpoints {
			addrs = append(addrs, config.HostPort{Host: e.Host, Port: int(e.Port)}.String())
		}
	}
	return addrs
}

// suspicion is the probing of one broker whose heartbeat connection has closed. It ends when the
// broker sends a heartbeat or is fenced.
type suspicion struct {
	detector       *Detector
	broker         *liveness
	disconnectedAt time.Duration
	addrs          []string
	backoff        time.Duration
}

func (d *Detector) suspect(l *liveness, addrs []string) {
	if len(addrs) > 0 {
		s := &suspicion{detector: d, broker: l, disconnectedAt: l.disconnectedAt, addrs: addrs, backoff: minProbeBackoff}
		s.awaitRefusal()
	}
}

// stillSuspected reports whether the broker is still silent and unfenced.
func (s *suspicion) stillSuspected() bool {
	d := s.detector
	return d.silentSince(s.broker, s.disconnectedAt) && !d.cluster.Broker(s.broker.ID).Fenced
}

// awaitRefusal is the first round of probes. Once all addresses refuse connections, it schedules
// confirm.
func (s *suspicion) awaitRefusal() {
	s.probeRound(s.detector.probeConnect, probeResult.refused, func() {
		s.broker.refusing = true
		s.detector.Queue.After(fencingGrace, "confirmBrokerExit", s.confirm)
	})
}

// confirm is the second round of probes, which sends a request to each address. A timeout counts as
// an exit just like a refusal. The reason is that the broker may have been restarted: the new
// process accepts connections while it recovers its logs, but does not respond until it is
// unfenced.
func (s *suspicion) confirm() {
	s.probeRound(s.detector.probeRequest, probeResult.unresponsive, func() {
		if s.detector.mostBrokersRefuse() {
			s.detector.Logger.Warn("Skipped early fencing because most brokers refuse connections; check the network",
				"broker", s.broker.ID)
			return
		}
		s.broker.exited = true
		s.detector.OnExit()
	})
}

// probeRound probes the broker's addresses, then the controller's own. It calls next if all of the
// broker's addresses look dead and the controller's does not. Otherwise it starts over with
// awaitRefusal.
func (s *suspicion) probeRound(p probe, looksDead func(probeResult) bool, next func()) {
	if !s.stillSuspected() {
		return
	}
	d := s.detector
	d.probeAll(s.addrs, p, func(results []probeResult) {
		for _, r := range results {
			if !looksDead(r) {
				s.startOver()
				return
			}
		}
		ownAddrs := d.voterAddresses(d.NodeID)
		d.probeAll(ownAddrs[:min(len(ownAddrs), 1)], d.probeConnect, func(results []probeResult) {
			if len(results) > 0 && results[0].refused() {
				s.startOver()
			} else if s.stillSuspected() {
				next()
			}
		})
	})
}

func (s *suspicion) startOver() {
	if s.stillSuspected() {
		s.broker.refusing = false
		s.detector.Queue.After(s.backoff, "probeBroker", s.awaitRefusal)
		s.backoff = min(2*s.backoff, maxProbeBackoff)
	}
}

// mostBrokersRefuse reports whether more than half of the active brokers refuse connections. A
// broker that was fenced early counts as active until its session expires.
func (d *Detector) mostBrokersRefuse() bool {
	active, refusing := 0, 0
	for _, b := range d.cluster.Brokers() {
		l := d.livenessOf(b.Incarnation())
		if !b.Fenced || l.exited && d.cluster.HasSession(b) {
			active++
			if l.refusing {
				refusing++
			}
		}
	}
	return 2*refusing > active
}
