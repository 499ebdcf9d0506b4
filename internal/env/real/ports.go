package real

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/ottla-io/ottla/internal/env/bind"
)

// Ports holds listening sockets for nodes that have not started yet. A client that connects early
// waits in the accept queue. A port of 127.0.0.1 is also bound on ::1, for clients of localhost.
type Ports struct {
	mu       sync.Mutex
	reserved map[string]net.Listener
	leases   []net.PacketConn // see reserveWithLease
}

// Reserve chooses ports below the ephemeral range, so that no outbound connection takes the port of
// a stopped node.
const (
	firstPort = 16 << 10
	endPort   = 32 << 10
)

var (
	portOrigin = rand.Uint32()
	portsTried atomic.Uint32
)

// nextPort returns the next port to try, counting up from a random start. It does not choose each
// port at random: the port of a stopped node is free, and could then be given to another cluster in
// the same process.
func nextPort() int { return firstPort + int((portOrigin+portsTried.Add(1))%(endPort-firstPort)) }

// Reserve binds a free loopback port and returns its host:port.
func (p *Ports) Reserve() (addr string, err error) { return p.ReserveOn("127.0.0.1") }

// ReserveOn is like Reserve for another IP address.
func (p *Ports) ReserveOn(host string) (addr string, err error) {
	for range 1000 {
		addr = net.JoinHostPort(host, strconv.Itoa(nextPort()))
		if err = p.reserveWithLease(addr); err == nil {
			return addr, nil
		}
	}
	return "", fmt.Errorf("find a free port between %d and %d: %w", firstPort, endPort, err)
}

// reserveWithLease also holds the UDP port of the same number until Close. The TCP port is free
// while its node is down, and the lease keeps the clusters of other processes from choosing it.
func (p *Ports) reserveWithLease(addr string) error {
	lease, err := net.ListenPacket("udp", addr)
	if errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	if err != nil { // a sandbox may allow only TCP
		return p.ReserveAddr(addr)
	}
	if err := p.ReserveAddr(addr); err != nil {
		return errors.Join(err, lease.Close())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leases = append(p.leases, lease)
	return nil
}

// FreeAddrs returns unused loopback addresses, for processes that are about to start.
func FreeAddrs(n int) ([]string, error) {
	var ports Ports
	addrs := make([]string, n)
	for i := range addrs {
		var err error
		if addrs[i], err = ports.Reserve(); err != nil {
			return nil, errors.Join(err, ports.Close())
		}
	}
	return addrs, ports.Close()
}

// ReserveAddr is like Reserve for a given host:port. It fails if the port is in use.
func (p *Ports) ReserveAddr(addr string) error {
	l, err := bind.ListenBothLoopbacks(addr)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reserved == nil {
		p.reserved = map[string]net.Listener{}
	}
	p.reserved[addr] = l
	return nil
}

// Listen returns the reserved listener for addr, or opens a new one. It serves as Options.Listen.
func (p *Ports) Listen(addr string) (net.Listener, error) {
	p.mu.Lock()
	l := p.reserved[addr]
	delete(p.reserved, addr)
	p.mu.Unlock()
	if l != nil {
		return l, nil
	}
	return bind.ListenBothLoopbacks(addr)
}

// Close releases the leases, and the ports that no node has claimed.
func (p *Ports) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, l := range p.reserved {
		errs = append(errs, l.Close())
	}
	for _, lease := range p.leases {
		errs = append(errs, lease.Close())
	}
	p.reserved = nil
	p.leases = nil
	return errors.Join(errs...)
}
