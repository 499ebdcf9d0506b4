package server

import (
	"fmt"
	"maps"
	"strings"
	"sync"
)

const (
	// loginCopies is how many copies of a SASL message a mechanism may keep; SCRAM keeps the most.
	loginCopies = 4
	// loginHeadroom is how many more messages of its size must fit for a message to be admitted.
	// A flood of large messages therefore leaves room for smaller ones.
	loginHeadroom = 8
	// namedAddresses bounds the addresses that have their own count of refused logins.
	namedAddresses = 20
	otherAddresses = "other"
)

// loginMemory bounds the bytes that SASL exchanges in progress hold. The zero value is ready for use.
type loginMemory struct {
	mu        sync.Mutex
	used      int64
	byAddress map[string]int64
	refused   map[string]int64
}

func (s *Server) loginMemoryLimit() int64 { return min(s.opts.Resources.Memory()/16, 128<<20) }

// LoginMemory returns the bytes that logins in progress hold, and the refused logins by client
// address. It may be called from any goroutine.
func (s *Server) LoginMemory() (used int64, refused map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		used += l.logins.memory.usedBytes()
	}
	m := &s.logins.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	return used + m.used, maps.Clone(m.refused)
}

// loginMemory returns the budget that all client listeners share. Listeners between nodes have
// their own, so that clients cannot lock nodes out.
func (l *listener) loginMemory() *loginMemory {
	if l.kind == OnController || l.name == dedicatedListener(l.server.opts.Settings) {
		return &l.logins.memory
	}
	return &l.server.logins.memory
}

// admitLoginMessage charges a SASL message until the exchange ends. If the budget is full it closes
// the connection, because clients retry after a disconnect but not after a failed authentication.
func (conn *connection) admitLoginMessage(size int) bool {
	l, bytes, limit := &conn.login, int64(size)*loginCopies, conn.server.loginMemoryLimit()
	if l.authenticated { // established clients can re-authenticate when new ones are refused
		limit *= 2
	}
	if err := conn.listener.loginMemory().charge(conn.address(), bytes, limit); err != nil {
		conn.server.logins.memory.countRefusal(conn.address())
		l.state = rejected
		conn.drop("too many logins in progress", fmt.Errorf("a SASL message of %d bytes exceeds the memory limit: %w", size, err))
		return false
	}
	l.charged += bytes
	if !l.releasesOnClose {
		l.releasesOnClose = true
		conn.WhenClosed(conn.endExchange)
	}
	return true
}

// endExchange drops the state of the mechanism, and releases its charge.
func (conn *connection) endExchange() {
	conn.listener.loginMemory().release(conn.address(), conn.login.charged)
	conn.login.step, conn.login.charged = nil, 0
}

// address returns the client's address without its port.
func (conn *connection) address() string {
	return strings.Trim(conn.remote[:max(strings.LastIndexByte(conn.remote, ':'), 0)], "[]")
}

func (m *loginMemory) charge(address string, bytes, limit int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.used > 0 && m.used+bytes*loginHeadroom > limit {
		largest := address
		for a, held := range m.byAddress {
			if held > m.byAddress[largest] {
				largest = a
			}
		}
		return fmt.Errorf("logins hold %d of %d bytes, and those from %s hold %d", m.used, limit, largest, m.byAddress[largest])
	}
	if m.byAddress == nil {
		m.byAddress = map[string]int64{}
	}
	m.used += bytes
	m.byAddress[address] += bytes
	return nil
}

func (m *loginMemory) release(address string, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used -= bytes
	if m.byAddress[address] > bytes {
		m.byAddress[address] -= bytes
	} else {
		delete(m.byAddress, address)
	}
}

func (m *loginMemory) usedBytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used
}

func (m *loginMemory) countRefusal(address string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refused == nil {
		m.refused = map[string]int64{}
	}
	if m.refused[address] == 0 && len(m.refused) >= namedAddresses {
		address = otherAddresses
	}
	m.refused[address]++
}
