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

type sessionKey struct{ group, member string }

// session is the partitions that one member fetches from this broker.
type session struct {
	sessionKey
	conn  uint64
	epoch int32 // of the next request
	// keys is true where the next response has to list the partition even without records.
	keys  map[share.Key]bool
	fetch *fetch // the latest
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

// continueSession checks the epoch of a request in an open session.
func (l *lane) continueSession(key sessionKey, epoch int32) (*session, error) {
	s := l.sessions[key]
	switch {
	case s == nil:
		return nil, kerr.ShareSessionNotFound
	case epoch != closeEpoch && epoch != s.epoch:
		return nil, kerr.InvalidShareSessionEpoch
	}
	s.epoch = s.epoch%math.MaxInt32 + 1
	return s, nil
}

// openSession starts a member's session, or restarts it; records that it has acquired stay its own.
func (l *lane) openSession(ctx *rpc.Context, key sessionKey) (*session, error) {
	if old := l.sessions[key]; old != nil {
		old.endFetch()
		l.forget(old, old.sortedKeys()...)
	} else if l.sessionCount.Add(1) > membership.Number(l.host, "", maxSessions) {
		l.sessionCount.Add(-1)
		return nil, kerr.ShareSessionLimitReached
	}
	s := &session{sessionKey: key, conn: ctx.ConnID, epoch: 1, keys: make(map[share.Key]bool)}
	l.sessions[key] = s
	if ctx.Conn != nil && !l.watched[s.conn] {
		l.watched[s.conn] = true
		ctx.Conn.WhenClosed(func() { l.queue.Post("share connection closed", func() { l.disconnected(s.conn) }) })
	}
	return s, nil
}

func (l *lane) disconnected(conn uint64) {
	delete(l.watched, conn)
	ended := slices.DeleteFunc(slices.Collect(maps.Values(l.sessions)), func(s *session) bool { return s.conn != conn })
	slices.SortFunc(ended, func(a, b *session) int { return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.member, b.member)) })
	for _, s := range ended {
		l.closeSession(s)
	}
}

// closeSession releases what the member still holds.
func (l *lane) closeSession(s *session) {
	s.endFetch()
	delete(l.sessions, s.sessionKey)
	l.sessionCount.Add(-1)
	for _, key := range s.sortedKeys() {
		if p := l.current(key); p != nil {
			p.releaseWhere(func(d delivery) bool { return d.owner == s.member })
		}
		l.forget(s, key)
	}
}

func (l *lane) remember(s *session, key share.Key) {
	if _, known := s.keys[key]; !known {
		s.keys[key] = true
		l.users[key]++
	}
}

func (l *lane) forget(s *session, keys ...share.Key) {
	for _, key := range keys {
		if _, known := s.keys[key]; !known {
			continue
		}
		delete(s.keys, key)
		if l.users[key]--; l.users[key] == 0 {
			delete(l.users, key)
		}
		if p := l.partitions[key]; p != nil {
			p.dropIfUnused()
		}
	}
}
