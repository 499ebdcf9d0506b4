package server

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/security/certs"
	mechanisms "github.com/ottla-io/ottla/internal/security/sasl"
)

const (
	userPrefix = "User:"
	// longestSession caps a session's lifetime, so that a credential with a very distant expiry
	// does not overflow the session's deadline.
	longestSession = 50 * 365 * 24 * time.Hour
)

type loginState int8

const (
	rejected            loginState = iota // the connection is about to close
	awaitingCertificate                   // an SSL listener, before the first request
	awaitingHandshake                     // only ApiVersions and SaslHandshake are allowed
	exchangingSASL                        // only SASL messages are allowed
	loggedIn
)

// login is the authentication state of a connection. Only the goroutine that reads the connection
// uses it.
type login struct {
	state         loginState
	profile       *security.Profile // the listener's security settings; nil for plaintext
	trusted       certs.Trust       // the listener's authorities before the TLS handshake
	principal     string
	authenticated bool // by SASL or a certificate
	usedToken     bool // authenticated by a delegation token

	lineage *protocol.Lineage // named in ApiVersions, and not acted on yet

	mechanism  security.Mechanism
	step       mechanisms.ServerStep // takes the client's next SASL message
	headerless bool                  // SASL messages come without a request header
	expires    time.Duration         // the session's end in monotonic time; 0 means never
	timer      env.Timer             // closes a connection that does not complete SASL

	chargedBytes    int64 // charged to the listener's loginMemory
	releasesOnClose bool  // a callback releases chargedBytes when the connection closes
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
	l.trusted = l.profile.Trust()
	switch {
	case l.profile == nil:
		l.state = loggedIn
	case len(l.profile.Mechanisms) == 0:
		l.state = awaitingCertificate
	default:
		l.state = awaitingHandshake
		conn.restrictUntilLogin()
	}
}

// restrictUntilLogin limits the size of a client's requests until it has authenticated, and starts
// the timer that closes the connection if it takes too long.
func (conn *connection) restrictUntilLogin() {
	p := conn.login.profile
	conn.socket.SetMaxMessage(min(p.MaxLoginBytes, conn.server.opts.MaxRequest))
	conn.login.timer = conn.server.env.AfterFunc(p.Timeout, func() {
		conn.drop("authentication timed out", fmt.Errorf("SASL was not complete after %v", p.Timeout))
		// The socket closes even if the client has not read the response that rejects its login.
		conn.socket.Close()
	})
}

func (l *login) stopTimer() {
	if l.timer != nil {
		l.timer.Stop()
	}
}

// admitRequest reports whether the state of the login allows a request with this API key. If it
// does not, admitRequest also closes the connection. On an SSL listener, the first request
// completes the login from the client's certificate.
func (conn *connection) admitRequest(key int16) bool {
	l := &conn.login
	switch l.state {
	case rejected:
		return false
	case awaitingCertificate:
		return conn.loginByCertificate()
	case awaitingHandshake:
		if key == protocol.KeyApiVersions || key == protocol.KeySaslHandshake {
			return true
		}
	case exchangingSASL:
		// ApiVersions and SaslHandshake are let through only so that their handlers can reject the
		// login with a proper response; see rejectDuringExchange.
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
	conn.rejectLogin(fmt.Errorf("a request with API key %d came before SASL was complete; set the client's security.protocol to SASL_PLAINTEXT or SASL_SSL", key), conn.socket.Close)
	return false
}

// loginByCertificate takes the principal from the verified client certificate; without a
// certificate the client stays anonymous. It returns false, and rejects the login, if the
// certificate maps to no user.
func (conn *connection) loginByCertificate() bool {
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
	if !conn.keepGrant(&security.Grant{}) {
		l.state = rejected
		return false
	}
	l.state = loggedIn
	conn.server.logins.succeeded.Add(1)
	conn.listener.logins.succeeded.Add(1)
	return true
}

// rejectLogin fails the login, and ignores the client's requests from now on. After
// connection.failed.authentication.delay.ms it calls afterDelay, which sends the error response or
// closes the socket. The connection closes once all responses are written.
func (conn *connection) rejectLogin(reason error, afterDelay func()) {
	conn.login.state = rejected
	conn.endExchange()
	conn.logFailedLogin(reason)
	conn.closeAfterResponses()
	conn.server.env.AfterFunc(conn.login.profile.FailureDelay, afterDelay)
}

// isControllerProbe reports whether a TLS handshake has failed on a controller's probe, which is no
// attempt to log in. A client that imitates one gains no more than by sending nothing.
func isControllerProbe(handshake error) bool {
	plaintext, ok := errors.AsType[*env.PlaintextError](handshake)
	if !ok {
		return false
	}
	h, err := parseHeader(plaintext.Start)
	return err == nil && h.key == protocol.KeyApiVersions && string(h.clientID) == rpc.ProbeClientID
}

// logFailedLogin counts and logs a failed login, with the user name that the client claimed, if any.
func (conn *connection) logFailedLogin(reason error) {
	conn.server.logins.failed.Add(1)
	conn.listener.logins.failed.Add(1)
	var details []slog.Attr
	if user := mechanisms.ClaimedUser(reason); user != "" {
		details = append(details, slog.String("user", user))
	}
	conn.server.disconnects.log("failed authentication", conn, certs.Explain(reason), details...)
}
