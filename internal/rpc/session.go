package rpc

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
	// maxNodeBackoff lets a live broker reconnect within the grace period of early fencing.
	maxNodeBackoff = 250 * time.Millisecond
	// maxHandshakeBytes makes a port that speaks another protocol fail at once.
	maxHandshakeBytes = 1 << 20
	// maxResponseBytes leaves the size of a response to the fetch limits in its request. A leader
	// exceeds those for one large batch, so any lower bound could stall a follower for good.
	maxResponseBytes = math.MaxInt32
)

// session is one connection of a Client, from the dial to its close. The client's lock guards it.
type session struct {
	client *Client
	conn   env.Conn
	setup  env.Timer // fails the attempt when the setup timeout expires
	// overdue marks an attempt that has outlasted a request's timeout.
	overdue     bool
	onHandshake func(frame []byte) error // takes the next response of the handshake
	versions    Versions
	// establishedAt is the monotonic time at which the handshake has ended.
	establishedAt time.Duration

	authenticating bool          // SASL is in progress, and requests wait
	lifetime       time.Duration // of the SASL session; 0 means no limit
	renewAt        time.Duration // monotonic; 0 means never
}

// connect starts a connection attempt if requests are waiting for one. The lock is held.
//
// An overdue attempt may be slow (DNS, TLS) or lost (a dropped SYN, a silent proxy). So the oldest
// one keeps its whole setup timeout, a fresh one runs beside it, and the first to finish wins.
func (c *Client) connect() {
	n := len(c.attempts)
	if c.session != nil || c.backoff != nil || len(c.waiting) == 0 || n > 0 && !c.attempts[n-1].overdue {
		return
	}
	if n > 1 {
		c.attempts[1].abandon()
	}
	s, timeout := &session{client: c}, c.dialer.setupTimeout(c.failures)
	c.attempts = append(c.attempts, s)
	s.setup = c.e.AfterFunc(timeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		s.failAttempt(fmt.Errorf("%w: connection setup with %s took more than %v", ErrTimeout, c.addr, timeout))
	})
	s.conn = c.e.Net().Dial(c.addr, env.DialOptions{
		Timeout: timeout, MaxMessage: maxHandshakeBytes, TLS: c.tlsConfig(), ResetOnClose: c.negotiate,
		ReceiveBuffer: c.dialer.ReceiveBuffer,
	}, s)
}

// connectLater delays the next attempt by an exponential backoff with 20% jitter. The lock is held.
func (c *Client) connectLater() {
	if c.backoff != nil {
		return
	}
	d := min(minBackoff<<min(c.failures, 10), maxBackoff)
	if c.negotiate {
		d = min(d, maxNodeBackoff)
	}
	d = d*4/5 + time.Duration(c.e.Rand().IntN(int(d)*2/5))
	c.backoff = c.e.AfterFunc(d, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.backoff = nil
		c.connect()
	})
}

// drop closes the connection and all attempts, and returns the requests in flight. The lock is held.
func (c *Client) drop() (sent []*call) {
	for len(c.attempts) > 0 {
		c.attempts[0].abandon()
	}
	if c.session != nil {
		c.session.conn.Close()
		c.session = nil
	}
	sent, c.sent = c.sent, nil
	return c.endStream(sent)
}

func (s *session) attempting() bool { return slices.Contains(s.client.attempts, s) }

func (s *session) endAttempt() {
	s.setup.Stop()
	s.client.attempts = slices.DeleteFunc(s.client.attempts, func(other *session) bool { return other == s })
}

func (s *session) abandon() {
	s.endAttempt()
	s.conn.Close()
}

// failAttempt ends an attempt. The waiting requests fail with it, unless a newer attempt is running.
func (s *session) failAttempt(err error) {
	if !s.attempting() {
		return
	}
	c := s.client
	if c.attempts[len(c.attempts)-1] == s {
		for _, k := range c.waiting {
			c.failLater(k, ConnectError{err})
		}
		c.waiting = nil
		c.connectLater()
	}
	c.logFailedAttempt(err)
	c.failures++
	s.abandon()
}

// established makes s the client's connection and sends the waiting requests.
func (s *session) established() {
	c := s.client
	s.endAttempt()
	c.drop()
	c.session, c.failures = s, 0
	s.establishedAt = c.e.Monotonic()
	c.lineage.Generation++
	c.endOutage()
	s.conn.SetMaxMessage(maxResponseBytes)
	c.sendWaiting()
}

// Opened starts the handshake.
func (s *session) Opened(conn env.Conn) {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.attempting() {
		s.conn = conn
		s.checkHandshake(s.handshake())
	}
}

func (s *session) checkHandshake(err error) {
	if err != nil {
		s.failAttempt(fmt.Errorf("handshake with %s: %w", s.client.addr, err))
	}
}

// Message completes the oldest request in flight. The response aliases b, which is left to the GC
// unless the request's callback releases it.
func (s *session) Message(_ env.Conn, b *env.Buffer) {
	c := s.client
	c.mu.Lock()
	if c.session != s {
		if s.attempting() {
			s.checkHandshake(s.onHandshake(b.B))
		}
		c.mu.Unlock()
		return
	}
	k, resp, err := c.match(b.B)
	var broken []*call
	if err != nil {
		broken = c.drop()
	}
	c.mu.Unlock()
	switch {
	case k != nil && err == nil:
		k.finish(resp, b, nil)
	case k != nil:
		k.end(err)
	}
	c.finishAll(broken, err)
}

// Closed fails the attempt, or the requests in flight.
func (s *session) Closed(_ env.Conn, err error) {
	c := s.client
	c.mu.Lock()
	switch {
	case err == nil:
		err = fmt.Errorf("%w: %s closed it", ErrDisconnected, c.addr)
	case c.session == s || s.onHandshake != nil:
		err = fmt.Errorf("%w: %w", ErrDisconnected, err)
	}
	if c.session != s {
		s.failAttempt(err)
		c.mu.Unlock()
		return
	}
	broken := c.drop()
	c.mu.Unlock()
	c.finishAll(broken, err)
	if c.peer.OnDisconnect != nil {
		c.peer.OnDisconnect()
	}
}
