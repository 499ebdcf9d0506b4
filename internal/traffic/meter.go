package traffic

import (
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

// Kind says what a request has done.
type Kind int8

const (
	// Wrote is an append to a topic.
	Wrote Kind = iota
	// Read is a fetch from a topic, with or without records.
	Read
	// Polled is an incremental fetch. It asks for all partitions of its session, but names only those that have
	// changed, so it stands for a request to each of their topics.
	Polled
	// Left takes partitions of a topic out of the fetch session.
	Left
	// Restarted is a full fetch, which ends the connection's fetch session.
	Restarted
)

// Partitions is a set of a topic's partitions. Those whose numbers differ by 64 share a bit, so the set can
// become empty too early. A reader's last request then stands still until its topic has new records.
type Partitions uint64

// Partition returns the set of one partition.
func Partition(index int32) Partitions { return 1 << (index & 63) }

// Event is one thing that a request has done.
type Event struct {
	Kind    Kind
	Topic   uuid.UUID
	Bytes   int64
	Session Partitions // those that a Read has in a fetch session, or those that have Left it
}

// Request is who has sent a request, and when it arrived on the monotonic clock.
type Request struct {
	User, ClientID string
	At             time.Duration
}

// Meter counts the requests of one connection.
type Meter struct {
	table   *Table
	address string

	mu             sync.Mutex
	user, clientID string
	rows           map[subject]*meterRow
	latest         *meterRow     // saves the lookup while a client keeps to one topic
	polledAt       time.Duration // of the last Polled
	hasSession     bool          // a row may have partitions in its session
	isClosed       bool
}

type meterRow struct {
	subject
	counts
	session Partitions
}

// NewMeter returns the meter of a connection from an IP address.
func (t *Table) NewMeter(address string) *Meter { return &Meter{table: t, address: address} }

// Count notes an event. A request may end after its connection, so Count may follow Close.
func (m *Meter) Count(r Request, e Event) {
	m.mu.Lock()
	isCounted := m.user == r.User && m.clientID == r.ClientID && m.countInRow(r.At, e)
	m.mu.Unlock()
	if !isCounted && e.Kind <= Read {
		m.table.countInNewRow(m, r, e)
	}
}

// countInRow returns false if the event needs a row that the meter lacks. The caller holds mu.
func (m *Meter) countInRow(at time.Duration, e Event) bool {
	switch e.Kind {
	case Polled:
		m.polledAt = at
	case Restarted:
		m.endSession()
	case Left:
		if row := m.rows[subject{e.Topic, Read}]; row != nil {
			row.counts = m.countsOf(row)
			row.session &^= e.Session
		}
	case Wrote, Read:
		row := m.row(subject{e.Topic, e.Kind})
		if row == nil {
			return false
		}
		row.add(at, e.Bytes)
		row.session |= e.Session
		m.hasSession = m.hasSession || e.Session != 0
	}
	return true
}

func (m *Meter) row(s subject) *meterRow {
	if m.latest == nil || m.latest.subject != s {
		m.latest = m.rows[s]
	}
	return m.latest
}

func (m *Meter) endSession() {
	if !m.hasSession {
		return
	}
	for _, row := range m.rows {
		row.counts = m.countsOf(row)
		row.session = 0
	}
	m.hasSession = false
}

// countsOf returns a row's counts, with the last request of its session. The caller holds mu.
func (m *Meter) countsOf(row *meterRow) counts {
	c := row.counts
	if row.session != 0 {
		c.last = max(c.last, m.polledAt)
	}
	return c
}

// client returns who uses the connection. The caller holds mu.
func (m *Meter) client() Client { return NewClient(m.user, m.clientID, m.address) }

// Close moves the meter's rows to the table's past.
func (m *Meter) Close() {
	m.mu.Lock()
	m.isClosed = true
	hasRows := m.rows != nil
	m.mu.Unlock()
	if !hasRows {
		return
	}
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.table.retire(m)
}
