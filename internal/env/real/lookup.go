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

// lookupPatience is how long a dial waits for DNS if it knows an earlier address.
const lookupPatience = time.Second

// lookups lets connections to other nodes outlast a DNS outage: while the name servers fail, a dial
// uses the address that the name had at the last connection. A name that does not exist is no outage.
type lookups struct {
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

func (l *lookups) connect(ctx context.Context, addr string, log *slog.Logger) (net.Conn, error) {
	l.mu.Lock()
	last := l.last[addr]
	l.mu.Unlock()
	var d net.Dialer
	bounded, cancel := context.WithCancel(ctx)
	defer cancel()
	if last != "" {
		timer := time.AfterFunc(lookupPatience, cancel)
		defer timer.Stop()
		d.Control = func(string, string, syscall.RawConn) error { timer.Stop(); return nil } // the lookup is over
	}
	c, err := d.DialContext(bounded, "tcp", addr)
	if err != nil && isRefused(err) {
		c, err = dialEach(ctx, &d, addr, err)
	}
	lookup, failed := errors.AsType[*net.DNSError](err)
	if !failed || lookup.IsNotFound || errors.Is(ctx.Err(), context.Canceled) {
		l.note(addr, c, nil, log)
		return c, err
	}
	if last != "" {
		// The address may be another machine's by now, so its refusal must not become env.ErrRefused.
		c, _ = d.DialContext(ctx, "tcp", last)
	}
	if l.note(addr, c, err, log); c != nil {
		return c, nil
	}
	return nil, err
}

// note remembers the address of a connection, and logs the start and the end of an outage. After a
// failed dial the address is forgotten, so that the next dial gives DNS all its time.
func (l *lookups) note(addr string, c net.Conn, outage error, log *slog.Logger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last, l.failing = map[string]string{}, map[string]bool{}
	}
	if delete(l.last, addr); c != nil && c.RemoteAddr().String() != addr {
		l.last[addr] = c.RemoteAddr().String()
	}
	switch {
	case outage != nil:
		if l.failures++; !l.failing[addr] {
			log.Warn("DNS lookup failed", "address", addr, "usingLastAddress", c != nil, "err", outage)
		}
		l.failing[addr] = true
	case l.failing[addr] && c != nil:
		delete(l.failing, addr)
		log.Info("DNS lookup works again", "address", addr)
	}
}
