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
	// A SASL message is admitted only if the budget has room for loginHeadroom messages of its
	// size. A flood of large messages therefore leaves room for smaller ones.
	loginHeadroom = 8
	// Refused logins are counted separately for the first maxCountedAddresses client addresses. All
	// further addresses share one count, under the name otherAddresses.
	maxCountedAddresses = 20
	otherAddresses      = "other"
)

// loginMemory bounds the bytes that SASL exchanges in progress hold. The zero value is ready for use.
type loginMemory struct {
	mu            sync.Mutex
	usedTotal     int64
	usedByAddress map[string]int64
	refused       map[string]int64 // the number of refused logins, by client address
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
	return used + m.usedTotal, maps.Clone(m.refused)
}

// loginMemory returns the budget for this listener's logins. All client listeners share one budget.
// A controller listener or a dedicated inter-broker listener has its own, so that clients cannot
// keep other nodes from logging in.
func (l *listener) loginMemory() *loginMemory {
	if l.kind == OnController || l.name == dedicatedListener(l.server.opts.Settings) {
		return &l.logins.memory
	}
	return &l.server.logins.memory
}

// admitLoginMessage charges the memory of a SASL message to the budget until the exchange ends. If
// the budget is full, it closes the connection and returns false. It sends no error, because
// clients retry after a disconnect but not after a failed authentication.
func (conn *connection) admitLoginMessage(size int) bool {
	l, bytes, limit := &conn.login, int64(size)*loginCopies, conn.server.loginMemoryLimit()
	// A client that re-authenticates gets twice the limit, so that it can renew its session even
	// while new clients are refused.
	if l.authenticated {
		limit *= 2
	}
	if err := conn.listener.loginMemory().charge(conn.address(), bytes, limit); err != nil {
		conn.server.logins.memory.countRefusal(conn.address())
		conn.server.opts.MemoryAlarm.Refused("the memory for SASL logins")
		l.state = rejected
		conn.drop("too many logins in progress", fmt.Errorf("a SASL message of %d bytes exceeds the memory limit: %w", size, err))
		return false
	}
	l.chargedBytes += bytes
	if !l.releasesOnClose {
		l.releasesOnClose = true
		conn.WhenClosed(conn.endExchange)
	}
	return true
}

// endExchange drops the state of the SASL mechanism, and returns its memory to the budget.
func (conn *connection) endExchange() {
	conn.listener.loginMemory().release(conn.address(), conn.login.chargedBytes)
	conn.login.step, conn.login.chargedBytes = nil, 0
}

// address returns the client's address without its port.
func (conn *connection) address() string {
	return strings.Trim(conn.remote[:max(strings.LastIndexByte(conn.remote, ':'), 0)], "[]")
}

func (m *loginMemory) charge(address string, bytes, limit int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.usedTotal > 0 && m.usedTotal+bytes*loginHeadroom > limit {
		largest := address
		for a, held := range m.usedByAddress {
			if held > m.usedByAddress[largest] {
				largest = a
			}
		}
		return fmt.Errorf("logins hold %d of %d bytes, and those from %s hold %d",
			m.usedTotal, limit, largest, m.usedByAddress[largest])
	}
	if m.usedByAddress == nil {
		m.usedByAddress = map[string]int64{}
	}
	m.usedTotal += bytes
	m.usedByAddress[address] += bytes
	return nil
}

func (m *loginMemory) release(address string, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.usedTotal -= bytes
	if m.usedByAddress[address] > bytes {
		m.usedByAddress[address] -= bytes
	} else {
		delete(m.usedByAddress, address)
	}
}

func (m *loginMemory) usedBytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.usedTotal
}

func (m *loginMemory) countRefusal(address string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refused == nil {
		m.refused = map[string]int64{}
	}
	if m.refused[address] == 0 && len(m.refused) >= maxCountedAddresses {
		address = otherAddresses
	}
	m.refused[address]++
}
