package real

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"
)

// lookupTimeout is how long a dial waits for DNS if it can fall back to an earlier address.
const lookupTimeout = time.Second

// dnsFallback lets connections to other nodes outlast a DNS outage. While the name servers fail, a
// dial uses the address of the last successful connection. NXDOMAIN does not count as an outage.
type dnsFallback struct {
	mu           sync.Mutex
	lastResolved map[string]string // host:port → the ip:port of the last successful connection
	failing      map[string]bool   // the host:port addresses whose lookups currently fail
	failures     int64
}

// LookupFailures counts the dials for which the name servers failed or were too slow.
func (n *network) LookupFailures() int64 {
	n.lookups.mu.Lock()
	defer n.lookups.mu.Unlock()
	return n.lookups.failures
}

// connect dials addr. If the DNS lookup fails or takes longer than lookupTimeout, it dials the last
// address that worked, if there is one.
func (l *dnsFallback) connect(ctx context.Context, addr string, receiveBuffer int, logger *slog.Logger) (net.Conn, error) {
	l.mu.Lock()
	last := l.lastResolved[addr]
	l.mu.Unlock()
	stopTimer := func() bool { return false }
	// Control runs after the lookup and before the connect, so only the lookup is limited.
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		stopTimer()
		if receiveBuffer <= 0 {
			return nil
		}
		return raw.Control(func(fd uintptr) { _ = setSocketReceiveBuffer(fd, receiveBuffer) })
	}}
	lookupCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	if last != "" {
		stopTimer = time.AfterFunc(lookupTimeout, cancel).Stop
		defer stopTimer()
	}
	c, err := d.DialContext(lookupCtx, "tcp", addr)
	if err != nil && isRefused(err) {
		c, err = dialEach(ctx, &d, addr, err)
	}
	dnsErr, isDNSErr := errors.AsType[*net.DNSError](err)
	if !isDNSErr || dnsErr.IsNotFound || errors.Is(ctx.Err(), context.Canceled) {
		l.recordDial(addr, c, nil, logger)
		return c, err
	}
	if last != "" {
		// If this dial fails too, connect returns the DNS error and not the dial's. The address may
		// belong to another machine by now, so a refused connection would not prove that the node
		// is down.
		c, _ = d.DialContext(ctx, "tcp", last)
	}
	l.recordDial(addr, c, err, logger)
	if c != nil {
		return c, nil
	}
	return nil, err
}

// recordDial remembers the address of a connection, and logs the start and the end of an outage. It
// forgets the address after a failed dial, so that the next dial waits for DNS without
// lookupTimeout.
func (l *dnsFallback) recordDial(addr string, c net.Conn, outage error, logger *slog.Logger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lastResolved == nil {
		l.lastResolved, l.failing = map[string]string{}, map[string]bool{}
	}
	delete(l.lastResolved, addr)
	if c != nil && c.RemoteAddr().String() != addr {
		l.lastResolved[addr] = c.RemoteAddr().String()
	}
	switch {
	case outage != nil:
		l.failures++
		if !l.failing[addr] {
			logger.Warn("DNS lookup failed", "address", addr, "usingLastAddress", c != nil, "error", outage)
		}
		l.failing[addr] = true
	case l.failing[addr] && c != nil:
		delete(l.failing, addr)
		logger.Info("DNS lookup works again", "address", addr)
	}
}
