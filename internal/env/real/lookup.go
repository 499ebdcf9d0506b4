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
	mu       sync.Mutex
	last     map[string]string // ip:port by host:port
	failing  map[string]bool
	failures int64
}

// LookupFailures counts the dials for which the name servers failed or were too slow.
func (n *network) LookupFailures() int64 {
	n.lookups.mu.Lock()
	defer n.lookups.mu.Unlock()
	return n.lookups.failures
}

func (l *dnsFallback) connect(ctx context.Context, addr string, log *slog.Logger) (net.Conn, error) {
	l.mu.Lock()
	last := l.last[addr]
	l.mu.Unlock()
	var d net.Dialer
	lookupCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	if last != "" {
		timer := time.AfterFunc(lookupTimeout, cancel)
		defer timer.Stop()
		d.Control = func(string, string, syscall.RawConn) error { timer.Stop(); return nil } // the lookup has finished
	}
	c, err := d.DialContext(lookupCtx, "tcp", addr)
	if err != nil && isRefused(err) {
		c, err = dialEach(ctx, &d, addr, err)
	}
	dnsErr, isDNSErr := errors.AsType[*net.DNSError](err)
	if !isDNSErr || dnsErr.IsNotFound || errors.Is(ctx.Err(), context.Canceled) {
		l.recordDial(addr, c, nil, log)
		return c, err
	}
	if last != "" {
		// The DNS error is returned if this dial fails too. The address may belong to another
		// machine by now, so its refusal would not prove that the node is down.
		c, _ = d.DialContext(ctx, "tcp", last)
	}
	l.recordDial(addr, c, err, log)
	if c != nil {
		return c, nil
	}
	return nil, err
}

// recordDial remembers the address of a connection, and logs the start and the end of an outage. It
// forgets the address after a failed dial, so that the next dial waits for DNS without
// lookupTimeout.
func (l *dnsFallback) recordDial(addr string, c net.Conn, outage error, log *slog.Logger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last, l.failing = map[string]string{}, map[string]bool{}
	}
	delete(l.last, addr)
	if c != nil && c.RemoteAddr().String() != addr {
		l.last[addr] = c.RemoteAddr().String()
	}
	switch {
	case outage != nil:
		l.failures++
		if !l.failing[addr] {
			log.Warn("DNS lookup failed", "address", addr, "usingLastAddress", c != nil, "error", outage)
		}
		l.failing[addr] = true
	case l.failing[addr] && c != nil:
		delete(l.failing, addr)
		log.Info("DNS lookup works again", "address", addr)
	}
}
