package traffic

import (
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

// Moment is one instant on both clocks.
type Moment struct {
	Wall      time.Time
	Monotonic time.Duration
}

// TimeOf converts a time of the monotonic clock.
func (m Moment) TimeOf(monotonic time.Duration) time.Time {
	return m.Wall.Add(monotonic - m.Monotonic).UTC().Truncate(time.Millisecond)
}

// tally is the sum of some rows.
type tally struct {
	counts
	connections int
}

// selection is a copy of what a query needs of a table.
type selection struct {
	rows    map[rowKey]*tally
	dropped map[subject]time.Duration
}

// Report answers a query, apart from its Logins. The caller has looked up the id of the query's topic. The report
// has only the topics that maySee accepts.
func (t *Table) Report(q Query, topic uuid.UUID, now Moment, maySee func(topic string) bool) *Report {
	r := &Report{Time: now.TimeOf(now.Monotonic), Since: now.TimeOf(t.since)}
	selected := t.selectRows(q, topic)
	for s, last := range selected.dropped {
		name := t.nameOf(s.topic)
		switch {
		case name == "" || !maySee(name):
		case q.isListing(): // which needs only the time
			r.Uses = append(r.Uses, Use{Topic: name, IsRead: s.kind == Read, Last: now.TimeOf(last)})
		case s.kind == Read:
			r.DroppedRead = later(r.DroppedRead, now.TimeOf(last))
		default:
			r.DroppedWrite = later(r.DroppedWrite, now.TimeOf(last))
		}
	}
	for key, row := range selected.rows {
		if name := t.nameOf(key.topic); name != "" && maySee(name) {
			r.Uses = append(r.Uses, Use{
				Topic: name, IsRead: key.kind == Read, Client: key.Client, Connections: row.connections,
				Bytes: row.bytes, BytesPerSecond: row.rate(now.Monotonic), Last: now.TimeOf(row.last),
			})
		}
	}
	r.Uses = sumUses(r.Uses)
	if !q.isListing() && len(r.Uses) > MaxRows {
		r.OmittedUses = len(r.Uses) - MaxRows
		r.Uses = r.Uses[:MaxRows]
	}
	return r
}

// selectRows sums the rows of each client, or for a listing those of all clients.
func (t *Table) selectRows(q Query, topic uuid.UUID) selection {
	selected := selection{rows: map[rowKey]*tally{}, dropped: map[subject]time.Duration{}}
	user := clip(q.User, maxUserBytes)
	hasTopic := func(s subject) bool { return q.Topic == "" || s.topic == topic }
	add := func(key rowKey, c counts, connections int) {
		if !hasTopic(key.subject) || (user != "" && key.User != user) {
			return
		}
		if q.isListing() {
			key.Client = Client{}
		}
		if sum := selected.rows[key]; sum != nil {
			sum.merge(c)
			sum.connections += connections
		} else {
			selected.rows[key] = &tally{c, connections}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for m := range t.meters {
		m.mu.Lock()
		client := m.client()
		for s, row := range m.rows {
			add(rowKey{s, client}, m.countsOf(row), 1)
		}
		m.mu.Unlock()
	}
	for _, generation := range []map[rowKey]*counts{t.newer, t.older} {
		for key, row := range generation {
			add(key, *row, 0)
		}
	}
	for s, last := range t.dropped {
		if hasTopic(s) {
			selected.dropped[s] = last
		}
	}
	return selected
}
