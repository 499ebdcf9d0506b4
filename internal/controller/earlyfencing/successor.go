package earlyfencing

import (
	"net/netip" //nolint:depguard // parses addresses and does no I/O
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Kafka rejects a new incarnation of a broker until the previous incarnation's session has expired.
// Ottla accepts it sooner if the previous process has provably exited. Equal directory ids prove
// nothing, because a copy of a live broker's directory has them too. Each of these is a proof:
//
//   - The new incarnation reports the registered epoch from its clean-shutdown marker, which the
//     previous process wrote just before it exited, or from shared memory, which that process had locked.
//   - The new incarnation runs in the same process as the quorum's only voter. The previous
//     process contained that voter too, so it cannot still be running.
//   - The broker has restarted in place. It has the same directories and endpoints, and it
//     registers from the host of those endpoints, so it has bound the previous process's ports. In
//     addition, the heartbeat connection has been closed for fencingGrace, and the endpoints serve
//     no requests. The last condition rules out a copy that shares a proxy or NAT address with the
//     live broker: the new process serves requests only after it has registered, so any response
//     would come from the previous process.

// CheckPredecessor decides whether a registration proves that the broker's previous incarnation has
// exited. It calls done on the queue with that incarnation's id if so, and with zero otherwise.
func (d *Detector) CheckPredecessor(ctx *rpc.Context, req *protocol.BrokerRegistrationRequest,
	done func(exited uuid.UUID)) {
	if d.cluster == nil {
		done(uuid.Zero)
		return
	}
	previous := d.cluster.Broker(req.BrokerId)
	switch {
	case previous == nil || previous.IncarnationID == req.IncarnationId || !d.cluster.HasSession(previous):
		done(uuid.Zero)
	case req.PreviousBrokerEpoch == previous.Epoch && keepsDirs(req, previous):
		done(previous.IncarnationID)
	case d.isLocalBroker(req) && d.Voters().Len() == 1:
		done(previous.IncarnationID)
	case d.Enabled && keepsDirs(req, previous) && keepsEndpoints(req, previous):
		d.checkRestartInPlace(ctx, req, previous, done)
	default:
		done(uuid.Zero)
	}
}

// HoldBack reports whether the exited incarnation of a broker with complete logs should stay registered
// for now, and extends its session if so. That is the case while another unfenced broker is silent. Were
// the silent one the last to leave an ISR, it could be the only replica that is eligible to lead. The
// wait ends when that broker sends a heartbeat, tries to register with complete logs, or is fenced.
func (d *Detector) HoldBack(exited *cluster.Broker) bool {
	if d.cluster == nil || exited.Fenced {
		return false
	}
	for id, b := range d.cluster.Brokers() {
		if l := d.livenessOf(b.Incarnation()); id != exited.ID && !b.Fenced && d.silentSince(l, l.disconnectedAt) {
			d.heartbeats.Touch(exited.Incarnation())
			return true
		}
	}
	return false
}

// checkRestartInPlace looks for the third proof above. It first sends a request to the old
// endpoints, which must time out, and then connects to them to see which host they lead to.
func (d *Detector) checkRestartInPlace(ctx *rpc.Context, req *protocol.BrokerRegistrationRequest,
	previous *cluster.Broker, done func(exited uuid.UUID)) {
	l := d.livenessOf(previous.Incarnation())
	disconnectedAt, addrs := l.disconnectedAt, l.reachable
	if l.connected {
		done(uuid.Zero)
		return
	}
	if len(addrs) == 0 {
		addrs = previous.Addresses()
	}
	reachesRegisteringHost := func(r probeResult) bool {
		if d.isLocalBroker(req) {
			return r.err == nil && sameHost(r.remoteAddr, r.localAddr)
		}
		return r.err == nil && sameHost(r.remoteAddr, ctx.RemoteAddr)
	}
	probeAt := func(at time.Duration, p probe, done func([]probeResult)) {
		d.Queue.After(at-d.Env.Monotonic(), "probeRestartedBroker", func() { d.probeAll(addrs, p, done) })
	}
	probeAt(disconnectedAt+fencingGrace-requestProbeTimeout, d.probeRequest, func(requests []probeResult) {
		probeAt(disconnectedAt+fencingGrace, d.probeConnect, func(connects []probeResult) {
			unserved := slices.ContainsFunc(requests, probeResult.timedOut) &&
				!slices.ContainsFunc(requests, probeResult.served)
			if unserved && slices.ContainsFunc(connects, reachesRegisteringHost) && d.silentSince(l, disconnectedAt) {
				done(previous.IncarnationID)
			} else {
				done(uuid.Zero)
			}
		})
	})
}

// isLocalBroker reports whether the registering broker runs in this controller's process.
func (d *Detector) isLocalBroker(req *protocol.BrokerRegistrationRequest) bool {
	return d.LocalBroker != uuid.Zero && d.LocalBroker == req.IncarnationId
}

// keepsDirs reports whether a registration lists every online directory of b.
func keepsDirs(req *protocol.BrokerRegistrationRequest, b *cluster.Broker) bool {
	return !slices.ContainsFunc(b.Dirs, func(dir uuid.UUID) bool { return !slices.Contains(req.LogDirs, dir) })
}

// keepsEndpoints reports whether a registration advertises every endpoint of b.
func keepsEndpoints(req *protocol.BrokerRegistrationRequest, b *cluster.Broker) bool {
	for _, e := range b.Endpoints {
		matches := func(l protocol.BrokerRegistrationRequestListener) bool { return l.Host == e.Host && l.Port == e.Port }
		if !slices.ContainsFunc(req.Listeners, matches) {
			return false
		}
	}
	return len(b.Endpoints) > 0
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
