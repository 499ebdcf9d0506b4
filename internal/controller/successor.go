package controller

import (
	"errors"
	"net/netip" //nolint:depguard // parses addresses and does no I/O
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Kafka refuses a new incarnation of a broker until the previous one's session has expired. Ottla
// accepts it sooner on evidence that the previous process has exited. Equal directory ids are no such
// evidence, because a copy of a live broker's directory has them too. These are:
//
//   - The new incarnation reports the registered epoch from its clean-shutdown marker, which the
//     previous process wrote as its last act.
//   - It runs inside the quorum's only voter, so any previous process had a quorum of its own.
//   - It has restarted in place: it has the same directories and endpoints, and it registers from the
//     host that those endpoints lead to, so it has bound the previous process's ports. In addition,
//     the previous process has had no heartbeat connection for fencingGrace, and those endpoints
//     serve no requests: a broker serves only once it is registered, so a response would come from
//     the previous process, behind a proxy or NAT that it shares with a clone.

// checkPredecessor calls then, on the queue, with the incarnation that a registration proves to have
// exited, or with zero.
func (c *Controller) checkPredecessor(ctx *rpc.Context, req *protocol.BrokerRegistrationRequest, then func(exited uuid.UUID)) {
	cl := c.state.cluster
	last := cl.broker(req.BrokerId)
	switch {
	case c.claimEpoch < 0 || last == nil || last.incarnation == req.IncarnationId || !cl.hasSession(last):
		then(uuid.Zero)
	case req.PreviousBrokerEpoch == last.epoch && last.hasDirsOf(req), c.isLocalBroker(req) && c.quorum.Voters().Len() == 1:
		then(last.incarnation)
	case c.cfg.EarlyFencing && last.hasDirsOf(req) && last.hasEndpointsOf(req):
		c.checkRestartInPlace(ctx, req, last, then)
	default:
		then(uuid.Zero)
	}
}

func (c *Controller) checkRestartInPlace(ctx *rpc.Context, req *protocol.BrokerRegistrationRequest, last *broker, then func(exited uuid.UUID)) {
	l := c.state.cluster.livenessOf(brokerEpoch{last.id, last.epoch})
	lostAt, addrs := l.lostAt, l.reachable
	if l.connected {
		then(uuid.Zero)
		return
	}
	if len(addrs) == 0 {
		addrs = last.addresses()
	}
	leadsToRequester := func(r probeResult) bool {
		if c.isLocalBroker(req) {
			return r.err == nil && sameHost(r.remote, r.local)
		}
		return r.err == nil && sameHost(r.remote, ctx.RemoteAddr)
	}
	probeAt := func(at time.Duration, p probe, done func([]probeResult)) {
		c.queue.After(at-c.env.Monotonic(), "probeRestartedBroker", func() { c.probeAll(addrs, p, done) })
	}
	probeAt(lostAt+fencingGrace-requestProbeTimeout, c.probeRequest, func(requests []probeResult) {
		probeAt(lostAt+fencingGrace, c.probeConnect, func(connects []probeResult) {
			unserved := slices.ContainsFunc(requests, probeResult.timedOut) && !slices.ContainsFunc(requests, probeResult.served)
			if unserved && slices.ContainsFunc(connects, leadsToRequester) && c.state.cluster.silentSince(l, lostAt) {
				then(last.incarnation)
			} else {
				then(uuid.Zero)
			}
		})
	})
}

func (r probeResult) timedOut() bool { return errors.Is(r.err, rpc.ErrTimeout) }

// served reports whether a request probe got a response or, as from a TLS listener, was disconnected.
func (r probeResult) served() bool { return r.err == nil || errors.Is(r.err, rpc.ErrDisconnected) }

func (c *Controller) isLocalBroker(req *protocol.BrokerRegistrationRequest) bool {
	return c.cfg.LocalBroker != uuid.Zero && c.cfg.LocalBroker == req.IncarnationId
}

// hasDirsOf reports whether a registration names every online directory of b.
func (b *broker) hasDirsOf(req *protocol.BrokerRegistrationRequest) bool {
	return !slices.ContainsFunc(b.dirs, func(dir uuid.UUID) bool { return !slices.Contains(req.LogDirs, dir) })
}

// hasEndpointsOf reports whether a registration advertises every endpoint of b.
func (b *broker) hasEndpointsOf(req *protocol.BrokerRegistrationRequest) bool {
	return len(b.endpoints) > 0 && !slices.ContainsFunc(b.endpoints, func(e metadata.RegisterBrokerRecordBrokerEndpoint) bool {
		return !slices.ContainsFunc(req.Listeners, func(l protocol.BrokerRegistrationRequestListener) bool { return l.Host == e.Host && l.Port == e.Port })
	})
}

// sameHost compares the hosts of two socket addresses. All loopback addresses are one host.
func sameHost(a, b string) bool {
	host := func(addr string) string {
		ap, err := netip.ParseAddrPort(addr)
		switch {
		case err != nil:
			return addr[:strings.LastIndexByte(addr, ':')+1]
		case ap.Addr().IsLoopback():
			return "loopback"
		}
		return ap.Addr().Unmap().String()
	}
	return host(a) == host(b)
}
