package server

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/security"
	mechanisms "github.com/ottla-io/ottla/internal/security/sasl"
)

// sasl has the handlers of the SASL APIs. They run on the goroutine that reads the connection, so
// they may change the connection's login without a lock.
type sasl struct{}

// Handshake handles SaslHandshake, API key 17, versions 0–1. After a v0 handshake the SASL
// messages come without a request header, and after a v1 handshake they come in SaslAuthenticate
// requests (KIP-152). On an authenticated connection, a handshake starts a re-authentication
// (KIP-368).
//
// Errors: UNSUPPORTED_SASL_MECHANISM, and ILLEGAL_SASL_STATE on a listener without SASL or in a
// session that does not expire.
func (*sasl) Handshake(ctx *rpc.Context, req *protocol.SaslHandshakeRequest, respond func(*protocol.SaslHandshakeResponse)) {
	conn, resp := ctx.Conn.(*connection), protocol.NewSaslHandshakeResponse()
	if rejectDuringExchange(ctx, func() { resp.ErrorCode = kerr.IllegalSaslState.Code; respond(resp) }) {
		return
	}
	l := &conn.login
	reauthenticating := l.state == loggedIn
	if reauthenticating && (l.expires == 0 || ctx.APIVersion == 0) {
		resp.ErrorCode = kerr.IllegalSaslState.Code
		respond(resp)
		return
	}
	// Use the listener's current settings, so that a user who has been removed cannot renew a
	// session.
	l.profile = conn.listener.security.Profile()
	for _, m := range l.profile.Mechanisms {
		resp.Mechanisms = append(resp.Mechanisms, m.Name)
		if m.Name == req.Mechanism && (!reauthenticating || m.Name == l.mechanism.Name) {
			l.state, l.mechanism, l.step, l.headerless = exchangingSASL, m, m.Start(), ctx.APIVersion == 0
		}
	}
	if l.state != exchangingSASL {
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		conn.rejectLogin(fmt.Errorf("the client asked for the mechanism %.40q, and the listener has %v", req.Mechanism, resp.Mechanisms), func() { respond(resp) })
		return
	}
	if reauthenticating {
		conn.restrictUntilLogin()
	}
	respond(resp)
}

// rejectDuringExchange enforces that only SaslAuthenticate may arrive during a SASL exchange. If an
// exchange is in progress, it fails the login and returns true; respond is then called after the
// failure delay, and the connection closes.
func rejectDuringExchange(ctx *rpc.Context, respond func()) bool {
	conn, ok := ctx.Conn.(*connection)
	if !ok || conn.login.state != exchangingSASL {
		return false
	}
	conn.rejectLogin(fmt.Errorf("a request with API key %d came in place of SaslAuthenticate", ctx.APIKey), respond)
	return true
}

// Authenticate handles SaslAuthenticate, API key 36, versions 0–2. v1 adds the session's lifetime
// (KIP-368).
//
// Errors: ILLEGAL_SASL_STATE outside an exchange, and SASL_AUTHENTICATION_FAILED.
func (*sasl) Authenticate(
	ctx *rpc.Context, req *protocol.SaslAuthenticateRequest, respond func(*protocol.SaslAuthenticateResponse),
) {
	conn, resp := ctx.Conn.(*connection), protocol.NewSaslAuthenticateResponse()
	if conn.login.state != exchangingSASL {
		resp.ErrorCode = kerr.IllegalSaslState.Code
		resp.ErrorMessage = new("no SASL exchange is in progress on this connection; start one with SaslHandshake")
		respond(resp)
		return
	}
	if !conn.admitLoginMessage(len(req.AuthBytes)) {
		respond(nil)
		return
	}
	reply, lifetime, err := conn.advanceLogin(req.AuthBytes)
	if errors.Is(err, mechanisms.ErrTransient) {
		conn.rejectLogin(err, func() { respond(nil) })
		return
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new(conn.login.publicReason(err))
		conn.rejectLogin(err, func() { respond(resp) })
		return
	}
	resp.AuthBytes = reply
	if ctx.APIVersion >= 1 {
		resp.SessionLifetimeMs = lifetime.Milliseconds()
	}
	conn.supersedeIfLoggedIn(func() { respond(resp) })
}

// headerlessMessage handles a SASL message that follows a v0 SaslHandshake. That protocol has no
// way to report an error, so a failed login just closes the connection.
func (conn *connection) headerlessMessage(b *env.Buffer) {
	defer b.Release()
	if !conn.admitLoginMessage(len(b.B)) {
		return
	}
	if reply, _, err := conn.advanceLogin(b.B); err != nil {
		conn.rejectLogin(err, conn.socket.Close)
	} else if reply != nil {
		conn.socket.Send(env.Outgoing{Parts: []env.Part{{Bytes: reply}}})
	}
}

// advanceLogin passes the client's next SASL message to the mechanism, and returns the reply. If
// the message completes the login, advanceLogin also starts the session and returns its lifetime,
// which is 0 for a session that does not expire.
func (conn *connection) advanceLogin(message []byte) (reply []byte, lifetime time.Duration, err error) {
	l := &conn.login
	reply, identity, err := l.step(message)
	if identity == nil || err != nil {
		return reply, 0, err
	}
	principal := userPrefix + identity.User
	if l.authenticated && principal != l.principal {
		return nil, 0, mechanisms.Rejection(fmt.Sprintf(
			"Authentication failed: this connection belongs to %s; open a new connection for %s", l.principal, principal))
	}
	if !conn.keepGrant(&security.Grant{Mechanism: l.mechanism.Name, Identity: *identity}) {
		return nil, 0, errors.New("the credential was revoked during the login")
	}
	// The session ends after connections.max.reauth.ms or when the credential expires, if earlier.
	lifetime = max(l.mechanism.MaxLifetime, 0)
	remaining := identity.Expires.Sub(conn.server.env.Now())
	if !identity.Expires.IsZero() && (lifetime == 0 || remaining < lifetime) {
		lifetime = min(max(remaining, time.Millisecond), longestSession)
	}
	l.expires = 0
	if lifetime > 0 {
		l.expires = conn.server.env.Monotonic() + lifetime
	}
	l.state, l.principal, l.authenticated, l.usedToken = loggedIn, principal, true, identity.Token
	conn.endExchange()
	l.stopTimer()
	conn.socket.SetMaxMessage(conn.server.opts.MaxRequest)
	conn.server.logins.succeeded.Add(1)
	conn.listener.logins.succeeded.Add(1)
	return reply, lifetime, nil
}

// publicReason returns the error message for the client. Only the text of a Rejection is meant for
// clients. Any other error gets a general message, which does not reveal why the credentials
// failed.
func (l *login) publicReason(err error) string {
	if r, ok := errors.AsType[mechanisms.Rejection](err); ok {
		return string(r)
	}
	if l.authenticated {
		return "Authentication failed: invalid credentials for " + l.mechanism.Name + ", so the session was not renewed"
	}
	return "Authentication failed: invalid credentials for " + l.mechanism.Name
}
