package sharepartition

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Session epochs that have a meaning of their own.
const (
	openEpoch  = 0
	closeEpoch = -1
)

var maxSessions = membership.Setting{Broker: "group.share.max.share.sessions"}

// session is the partitions that one member fetches from this broker.
type session struct {
	lane   *lane
	member string
	conn   uint64
	epoch  int32 // of the next request
	// keys is true where the next response has to list the partition even without records.
	keys    map[share.Key]bool
	fetch   *fetch // the latest
	charged int64  // to the budget
	// served is the first partition of the last response with records; zero before that response.
	served share.Key
	rounds
}

func (s *session) sortedKeys() []share.Key {
	return slices.SortedFunc(maps.Keys(s.keys), share.Key.Compare)
}

// endFetch responds to a fetch that still waits, without records: the member no longer expects any.
func (s *session) endFetch() {
	if s.fetch != nil {
		s.fetch.finish()
	}
}

// continueSession checks the epoch of a request in an open session. The session ends with the connection that has
// opened it, so no other connection may use it.
func (l *lane) continueSession(ctx *rpc.Context, member string, epoch int32) (*session, error) {
	s := l.sessions[member]
	switch {
	case s == nil || s.conn != ctx.ConnID:
		return nil, kerr.ShareSessionNotFound
	case epoch != closeEpoch && epoch != s.epoch:
		return nil, kerr.InvalidShareSessionEpoch
	}
	s.epoch = s.epoch%math.MaxInt32 + 1
	return s, nil
}

// openSession starts a member's session, or restarts it; records that it has acquired stay its own.
func (l *lane) openSession(ctx *rpc.Context, member string) (*session, error) {
	if old := l.sessions[member]; old != nil {
		l.removeSession(old)
	}
	if l.sessionCount.Add(1) > membership.Number(l.host, "", maxSessions) {
		l.sessionCount.Add(-1)
		return nil, l.refuseSession(ctx, "the broker has group.share.max.share.sessions sessions")
	}
	s := &session{lane: l, member: member, conn: ctx.ConnID, epoch: 1, keys: make(map[share.Key]bool)}
	if l.sessions[member] = s; ctx.Conn != nil {
		l.closeWith(ctx.Conn, s)
	}
	return s, nil
}

// closeWith has a session end with its connection.
func (m *Manager) closeWith(conn rpc.Conn, s *session) {
	id := s.conn
	m.mu.Lock()
	first := m.conns[id] == nil
	if first {
		m.conns[id] = map[*session]bool{}
	}
	m.conns[id][s] = true
	m.mu.Unlock()
	if first {
		conn.WhenClosed(func() { m.disconnected(id) })
	}
}

func (m *Manager) disconnected(conn uint64) {
	m.mu.Lock()
	ended := slices.SortedFunc(maps.Keys(m.conns[conn]), func(a, b *session) int {
		return cmp.Or(cmp.Compare(a.lane.group, b.lane.group), cmp.Compare(a.member, b.member))
	})
	delete(m.conns, conn)
	m.mu.Unlock()
	for _, s := range ended {
		s.lane.queue.Post("share connection closed", func() {
			if s.lane.sessions[s.member] == s {
				s.lane.closeSession(s)
			}
		})
	}
}

// closeSession releases what the member still holds, also in partitions that have left its session.
func (l *lane) closeSession(s *session) {
	s.endFetch()
	l.eachPartition(func(p *partition) { p.releaseWhere(func(d delivery) bool { return d.owner == s.member }) })
	l.removeSession(s)
	l.closeIfIdle()
}

func (l *lane) removeSession(s *session) {
	s.endFetch()
	l.forget(s, s.sortedKeys()...)
	delete(l.sessions, s.member)
	l.Budget.Add(-s.charged)
	l.sessionCount.Add(-1)
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns[s.conn], s)
}

// remember adds a partition to a session. The group's offsets may have been reset since an open
// share-partition was read, which is likely only if no session has it.
func (l *lane) remember(s *session, key share.Key) {
	if _, known := s.keys[key]; known {
		return
	}
	s.keys[key] = true
	if p := l.partitions[key]; p != nil {
		if p.users++; p.ready {
			p.verify(p.users == 1)
		}
	}
}

func (l *lane) forget(s *session, keys ...share.Key) {
	for _, key := range keys {
		if _, known := s.keys[key]; !known {
			continue
		}
		delete(s.keys, key)
		if p := l.partitions[key]; p != nil {
			p.users--
			p.dropIfUnused()
		}
	}
}
