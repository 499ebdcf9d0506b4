package rpc

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Security supplies what connections to a secured listener need.
type Security interface {
	// ClientTLS returns nil if the listener has no TLS.
	ClientTLS(host string) *tls.Config
	// Login starts a SASL exchange; step is nil if the listener has no SASL.
	Login(host string) (mechanism string, step LoginStep)
}

// LoginStep turns the server's last reply, nil at first, into the next SASL message, or into nil
// when the exchange is complete. It may block.
type LoginStep = func(reply []byte) (message []byte, err error)

// ErrAuthentication means that SASL with the peer failed.
var ErrAuthentication = errors.New("authentication failed")

const (
	// saslVersion of SaslHandshake and SaslAuthenticate is served by every KRaft release.
	saslVersion = 1
	// renewPercent is the part of a session's lifetime after which the client re-authenticates.
	renewPercent = 85
)

func (c *Client) host() string {
	return strings.Trim(c.addr[:max(strings.LastIndexByte(c.addr, ':'), 0)], "[]")
}

func (c *Client) tlsConfig() *tls.Config {
	if c.dialer.Security == nil {
		return nil
	}
	return c.dialer.Security.ClientTLS(c.host())
}

// login authenticates if the listener requires it, and then releases the waiting requests. The
// client's lock is held, as in all methods here.
func (s *session) login() error {
	var step LoginStep
	req := protocol.NewSaslHandshakeRequest()
	if security := s.client.dialer.Security; security != nil {
		req.Mechanism, step = security.Login(s.client.host())
	}
	if step == nil {
		s.established()
		return nil
	}
	s.authenticating = true
	return s.loginExchange(req, func(resp protocol.Response) error {
		if r := resp.(*protocol.SaslHandshakeResponse); r.ErrorCode != 0 && len(r.Mechanisms) == 0 {
			return fmt.Errorf("%w: the peer's listener takes no SASL login; use the security protocol PLAINTEXT or SSL", ErrAuthentication)
		} else if r.ErrorCode != 0 {
			return fmt.Errorf("%w: the peer has not enabled mechanism %s, only %v", ErrAuthentication, req.Mechanism, r.Mechanisms)
		}
		s.continueLogin(step, nil)
		return nil
	})
}

// continueLogin runs a step outside the lock, and sends its message.
func (s *session) continueLogin(step LoginStep, reply []byte) {
	c := s.client
	c.e.Go("sasl", func() {
		message, err := step(reply)
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case c.session != s && !s.attempting():
		case err != nil:
			s.checkLogin(fmt.Errorf("%w: %w", ErrAuthentication, err))
		case message != nil:
			s.checkLogin(s.sendLoginMessage(step, message))
		default:
			s.loggedIn()
		}
	})
}

func (s *session) sendLoginMessage(step LoginStep, message []byte) error {
	req := protocol.NewSaslAuthenticateRequest()
	req.AuthBytes = message
	return s.loginExchange(req, func(resp protocol.Response) error {
		r := resp.(*protocol.SaslAuthenticateResponse)
		if r.ErrorCode != 0 {
			return fmt.Errorf("%w: %s", ErrAuthentication, *cmp.Or(r.ErrorMessage, new("no reason given")))
		}
		s.lifetime = duration.Millis(min(r.SessionLifetimeMs, math.MaxInt32))
		s.continueLogin(step, r.AuthBytes)
		return nil
	})
}

func (s *session) loggedIn() {
	c := s.client
	if s.authenticating, s.renewAt = false, 0; c.session == s {
		c.sendWaiting()
	} else {
		s.established()
	}
	if s.lifetime > 0 {
		s.renewAt = c.e.Monotonic() + s.lifetime/100*renewPercent
	}
}

// ready reports whether the established connection takes requests. If its session is about to
// expire, it re-authenticates first (KIP-368).
func (s *session) ready() bool {
	if !s.authenticating && s.renewAt > 0 && s.client.e.Monotonic() >= s.renewAt {
		s.checkLogin(s.login())
	}
	return !s.authenticating
}

// loginExchange is exchange that also works on an established connection, behind requests in flight.
func (s *session) loginExchange(req protocol.Request, then func(protocol.Response) error) error {
	c, version := s.client, int16(saslVersion)
	if c.dialer.AnyRelease { // Kafka has version 1 of SaslAuthenticate since 2.2
		var err error
		if version, err = s.versions.Pick(req.APIKey(), saslVersion); err != nil {
			return err
		}
	}
	if c.session != s {
		return s.exchange(req, version, then)
	}
	k := &call{done: func(resp protocol.Response, _ *env.Buffer, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if err == nil && c.session == s {
			s.checkLogin(then(resp))
		}
		c.connect() // for the held requests, if the connection is gone
	}}
	if err := c.encode(k, req, version); err != nil {
		return err
	}
	c.sent = append(c.sent, k)
	s.conn.Send(k.outgoing())
	return nil
}

// checkLogin fails the attempt, or replaces the established connection, after an error.
func (s *session) checkLogin(err error) {
	c := s.client
	if err == nil || c.session != s {
		s.checkHandshake(err)
		return
	}
	c.failConnection(fmt.Errorf("%w: %w", ErrDisconnected, err))
}
