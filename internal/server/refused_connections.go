package server

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	mechanisms "github.com/ottla-io/ottla/internal/security/sasl"
)

// This file feeds the connections that the node closes or refuses into its table of refusals.

// peerNames is who a connection's client is. Both names are empty until it has sent a request.
type peerNames struct{ client, user string }

// closingReasons maps the reasons in the log to those of the table. A reason that is missing here is a handler's own
// text. The table has the error of that handler's response instead, as for a failed write with acks=0.
var closingReasons = map[string]condition.Reason{
	"failed authentication":             condition.FailedLogin,
	"authentication timed out":          condition.FailedLogin,
	"session expired":                   condition.ExpiredSession,
	"invalid frame":                     condition.MalformedRequest,
	"invalid request header":            condition.MalformedRequest,
	"invalid request":                   condition.MalformedRequest,
	"unsupported api":                   condition.UnsupportedRequest,
	"unsupported version":               condition.UnsupportedRequest,
	"limit reached":                     condition.ReachedLimit,
	"too many waiting requests":         condition.ReachedLimit,
	"too many logins in progress":       condition.ReachedLimit,
	"connection_creation_rate exceeded": condition.ConnectedTooOften,
}

// noteClosed counts a connection that the node closes. The arguments are those of its line in the log; err may be nil.
func (conn *connection) noteClosed(loggedReason string, err error) {
	conn.mu.Lock()
	peer := conn.peer
	conn.mu.Unlock()
	c := condition.Case{Reason: closingReasons[loggedReason], Listener: conn.listener.name, Client: peer.client, User: peer.user, Address: hostOf(conn.remote)}
	if errors.Is(err, env.ErrHandshake) {
		c.Reason = condition.FailedTLS
		c.Client = plaintextClient(err)
		if c.Client == "" && isIncompleteTLS(err) {
			c.Reason = condition.IncompleteTLS
		}
	}
	if c.Reason == condition.FailedLogin && c.User == anonymous {
		c.User = ""
	}
	if errors.Is(err, mechanisms.ErrRepeatedNonce) {
		c.Reason = condition.RepeatedNonce
	}
	c.Claimed = mechanisms.ClaimedUser(err)
	c.IsRoutine = c.Reason == condition.ExpiredSession || errors.Is(err, mechanisms.ErrTransient) // the client connects again
	isSilent := loggedReason == "authentication timed out" && peer.user == ""                     // as a health check is
	if c.Reason == "" || isSilent || errors.Is(err, env.ErrAbandoned) {
		return
	}
	refusal := condition.Refusal{Case: c}
	if err != nil {
		refusal.Detail = err.Error()
	}
	if c.Reason == condition.FailedTLS && !errors.As(err, new(*env.PlaintextError)) {
		refusal.Detail = cmp.Or(conn.listener.expiredCertificate(), refusal.Detail)
	}
	if frame, ok := errors.AsType[*env.FrameError](err); ok {
		refusal.Detail += " (the limit is " + conn.server.limitOf(frame).Value.String() + ")"
	}
	conn.server.opts.Conditions.Refuse(refusal)
}

// isIncompleteTLS reports whether a handshake has failed before either side could judge a certificate. A load balancer's
// health check or a port scanner ends that way. crypto/tls has no types for these errors.
func isIncompleteTLS(handshake error) bool {
	return slices.ContainsFunc([]string{"didn't provide a certificate", "does not look like a TLS handshake", "only unsupported versions", "SSLv2"},
		func(text string) bool { return strings.Contains(handshake.Error(), text) })
}

// expiredCertificate describes the listener's own certificate if that has expired, and otherwise returns "".
func (l *listener) expiredCertificate() string {
	profile := l.security.Profile()
	if profile == nil || profile.Store == nil {
		return ""
	}
	expiry, exists := profile.Store.Expiry()["keystore"]
	if !exists || l.server.env.Now().Before(expiry) {
		return ""
	}
	return fmt.Sprintf("a certificate in the keystore of node %d's listener %s expired at %s; renew it", l.server.opts.NodeID, l.name, expiry.UTC().Format(time.RFC3339))
}

// plaintextClient returns the client id of a request that was sent to a TLS listener without TLS, or "".
func plaintextClient(handshake error) string {
	plaintext, ok := errors.AsType[*env.PlaintextError](handshake)
	if !ok {
		return ""
	}
	h, _ := parseHeader(plaintext.Start) // the client id is empty unless it is complete
	return string(h.clientID)
}

// hostOf returns the IP address of host:port.
func hostOf(address string) string {
	colon := strings.LastIndexByte(address, ':')
	if colon < 0 {
		return address
	}
	return strings.Trim(address[:colon], "[]")
}

func (s *Server) onTooManyConnections(listener string, ip netip.Addr, limit int) {
	s.opts.Conditions.Refuse(condition.Refusal{
		Case:   condition.Case{Reason: condition.TooManyConnections, Listener: listener, Address: ip.String()},
		Detail: fmt.Sprintf("max.connections.per.ip, or its override, allows this address %d connections", limit),
	})
}

// Clients returns the table of refusals. If the node is at a limit on connections, Clients adds who holds them.
func (s *Server) Clients() *condition.Clients {
	all := &condition.Clients{Refusals: s.opts.Conditions.Refusals()}
	waiting, _ := s.opts.Conditions.Count(condition.ConnectionLimit)
	if waiting > 0 || slices.ContainsFunc(all.Refusals, func(r condition.Refusal) bool { return r.Reason == condition.TooManyConnections }) {
		all.Holders = s.holders()
	}
	return all
}

// maxHolders bounds the clients that holders lists.
const maxHolders = 3

// holders returns the clients with the most connections, down to a quarter of the first one's.
// Client ids that differ only in their numbers count as one client, because the Java clients of one process are numbered.
func (s *Server) holders() (all []condition.Holder) {
	s.mu.Lock()
	conns := make([]*connection, 0, len(s.conns))
	for conn := range s.conns {
		if full := s.fullListener.Load(); full == nil || *full == conn.listener.name {
			conns = append(conns, conn)
		}
	}
	s.mu.Unlock()
	counts := map[condition.Holder]int{}
	for _, conn := range conns {
		conn.mu.Lock()
		peer := conn.peer
		conn.mu.Unlock()
		client := condition.ClientFamily(fmt.Sprintf("%.100s", peer.client))
		counts[condition.Holder{Client: client, User: peer.user, Address: hostOf(conn.remote), Listener: conn.listener.name}]++
	}
	for holder, n := range counts {
		holder.Connections = n
		all = append(all, holder)
	}
	slices.SortFunc(all, func(a, b condition.Holder) int {
		return cmp.Or(cmp.Compare(b.Connections, a.Connections), cmp.Compare(a.Address, b.Address), cmp.Compare(a.Client, b.Client))
	})
	all = all[:min(len(all), maxHolders)]
	return slices.DeleteFunc(slices.Clone(all), func(h condition.Holder) bool { return 4*h.Connections < all[0].Connections })
}
