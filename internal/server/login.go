package server

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/security/certs"
	mechanisms "github.com/ottla-io/ottla/internal/security/sasl"
)

const (
	userPrefix = "User:"
	// longestSession keeps the expiry of a credential from overflowing.
	longestSession = 50 * 365 * 24 * time.Hour
)

type loginState int8

const (
	rejected            loginState = iota // the connection is about to close
	awaitingCertificate                   // an SSL listener, before the first request
	awaitingHandshake                     // only ApiVersions and SaslHandshake are allowed
	exchanging                            // only SASL messages are allowed
	loggedIn
)

// login is the authentication state of a connection. Only the connection's reader uses it.
type login struct {
	state         loginState
	profile       *security.Profile
	principal     string
	authenticated bool // by SASL or a certificate
	token         bool // by a delegation token

	mechanism  security.Mechanism
	step       mechanisms.ServerStep
	headerless bool          // SASL messages come without a request header
	expires    time.Duration // monotonic; 0 means never
	timer      env.Timer     // closes a connection that does not complete SASL

	charged         int64 // to the listener's loginMemory
	releasesOnClose bool
}

// loginCounts count the results of authentications, and the memory of those in progress.
type loginCounts struct {
	succeeded, failed, expired atomic.Int64
	memory                     loginMemory
}

// Logins returns how many authentications succeeded and failed, and how many sessions expired.
func (s *Server) Logins() (succeeded, failed, expired int64) {
	return s.logins.succeeded.Load(), s.logins.failed.Load(), s.logins.expired.Load()
}

// startLogin sets the state of a new connection by its listener's security protocol.
func (conn *connection) startLogin() {
	l := &conn.login
	l.profile, l.principal = conn.listener.security.Profile(), anonymous
	switch {
	case l.profile == nil:
		l.state = loggedIn
	case len(l.profile.Mechanisms) == 0:
		l.state = awaitingCertificate
	default:
		l.state = awaitingHandshake
		conn.restrict()
	}
}

// restrict bounds the request size and the time of a client that has yet to authenticate.
func (conn *connection) restrict() {
	p := conn.login.profile
	conn.socket.SetMaxMessage(min(p.MaxLoginBytes, conn.server.opts.MaxRequest))
	conn.login.timer = conn.server.env.AfterFunc(p.Timeout, func() {
		conn.drop("authentication timed out", fmt.Errorf("SASL was not complete after %v", p.Timeout))
		conn.socket.Close() // even if the client has not read its rejection
	})
}

func (l *login) stopTimer() {
	if l.timer != nil {
		l.timer.Stop()
	}
}

// permits reports whether the state of the login allows a request; if not, the connection closes.
func (conn *connection) permits(key int16) bool {
	l := &conn.login
	switch l.state {
	case rejected:
		return false
	case awaitingCertificate:
		return conn.readCertificate()
	case awaitingHandshake:
		if key == protocol.KeyApiVersions || key == protocol.KeySaslHandshake {
			return true
		}
	case exchanging:
		// The handlers of the last two reject the login; see rejectDuringExchange.
		if key == protocol.KeySaslAuthenticate || key == protocol.KeyApiVersions || key == protocol.KeySaslHandshake {
			return true
		}
	case loggedIn:
		if l.expires == 0 || key == protocol.KeySaslHandshake || conn.server.env.Monotonic() < l.expires {
			return true
		}
		l.state = rejected
		conn.server.logins.expired.Add(1)
		conn.listener.logins.expired.Add(1)
		conn.drop("session expired", errors.New("the client did not re-authenticate"))
		return false
	}
	conn.rejectLogin(fmt.Errorf("a request with API key %d came before SASL was complete", key), conn.socket.Close)
	return false
}

// readCertificate takes the principal from the verified client certificate, if there is one.
func (conn *connection) readCertificate() bool {
	l := &conn.login
	if s, ok := conn.socket.(env.Socket); ok {
		if chain := s.TLSState().PeerCertificates; len(chain) > 0 { // certs.Store has verified it
			user, err := l.profile.CertificateUser(chain[0])
			if err != nil {
				conn.rejectLogin(err, conn.socket.Close)
				return false
			}
			l.principal, l.authenticated = userPrefix+user, true
		}
	}
	l.state = loggedIn
	conn.server.logins.succeeded.Add(1)
	conn.listener.logins.succeeded.Add(1)
	return true
}

// rejectLogin ignores the client from now on. After connection.failed.authentication.delay.ms it
// calls onDelayed, and the connection closes once the responses are written.
func (conn *connection) rejectLogin(reason error, onDelayed func()) {
	conn.login.state = rejected
	conn.endExchange()
	conn.logFailedLogin(reason)
	conn.mu.Lock()
	conn.closeWhenDone = true
	conn.mu.Unlock()
	conn.server.env.AfterFunc(conn.login.profile.FailureDelay, onDelayed)
}

func (conn *connection) logFailedLogin(reason error) {
	conn.server.logins.failed.Add(1)
	conn.listener.logins.failed.Add(1)
	conn.server.disconnects.log("failed authentication", conn, certs.Explain(reason))
}
