package admin

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// links holds a client's connections, and what they have shown about the network between the tool and the cluster.
type links struct {
	mu        sync.Mutex
	byKey     map[linkKey]*link // nil once the client is closed
	roundTrip time.Duration     // the shortest wait for the first byte of a connection
	login     time.Duration     // the longest time from a connection's first byte until it took a request
	lastBulk  time.Time         // when a piece of a large response last arrived
}

// linkKey selects a link. Reads that wait for the active controller get their own, so that they hold up no others.
type linkKey struct {
	address       string
	viaController bool
}

// link is a franz-go client for one address. The library connects, logs in, chooses versions and pipelines.
// Its own routing is not used: that asks a random broker, frozen or not, and repeats a change whose response is lost.
type link struct {
	client *kgo.Client
	all    *links // whose mutex guards the times

	heard      time.Time // when the node last sent a byte, or when its throttle ends
	firstByte  time.Time // when a new connection's first byte arrived; zero once its ApiVersions response is complete
	loginBegan time.Time // takes over firstByte at that response; zero once the connection has taken a request
}

// linkContextKey passes a request's link to the dialer.
type linkContextKey struct{}

func (all *links) get(key linkKey, opts []kgo.Opt) (_ *link, err error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey[key] != nil {
		return all.byKey[key], nil
	}
	if all.byKey == nil {
		return nil, kgo.ErrClientClosed
	}
	l := &link{all: all}
	l.client, err = kgo.NewClient(append(slices.Clip(opts), kgo.SeedBrokers(key.address), kgo.RequestTimeoutOverhead(maxTimeout), kgo.WithHooks(l))...)
	if err == nil {
		all.byKey[key] = l
	}
	return l, err
}

// drop closes a link, so that the next request gets a new one.
func (all *links) drop(l *link) {
	all.mu.Lock()
	count := len(all.byKey)
	maps.DeleteFunc(all.byKey, func(_ linkKey, other *link) bool { return other == l })
	wasOpen := len(all.byKey) < count
	all.mu.Unlock()
	if wasOpen {
		l.client.Close()
	}
}

func (all *links) close() {
	all.mu.Lock()
	open := all.byKey
	all.byKey = nil
	all.mu.Unlock()
	for _, l := range open {
		l.client.Close()
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle. The pause that a quota demands does not count as silence.
func (l *link) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, _ bool) {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	l.heard = time.Now().Add(pause)
}

// noteRead records that bytes have arrived. connected is zero unless they are the first of their connection.
func (l *link) noteRead(bytes int, connected time.Time) {
	const bulkBytes = 1024
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	now := time.Now()
	if now.After(l.heard) {
		l.heard = now
	}
	if bytes >= bulkBytes {
		l.all.lastBulk = now
	}
	if connected.IsZero() {
		return
	}
	l.firstByte = now
	if took := now.Sub(connected); l.all.roundTrip == 0 || took < l.all.roundTrip {
		l.all.roundTrip = took
	}
}

// OnBrokerRead implements kgo.HookBrokerRead. Only a response shows that a node has begun a login, because a proxy
// completes the TLS handshake for a frozen node too.
func (l *link) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	if err == nil && key == kmsg.ApiVersions.Int16() && !l.firstByte.IsZero() {
		l.loginBegan = l.firstByte
		l.firstByte = time.Time{}
	}
}

// endLogin records that a connection has taken a request, or has been closed.
func (l *link) endLogin() {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	if !l.loginBegan.IsZero() {
		l.all.login = max(l.all.login, time.Since(l.loginBegan))
		l.loginBegan = time.Time{}
	}
}

func (l *link) state() (heard time.Time, isLoggingIn bool) {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	return l.heard, !l.loginBegan.IsZero()
}

// watchedConn is a socket, below TLS. Its read deadline moves with each piece of a response, because franz-go
// would otherwise give up a large response on a narrow link, and ask for it again.
type watchedConn struct {
	net.Conn
	link      *link     // nil for a producer or a consumer
	connected time.Time // zero after the first byte

	mu        sync.Mutex
	allowance time.Duration // how far ahead the read deadline was when it was set
}

func watchConn(ctx context.Context, conn net.Conn) net.Conn {
	l, _ := ctx.Value(linkContextKey{}).(*link)
	return &watchedConn{Conn: conn, link: l, connected: time.Now()}
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n == 0 {
		return n, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link != nil {
		c.link.noteRead(n, c.connected)
	}
	c.connected = time.Time{}
	if c.allowance > 0 {
		_ = c.Conn.SetReadDeadline(time.Now().Add(c.allowance)) // if the socket is closed, the next read says so
	}
	return n, err
}

func (c *watchedConn) SetReadDeadline(deadline time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.allowance = time.Until(deadline) // negative for no deadline
	return c.Conn.SetReadDeadline(deadline)
}

func (c *watchedConn) SetDeadline(deadline time.Time) error {
	_ = c.SetWriteDeadline(deadline) // the next call returns the same error
	return c.SetReadDeadline(deadline)
}

func (c *watchedConn) Close() error {
	if c.link != nil {
		c.link.endLogin()
	}
	return c.Conn.Close()
}
