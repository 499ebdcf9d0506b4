package real

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
)

// Ports are addresses that are kept for nodes until they listen on them. Others may then connect already, and wait.
type Ports struct {
	mu   sync.Mutex
	kept map[string]net.Listener
}

// Ports that Reserve chooses among: below those that systems give to connections, so that a node that was stopped finds its port
// free when it is started again.
const (
	firstPort = 16 << 10
	endPort   = 32 << 10
)

var (
	portOrigin = rand.Uint32()
	portsTried atomic.Uint32
)

// nextPort counts up from a random port. A port is free while its node is down, so random choices
// would sometimes give it to a second cluster of the same process.
func nextPort() int { return firstPort + int((portOrigin+portsTried.Add(1))%(endPort-firstPort)) }

// Reserve takes a free port of the loopback interface, and returns it with its host.
func (p *Ports) Reserve() (addr string, err error) {
	for range 1000 {
		addr = net.JoinHostPort("127.0.0.1", strconv.Itoa(nextPort()))
		if err = p.Keep(addr); err == nil {
			return addr, nil
		}
	}
	return "", fmt.Errorf("find a free port between %d and %d: %w", firstPort, endPort, err)
}

// FreeAddrs are addresses of the loopback interface that nobody listens on, for processes that are started soon.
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

// Keep takes one port, host:port. Errors: it is in use.
func (p *Ports) Keep(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.kept == nil {
		p.kept = map[string]net.Listener{}
	}
	p.kept[addr] = l
	return nil
}

// Listen hands out what was reserved, or opens a listener. It is Options.Listen.
func (p *Ports) Listen(addr string) (net.Listener, error) {
	p.mu.Lock()
	l := p.kept[addr]
	delete(p.kept, addr)
	p.mu.Unlock()
	if l != nil {
		return l, nil
	}
	return net.Listen("tcp", addr)
}

// Close gives up what nobody listens on.
func (p *Ports) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, l := range p.kept {
		errs = append(errs, l.Close())
	}
	p.kept = nil
	return errors.Join(errs...)
}
