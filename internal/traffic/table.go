package traffic

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// ratePeriod makes a rate the average of the last 30 to 60 seconds.
	ratePeriod = 30 * time.Second

	maxUserBytes, maxClientIDBytes = 256, 128
	// memoryPerOpenRow is the node's memory for each of Limits.Open. An open row takes under 200 bytes, and a
	// past row under 800 with the longest names. So the table stays below 400 bytes for each, or 1.25% of the memory.
	memoryPerOpenRow = 32 << 10
	maxOpenRows      = 1 << 18
)

// Limits bound the rows of a Table. A row is one client's writes to a topic, or its reads.
type Limits struct {
	Open int // of open connections; further ones count as past rows at once
	Past int // of closed connections; the table drops the older half of them when it is full
}

// LimitsFor returns the limits of a node with so much memory.
func LimitsFor(memoryBytes int64) Limits {
	open := int(min(memoryBytes/memoryPerOpenRow, maxOpenRows))
	return Limits{Open: open, Past: open / 4}
}

// subject has the topic's id, so that a new topic does not inherit the clients of a deleted one with its name.
type subject struct {
	topic uuid.UUID
	kind  Kind // Wrote or Read
}

// counts has times of the monotonic clock.
type counts struct {
	first, last time.Duration
	bytes       int64
	recent      budget.Recent
}

func newCounts(at time.Duration) counts {
	return counts{first: at, last: at, recent: budget.Recent{Period: ratePeriod}}
}

func (c *counts) add(at time.Duration, bytes int64) {
	c.last = max(c.last, at)
	if bytes > 0 {
		c.bytes += bytes
		c.recent.Add(at, bytes)
	}
}

func (c *counts) merge(other counts) {
	c.first = min(c.first, other.first)
	c.last = max(c.last, other.last)
	c.bytes += other.bytes
	c.recent.Merge(other.recent)
}

// rate returns the bytes per second of the last one to two periods, or since the first request.
func (c *counts) rate(now time.Duration) float64 {
	span := min(ratePeriod+now%ratePeriod, now-c.first)
	return float64(c.recent.Sum(now)) / max(span, time.Second).Seconds()
}

type rowKey struct {
	subject
	Client
}

// Table has the rows of all meters of a broker.
type Table struct {
	limits Limits
	nameOf func(uuid.UUID) string
	since  time.Duration

	mu       sync.Mutex
	meters   map[*Meter]struct{} // those with rows
	openRows int
	// The past rows are in two generations. A row that is used again moves to the newer one.
	newer, older map[rowKey]*counts
	newerLive    int // the length of newer after the last removal of deleted topics
	// dropped has the last request among the rows that are gone, so a topic's last write and read are never lost.
	dropped     map[subject]time.Duration
	droppedLive int // its length after the last removal of deleted topics
}

// NewTable returns a table that knows the requests from a monotonic time on. The function nameOf returns ""
// for a topic that has been deleted.
func NewTable(limits Limits, since time.Duration, nameOf func(uuid.UUID) string) *Table {
	return &Table{
		limits: limits, nameOf: nameOf, since: since,
		meters: map[*Meter]struct{}{}, newer: map[rowKey]*counts{}, dropped: map[subject]time.Duration{},
	}
}

// countInNewRow counts a write or a read for which the meter has no row.
func (t *Table) countInNewRow(m *Meter, r Request, e Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.user != r.User || m.clientID != r.ClientID {
		t.retire(m)
		m.user, m.clientID = r.User, r.ClientID
	}
	s := subject{e.Topic, e.Kind}
	if m.rows[s] == nil && (m.isClosed || t.openRows >= t.limits.Open) {
		c := newCounts(r.At)
		c.add(r.At, e.Bytes)
		t.addPast(rowKey{s, m.client()}, c)
		return
	}
	if m.rows == nil {
		m.rows = map[subject]*meterRow{}
		t.meters[m] = struct{}{}
	}
	if m.rows[s] == nil {
		m.rows[s] = &meterRow{subject: s, counts: newCounts(r.At)}
		t.openRows++
	}
	m.countInRow(r.At, e)
}

// retire turns a meter's rows into past rows. The caller holds both locks.
func (t *Table) retire(m *Meter) {
	client := m.client()
	for s, row := range m.rows {
		t.addPast(rowKey{s, client}, m.countsOf(row))
	}
	t.openRows -= len(m.rows)
	m.rows, m.latest = nil, nil
	delete(t.meters, m)
}

func (t *Table) addPast(key rowKey, c counts) {
	if row := t.newer[key]; row != nil {
		row.merge(c)
		return
	}
	row := new(c)
	if earlier := t.older[key]; earlier != nil {
		row.merge(*earlier)
		delete(t.older, key)
	}
	if len(t.newer) > 2*t.newerLive { // so that short-lived topics do not push the others' clients out
		maps.DeleteFunc(t.newer, func(key rowKey, _ *counts) bool { return t.nameOf(key.topic) == "" })
		t.newerLive = len(t.newer)
	}
	if len(t.newer) >= t.limits.Past/2 {
		t.dropOlder()
	}
	t.newer[key] = row
}

func (t *Table) dropOlder() {
	for key, row := range t.older {
		t.dropped[key.subject] = max(t.dropped[key.subject], row.last)
	}
	t.older, t.newer = t.newer, map[rowKey]*counts{}
	t.newerLive = 0
	if len(t.dropped) > 2*t.droppedLive {
		maps.DeleteFunc(t.dropped, func(s subject, _ time.Duration) bool { return t.nameOf(s.topic) == "" })
		t.droppedLive = len(t.dropped)
	}
}

// clip returns a copy of the start of a long name, so that a row does not keep the rest alive.
func clip(name string, maxBytes int) string {
	if len(name) <= maxBytes {
		return name
	}
	const ellipsis = "…"
	return strings.ToValidUTF8(name[:maxBytes-len(ellipsis)], "") + ellipsis
}
