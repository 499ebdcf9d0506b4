package controller

import (
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Early fencing fences a broker whose process has exited, without waiting for its session to
// expire. All of this must hold:
//
//   - The broker's heartbeat connection has closed, and no heartbeat has arrived since.
//   - Every advertised address that accepted a probe from this controller now refuses one.
//   - After fencingGrace, none of those addresses responds to a request.
//   - The controller's own advertised address refused neither time. If it did, a proxy is down.
//   - At most half of the brokers appear to have exited. If more do, the network is the likelier cause.
//
// Silence alone proves nothing, so a slow, frozen or partitioned broker is left to its session. An
// early fenced broker keeps its session too, so a wrong verdict cannot hand its id to a clone.

const (
	// fencingGrace outlasts a proxy restart and still moves leaders within a second of a kill.
	fencingGrace = 500 * time.Millisecond
	// The kernel may close a killed process's listeners after its connections, so probes repeat.
	minProbeBackoff, maxProbeBackoff = 10 * time.Millisecond, 160 * time.Millisecond
)

// liveness tracks the heartbeat connection of one broker incarnation on the active controller.
type liveness struct {
	brokerEpoch
	connID    uint64
	connected bool
	lostAt    time.Duration // when the connection closed, or when this controller became active
	probed    bool          // reachable has been requested
	reachable []string      // advertised addresses that accepted a probe
	refusing  bool          // those addresses have refused since lostAt
	exited    bool          // the verdict of early fencing
}

// livenessOf returns the state of a broker's registered incarnation; nil for any other, and on a
// standby controller.
func (c *cluster) livenessOf(b brokerEpoch) *liveness {
	if c.heartbeats == nil || c.checkEpoch(b.id, b.epoch) != nil {
		return nil
	}
	l := c.liveness[b.id]
	if l == nil || l.epoch != b.epoch {
		l = &liveness{brokerEpoch: b, lostAt: c.activeSince}
		c.liveness[b.id] = l
	}
	return l
}

// silentSince reports whether l is still current, and has had no heartbeat since lostAt.
func (c *cluster) silentSince(l *liveness, lostAt time.Duration) bool {
	return c.livenessOf(l.brokerEpoch) == l && !l.connected && l.lostAt == lostAt &&
		!c.heartbeats.tracker.heardAfter(l.brokerEpoch, lostAt)
}

// trackHeartbeat notes the connection of an accepted heartbeat.
func (c *Controller) trackHeartbeat(ctx *rpc.Context, b brokerEpoch) {
	l := c.state.cluster.livenessOf(b)
	if l == nil || !c.cfg.EarlyFencing {
		return
	}
	watched := l.connected && l.connID == ctx.ConnID
	l.connected, l.connID, l.refusing, l.exited = true, ctx.ConnID, false, false
	if ctx.Conn == nil {
		return // the broker of this process
	}
	if reg := c.state.cluster.broker(b.id); !reg.fenced && !l.probed {
		l.probed = true
		for _, addr := range reg.addresses() {
			c.probeAll([]string{addr}, c.probeConnect, func(results []probeResult) {
				if results[0].err == nil {
					l.reachable = append(l.reachable, addr)
				}
			})
		}
	}
	if connID := ctx.ConnID; !watched {
		ctx.Conn.WhenClosed(func() { c.post("heartbeatConnectionClosed", func() { c.onHeartbeatConnectionClosed(l, connID) }) })
	}
}

func (c *Controller) onHeartbeatConnectionClosed(l *liveness, connID uint64) {
	if l.connected && l.connID == connID {
		l.connected, l.lostAt = false, c.env.Monotonic()
		c.suspect(l, l.reachable)
	}
}

// suspectLastLeader checks on the broker that shared a process with the previous active controller.
// This controller has never reached that broker, so the addresses of both roles must refuse.
func (c *Controller) suspectLastLeader() {
	reg, voter := c.state.cluster.broker(c.lastLeader), c.voterAddresses(c.lastLeader)
	if c.cfg.EarlyFencing && reg != nil && len(voter) > 0 {
		c.suspect(c.state.cluster.livenessOf(brokerEpoch{reg.id, reg.epoch}), append(reg.addresses(), voter...))
	}
}

func (c *Controller) voterAddresses(id int32) (addrs []string) {
	if voters := c.quorum.Voters(); voters != nil && voters.Get(id) != nil {
		for _, e := range voters.Get(id).Endpoints {
			addrs = append(addrs, config.HostPort{Host: e.Host, Port: int(e.Port)}.String())
		}
	}
	return addrs
}

func (b *broker) addresses() (addrs []string) {
	for _, e := range b.endpoints {
		addrs = append(addrs, config.HostPort{Host: e.Host, Port: int(e.Port)}.String())
	}
	return addrs
}

// suspicion probes a broker until it sends a heartbeat or is fenced.
type suspicion struct {
	c       *Controller
	broker  *liveness
	lostAt  time.Duration
	addrs   []string
	backoff time.Duration
}

func (c *Controller) suspect(l *liveness, addrs []string) {
	if len(addrs) > 0 {
		s := &suspicion{c: c, broker: l, lostAt: l.lostAt, addrs: addrs, backoff: minProbeBackoff}
		s.awaitRefusal()
	}
}

func (s *suspicion) holds() bool {
	cl := s.c.state.cluster
	return cl.silentSince(s.broker, s.lostAt) && !cl.broker(s.broker.id).fenced
}

func (s *suspicion) awaitRefusal() {
	s.round(s.c.probeConnect, probeResult.refused, func() {
		s.broker.refusing = true
		s.c.queue.After(fencingGrace, "confirmBrokerExit", s.confirm)
	})
}

// confirm counts silence as well as refusal: a restarted process accepts connections while it
// recovers its logs, but does not respond until it is unfenced.
func (s *suspicion) confirm() {
	s.round(s.c.probeRequest, probeResult.unresponsive, func() {
		if s.c.state.cluster.mostBrokersRefuse() {
			s.c.log.Warn("Most brokers refuse connections at once; leaving this one to its session timeout", "broker", s.broker.id)
			return
		}
		s.broker.exited = true
		s.c.periodic.fenceNow()
	})
}

// round probes the broker's addresses, then the controller's own. It calls next if only the broker
// looks dead, and starts over otherwise.
func (s *suspicion) round(p probe, dead func(probeResult) bool, next func()) {
	if !s.holds() {
		return
	}
	c := s.c
	c.probeAll(s.addrs, p, func(results []probeResult) {
		for _, r := range results {
			if !dead(r) {
				s.startOver()
				return
			}
		}
		own := c.voterAddresses(c.cfg.NodeID)
		c.probeAll(own[:min(len(own), 1)], c.probeConnect, func(results []probeResult) {
			if len(results) > 0 && results[0].refused() {
				s.startOver()
			} else if s.holds() {
				next()
			}
		})
	})
}

func (s *suspicion) startOver() {
	if s.holds() {
		s.broker.refusing = false
		s.c.queue.After(s.backoff, "probeBroker", s.awaitRefusal)
		s.backoff = min(2*s.backoff, maxProbeBackoff)
	}
}

// mostBrokersRefuse reports whether more than half of the brokers that Kafka would still consider
// active refuse connections.
func (c *cluster) mostBrokersRefuse() bool {
	active, refusing := 0, 0
	for id, b := range c.brokers.All() {
		if l := c.livenessOf(brokerEpoch{id, b.epoch}); !b.fenced || l.exited && c.hasSession(b) {
			active++
			if l.refusing {
				refusing++
			}
		}
	}
	return 2*refusing > active
}

// nextExited returns an unfenced broker whose process has exited, or nil.
func (c *cluster) nextExited() *broker {
	for id, b := range c.brokers.All() {
		if l := c.liveness[id]; l != nil && l.exited && !b.fenced && !c.busy[id] && c.silentSince(l, l.lostAt) {
			return b
		}
	}
	return nil
}
