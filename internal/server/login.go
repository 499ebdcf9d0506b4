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
	refused             loginState = iota // the connection is about to close
	awaitingCertificate                   // an SSL listener, before the first request
	awaitingHandshake                     // only ApiVersions and SaslHandshake are allowed
	exchanging                            // only SASL messages are allowed
	loggedIn
)

// login is who a connection's client is. Only the connection's reader uses it.
type login struct {
	state      loginState
	profile    *security.Profile
	principal  string
	identified bool // by SASL or a certificate
	token      bool // by a delegation token

	mechanism security.Mechanism
	step      mechanisms.ServerStep
	bare      bool          // SASL messages come without a request header
	expires   time.Duration // monotonic; 0 means never
	timer     env.Timer     // closes a connection that does not complete SASL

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
func (k *connection) startLogin() {
	l := &k.login
	switch l.profile, l.principal = k.l.security.Profile(), anonymous; {
	case l.profile == nil:
		l.state = loggedIn
	case len(l.profile.Mechanisms) == 0:
		l.state = awaitingCertificate
	default:
		l.state = awaitingHandshake
		k.restrict()
	}
}

// restrict bounds the request size and the time of a client that has yet to authenticate.
func (k *connection) restrict() {
	p := k.login.profile
	k.conn.SetMaxMessage(min(p.MaxLoginBytes, k.s.o.MaxRequest))
	k.login.timer = k.s.env.AfterFunc(p.Timeout, func() {
		k.drop("authentication timed out", fmt.Errorf("SASL was not complete after %v", p.Timeout))
		k.conn.Close() // also if a refusal is still unread
	})
}

func (l *login) stopTimer() {
	if l.timer != nil {
		l.timer.Stop()
	}
}

// permits reports whether the state of the login allows a request; if not, the connection closes.
func (k *connection) permits(key int16) bool {
	l := &k.login
	switch l.state {
	case refused:
		return false
	case awaitingCertificate:
		return k.readCertificate()
	case awaitingHandshake:
		if key == protocol.KeyApiVersions || key == protocol.KeySaslHandshake {
			return true
		}
	case exchanging:
		if key == protocol.KeySaslAuthenticate || key == protocol.KeyApiVersions || key == protocol.KeySaslHandshake { // see refuseDuringExchange
			return true
		}
	case loggedIn:
		if l.expires == 0 || key == protocol.KeySaslHandshake || k.s.env.Monotonic() < l.expires {
			return true
		}
		l.state = refused
		k.s.logins.expired.Add(1)
		k.l.logins.expired.Add(1)
		k.drop("session expired", errors.New("the client did not re-authenticate"))
		return false
	}
	k.refuseLogin(fmt.Errorf("a request with API key %d came before SASL was complete", key), k.conn.Close)
	return false
}

// readCertificate takes the principal from the verified client certificate, if there is one.
func (k *connection) readCertificate() bool {
	l := &k.login
	if s, ok := k.conn.(env.Socket); ok {
		if chain := s.TLSState().PeerCertificates; len(chain) > 0 { // certs.Store has verified it
			user, err := l.profile.CertificateUser(chain[0])
			if err != nil {
				k.refuseLogin(err, k.conn.Close)
				return false
			}
			l.principal, l.identified = userPrefix+user, true
		}
	}
	l.state = loggedIn
	k.s.logins.succeeded.Add(1)
	k.l.logins.succeeded.Add(1)
	return true
}

// refuseLogin ignores the client from now on. After connection.failed.authentication.delay.ms it
// calls last, and the connection closes when the responses are written.
func (k *connection) refuseLogin(reason error, last func()) {
	k.login.state = refused
	k.endExchange()
	k.logFailedLogin(reason)
	k.mu.Lock()
	k.closeWhenDone = true
	k.mu.Unlock()
	k.s.env.AfterFunc(k.login.profile.FailureDelay, last)
}

func (k *connection) logFailedLogin(reason error) {
	k.s.logins.failed.Add(1)
	k.l.logins.failed.Add(1)
	k.s.log.line("failed authentication", k, certs.Explain(reason))
}
