package server

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/security"
)

// A login outlives the check of its credential. So each connection keeps what it was admitted with,
// and the node calls CloseRevoked or CloseRevokedLogins after credentials have changed. Requests pay nothing for that.

// CloseRevoked closes the connections whose credential has been deleted, or whose certificate is no
// longer trusted. Any goroutine may call it.
func (s *Server) CloseRevoked() {
	for _, conn := range s.connectionsOf(func(l *listener) bool { return l.security != nil }) {
		conn.closeIfRevoked()
	}
}

// CloseRevokedLogins is CloseRevoked for the connections that have logged in with some SCRAM users or token ids.
func (s *Server) CloseRevokedLogins(credentials []string) {
	var conns []*connection
	s.mu.Lock()
	for _, credential := range credentials {
		conns = slices.AppendSeq(conns, maps.Keys(s.byCredential[credential]))
	}
	s.mu.Unlock()
	sortByID(conns)
	for _, conn := range conns {
		conn.closeIfRevoked()
	}
}

// storeGrant replaces a connection's grant, and lists the connection under its credential while it is open.
func (s *Server) storeGrant(conn *connection, g *security.Grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLogin(conn)
	conn.grant.Store(g)
	credential := g.Identity.Credential
	if _, isOpen := s.conns[conn]; !isOpen || credential == "" {
		return
	}
	if s.byCredential[credential] == nil {
		s.byCredential[credential] = map[*connection]struct{}{}
	}
	s.byCredential[credential][conn] = struct{}{}
}

// forgetLogin takes a connection out of byCredential. The caller holds mu.
func (s *Server) forgetLogin(conn *connection) {
	g := conn.grant.Load()
	if g == nil {
		return
	}
	credential := g.Identity.Credential
	delete(s.byCredential[credential], conn)
	if len(s.byCredential[credential]) == 0 {
		delete(s.byCredential, credential)
	}
}

// keepGrant records what a login has proven, and reports whether that still holds. A credential that
// was deleted during the login is caught here, and one that is deleted later by CloseRevoked.
func (conn *connection) keepGrant(g *security.Grant) bool {
	if s, ok := conn.socket.(env.Socket); ok && s.TLSState() != nil {
		g.Chain = s.TLSState().PeerCertificates
		g.Trusted = conn.login.trusted
	}
	conn.loginTime.Store(int64(conn.server.env.Monotonic()))
	conn.server.storeGrant(conn, g)
	return !conn.closeIfRevoked()
}

func (conn *connection) closeIfRevoked() (closed bool) {
	g := conn.grant.Load()
	if g == nil {
		return false
	}
	err := conn.listener.security.Profile().CheckGrant(g)
	if err != nil {
		conn.closeRevoked(err)
	}
	return err != nil
}

// closeRevoked closes the connection at once, unless its own request may be what has revoked it. That client first
// gets the response. Reading stays paused until the close, so no further request starts.
func (conn *connection) closeRevoked(err error) {
	const reason = "access revoked"
	conn.mu.Lock()
	awaitsResponse := conn.isChangingAccess
	isLogged := conn.closeWhenDone || conn.closing
	if awaitsResponse {
		conn.closeWhenDone = true
	}
	conn.mu.Unlock()
	switch {
	case !awaitsResponse:
		conn.drop(reason, err)
	case !isLogged:
		conn.server.disconnects.log(reason, conn, err)
	}
}

// noteChangeOfAccess marks the connection until the response is written, if a request can revoke its own login.
// A node's connection is never marked, because it serves other requests meanwhile.
func (conn *connection) noteChangeOfAccess(key int16) {
	if !canRevoke(key) || conn.isNode || conn.hasStream.Load() {
		return
	}
	conn.mu.Lock()
	defer conn.mu.Unlock()
	conn.isChangingAccess = true
}

// canRevoke reports whether a request can end its own login. A change of settings can remove a PLAIN user or an
// authority. A client that has logged in with a delegation token may neither renew nor expire one.
func canRevoke(key int16) bool {
	return key == protocol.KeyAlterUserScramCredentials || key == protocol.KeyAlterConfigs || key == protocol.KeyIncrementalAlterConfigs
}
