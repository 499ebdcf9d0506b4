package server

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	mechanisms "github.com/ottla-io/ottla/internal/security/sasl"
)

// sasl has the handlers of the SASL APIs. They run on the connection's reader and change its login.
type sasl struct{}

// Handshake is SaslHandshake, key 17, versions 0–1. After v0 the messages are bare frames, after v1
// SaslAuthenticate requests (KIP-152). It also starts a re-authentication (KIP-368). Errors:
// ILLEGAL_SASL_STATE without SASL or in a session that does not expire, UNSUPPORTED_SASL_MECHANISM.
func (*sasl) Handshake(ctx *rpc.Context, req *protocol.SaslHandshakeRequest, respond func(*protocol.SaslHandshakeResponse)) {
	k, resp := ctx.Conn.(*connection), protocol.NewSaslHandshakeResponse()
	if refuseDuringExchange(ctx, func() { resp.ErrorCode = kerr.IllegalSaslState.Code; respond(resp) }) {
		return
	}
	l := &k.login
	again := l.state == loggedIn
	if again && (l.expires == 0 || ctx.APIVersion == 0) {
		resp.ErrorCode = kerr.IllegalSaslState.Code
		respond(resp)
		return
	}
	l.profile = k.l.security.Profile() // a user who was removed cannot renew a session
	for _, m := range l.profile.Mechanisms {
		resp.Mechanisms = append(resp.Mechanisms, m.Name)
		if m.Name == req.Mechanism && (!again || m.Name == l.mechanism.Name) {
			l.state, l.mechanism, l.step, l.bare = exchanging, m, m.Start(), ctx.APIVersion == 0
		}
	}
	if l.state != exchanging {
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		k.refuseLogin(fmt.Errorf("the client asked for the mechanism %.40q", req.Mechanism), func() { respond(resp) })
		return
	}
	if again {
		k.restrict()
	}
	respond(resp)
}

// refuseDuringExchange fails a login in which another request comes in place of SaslAuthenticate.
// The connection closes after the response.
func refuseDuringExchange(ctx *rpc.Context, respond func()) bool {
	k, ok := ctx.Conn.(*connection)
	if !ok || k.login.state != exchanging {
		return false
	}
	k.refuseLogin(fmt.Errorf("a request with API key %d came in place of SaslAuthenticate", ctx.APIKey), respond)
	return true
}

// Authenticate is SaslAuthenticate, key 36, versions 0–2. v1: the session's lifetime (KIP-368).
// Errors: ILLEGAL_SASL_STATE outside an exchange, SASL_AUTHENTICATION_FAILED.
func (*sasl) Authenticate(
	ctx *rpc.Context, req *protocol.SaslAuthenticateRequest, respond func(*protocol.SaslAuthenticateResponse),
) {
	k, resp := ctx.Conn.(*connection), protocol.NewSaslAuthenticateResponse()
	if k.login.state != exchanging {
		resp.ErrorCode, resp.ErrorMessage = kerr.IllegalSaslState.Code, new("SaslAuthenticate request received after successful authentication")
		respond(resp)
		return
	}
	if !k.admitLoginMessage(len(req.AuthBytes)) {
		respond(nil)
		return
	}
	reply, lifetime, err := k.advanceLogin(req.AuthBytes)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new(k.login.publicReason(err))
		k.refuseLogin(err, func() { respond(resp) })
		return
	}
	if resp.AuthBytes = reply; ctx.APIVersion >= 1 {
		resp.SessionLifetimeMs = lifetime.Milliseconds()
	}
	respond(resp)
}

// bareMessage handles a SASL message after SaslHandshake v0, which has no way to report an error.
func (k *connection) bareMessage(b *env.Buffer) {
	defer b.Release()
	if !k.admitLoginMessage(len(b.B)) {
		return
	}
	if reply, _, err := k.advanceLogin(b.B); err != nil {
		k.refuseLogin(err, k.conn.Close)
	} else if reply != nil {
		k.conn.Send(env.Outgoing{Parts: []env.Part{{Bytes: reply}}})
	}
}

// advanceLogin gives a message to the mechanism. lifetime is set when a session starts that expires.
func (k *connection) advanceLogin(message []byte) (reply []byte, lifetime time.Duration, err error) {
	l := &k.login
	reply, id, err := l.step(message)
	if id == nil || err != nil {
		return reply, 0, err
	}
	principal := userPrefix + id.User
	if l.identified && principal != l.principal {
		return nil, 0, mechanisms.Rejection(fmt.Sprintf("Cannot change principals during re-authentication from %s: %s", l.principal, principal))
	}
	lifetime = max(l.mechanism.MaxLifetime, 0)
	if left := id.Expires.Sub(k.s.env.Now()); !id.Expires.IsZero() && (lifetime == 0 || left < lifetime) {
		lifetime = min(max(left, time.Millisecond), longestSession)
	}
	if l.expires = 0; lifetime > 0 {
		l.expires = k.s.env.Monotonic() + lifetime
	}
	l.state, l.principal, l.identified, l.token = loggedIn, principal, true, id.Token
	k.endExchange()
	l.stopTimer()
	k.conn.SetMaxMessage(k.s.o.MaxRequest)
	k.s.logins.succeeded.Add(1)
	k.l.logins.succeeded.Add(1)
	return reply, lifetime, nil
}

// publicReason is what a client learns about a failure.
func (l *login) publicReason(err error) string {
	if r, ok := errors.AsType[mechanisms.Rejection](err); ok {
		return string(r)
	}
	phase := "authentication"
	if l.identified {
		phase = "re-authentication"
	}
	return "Authentication failed during " + phase + " due to invalid credentials with SASL mechanism " + l.mechanism.Name
}
