package server

import (
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/security"
)

// A login outlives the check of its credential. So each connection keeps what it was admitted with,
// and the node calls CloseRevoked after credentials have changed. Requests pay nothing for that.

// CloseRevoked closes the connections whose credential has been deleted, or whose certificate is no
// longer trusted. Any goroutine may call it.
func (s *Server) CloseRevoked() {
	for _, conn := range s.connectionsOf(func(l *listener) bool { return l.security != nil }) {
		conn.closeIfRevoked()
	}
}

// keepGrant records what a login has proven, and reports whether that still holds. A credential that
// was deleted during the login is caught here, and one that is deleted later by CloseRevoked.
func (conn *connection) keepGrant(g *security.Grant) bool {
	if s, ok := conn.socket.(env.Socket); ok && s.TLSState() != nil {
		g.Chain = s.TLSState().PeerCertificates
		g.Trusted = conn.login.trusted
	}
	conn.grant.Store(g)
	return !conn.closeIfRevoked()
}

func (conn *connection) closeIfRevoked() (closed bool) {
	g := conn.grant.Load()
	if g == nil {
		return false
	}
	err := conn.listener.security.Profile().CheckGrant(g)
	if err != nil {
		conn.drop("access revoked", err)
	}
	return err != nil
}
