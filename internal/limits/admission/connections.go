package admission

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
)

// Limit bounds the connections of a listener, or of all listeners of a role.
type Limit struct {
	Connections int
	Rate        int // new connections per second
}

// ConnectionLimits are the settings of Connections.
type ConnectionLimits struct {
	Total     Limit
	Listeners map[string]Limit
	PerIP     int
	Overrides map[string]int // of PerIP, by host name or address
	// Protected names the listener that Total does not apply to, if there is one.
	Protected string
	// RateWindow is the time over which rates are averaged; MaxDelay bounds one connection's wait.
	RateWindow, MaxDelay time.Duration
}

// ErrDisplaced closes a client's connection to make room for one of another broker.
var ErrDisplaced = errors.New("max.connections is reached, and the inter-broker listener needs a connection")

const (
	lookupTimeout = 5 * time.Second
	warnInterval  = 10 * time.Second
)

// Connections counts the connections of one role of a node: the broker's or the controller's.
type Connections struct {
	// OnWait, if set before the first connection, is called when a connection starts to wait for a
	// slot, and its result when the wait ends. Neither may block. isListeners is set if the limit is the listener's own.
	OnWait func(listener string, limit int, isListeners bool) (done func())
	// OnRefuse, if set like OnWait, is called for a connection whose address has as many as its limit allows.
	OnRefuse func(listener string, ip netip.Addr, limit int)

	log      *slog.Logger
	rejected atomic.Int64

	mu         sync.Mutex
	changed    sync.Cond // a slot became free, the limits changed, or a gate closed
	limits     ConnectionLimits
	overrides  map[netip.Addr]int
	resolving  bool // overrides is not yet what limits.Overrides says
	generation int  // of limits.Overrides
	open       map[*Account]struct{}
	byIP       map[netip.Addr]int
	rate       bucket
	warned     map[string]time.Time // by setting
}

// NewConnections returns a counter without connections.
func NewConnections(log *slog.Logger, limits ConnectionLimits) *Connections {
	c := &Connections{log: log, open: map[*Account]struct{}{}, byIP: map[netip.Addr]int{}, warned: map[string]time.Time{}}
	c.changed.L = &c.mu
	c.Configure(limits)
	return c
}

// Configure changes the limits for new connections. It does not block.
func (c *Connections) Configure(limits ConnectionLimits) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !maps.Equal(limits.Overrides, c.limits.Overrides) {
		c.generation++
		c.resolving = true
		go c.resolve(limits.Overrides, c.generation)
	}
	c.limits = limits
	c.changed.Broadcast()
}

// resolve turns the host names of the overrides into addresses.
func (c *Connections) resolve(byHost map[string]int, generation int) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	overrides := map[netip.Addr]int{}
	for host, limit := range byHost {
		addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			c.log.Warn("An entry of max.connections.per.ip.overrides has no effect; check its host name", "host", host, "error", err)
		}
		for _, addr := range addrs {
			overrides[addr.Unmap()] = limit
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if generation == c.generation {
		c.overrides, c.resolving = overrides, false
		c.changed.Broadcast()
	}
}

// Rejected counts the connections that were closed because of a limit.
func (c *Connections) Rejected() int64 { return c.rejected.Load() }

// warn logs that a limit is reached, at most once per warnInterval. mu is held.
func (c *Connections) warn(setting string, limit int, listener string, ip netip.Addr) {
	if time.Since(c.warned[setting]) >= warnInterval {
		c.warned[setting] = time.Now()
		c.log.Warn("Connection limit reached", "setting", setting, "limit", limit, "listener", listener, "address", ip)
	}
}

// remove frees the slot of a connection.
func (c *Connections) remove(a *Account) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, a)
	a.gate.count--
	if c.byIP[a.ip]--; c.byIP[a.ip] == 0 {
		delete(c.byIP, a.ip)
	}
	c.changed.Broadcast()
}

// surplus returns the least recently used client connection if there are too many, else nil.
func (c *Connections) surplus() (oldest *Account) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) <= c.limits.Total.Connections {
		return nil
	}
	for a := range c.open {
		if !a.gate.protected() && (oldest == nil || a.used.Load() < oldest.used.Load()) {
			oldest = a
		}
	}
	return oldest
}

// Gate admits the connections of one listener. It implements env.Gate.
type Gate struct {
	c      *Connections
	name   string
	memory *Memory

	// Guarded by Connections.mu.
	count  int
	rate   bucket
	closed bool
}

// Gate returns the gate of a listener whose requests are charged to memory.
func (c *Connections) Gate(listener string, memory *Memory) *Gate {
	return &Gate{c: c, name: listener, memory: memory}
}

// Close refuses the connection that waits at the gate, and all later ones.
func (g *Gate) Close() {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	g.closed = true
	g.c.changed.Broadcast()
}

// Admit waits for the creation rate and for a free slot, and refuses an address that has too many
// connections.
func (g *Gate) Admit(remoteAddr string, conn env.Controls) env.Ticket {
	peer, _ := netip.ParseAddrPort(remoteAddr)
	a := newAccount(g, peer.Addr().Unmap().WithZone(""), conn)
	time.Sleep(g.delay(a.ip))
	if !g.add(a) {
		return nil
	}
	if victim := g.c.surplus(); victim != nil {
		g.c.rejected.Add(1)
		victim.conn.Abort(ErrDisplaced)
	}
	return a
}

func (g *Gate) protected() bool { return g.name == g.c.limits.Protected }

// delay counts a new connection and returns how long the creation rates hold it back.
func (g *Gate) delay(ip netip.Addr) (delay time.Duration) {
	c := g.c
	c.mu.Lock()
	defer c.mu.Unlock()
	take := func(b *bucket, rate int) {
		if d := b.take(now(), rate, c.limits.RateWindow, c.limits.MaxDelay); d > 0 {
			c.warn("max.connection.creation.rate", rate, g.name, ip)
			delay = max(delay, d)
		}
	}
	if own, ok := c.limits.Listeners[g.name]; ok {
		take(&g.rate, own.Rate)
	}
	if !g.protected() {
		take(&c.rate, c.limits.Total.Rate)
	}
	return delay
}

// full returns the limit that keeps the listener from taking a connection. mu is held.
func (g *Gate) full() (limit int, full bool) {
	if own, ok := g.c.limits.Listeners[g.name]; ok && g.count >= own.Connections {
		return own.Connections, true
	}
	limit = g.c.limits.Total.Connections
	return limit, !g.protected() && len(g.c.open) >= limit
}

// add waits for a slot and takes it.
func (g *Gate) add(a *Account) bool {
	c := g.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if limit, full := g.full(); full && c.OnWait != nil {
		done := c.OnWait(g.name, limit, limit != c.limits.Total.Connections)
		defer done()
	}
	for ; ; c.changed.Wait() {
		if g.closed {
			return false
		}
		if limit, full := g.full(); full {
			c.warn("max.connections", limit, g.name, a.ip)
		} else if !c.resolving {
			break
		}
	}
	limit, ok := c.overrides[a.ip]
	if !ok {
		limit = c.limits.PerIP
	}
	if c.byIP[a.ip] >= limit {
		c.rejected.Add(1)
		c.warn("max.connections.per.ip", limit, g.name, a.ip)
		if c.OnRefuse != nil {
			c.OnRefuse(g.name, a.ip, limit)
		}
		return false
	}
	c.open[a] = struct{}{}
	c.byIP[a.ip]++
	g.count++
	return true
}

// bucket is a leaky bucket that holds one window's worth of events.
type bucket struct {
	level float64
	at    time.Duration
}

// take adds one event and returns how long it has to wait.
func (b *bucket) take(now time.Duration, perSecond int, window, maxDelay time.Duration) time.Duration {
	if perSecond == 0 {
		return maxDelay
	}
	rate := float64(perSecond)
	b.level = min(max(b.level-max(now-b.at, 0).Seconds()*rate, 0)+1, rate*(window+maxDelay).Seconds())
	b.at = now
	return max(duration.Scale(time.Second, b.level/rate)-window, 0)
}

var epoch = time.Now()

// now is the monotonic time. It is negative in a testing/synctest bubble.
func now() time.Duration { return time.Since(epoch) }
