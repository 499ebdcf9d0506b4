package server

import (
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// refusal holds the filter of Server.Refuse, or nil.
type refusal struct {
	filter atomic.Pointer[func(protocol.Request) bool]
}

// Refuse closes the connections of the broker's listeners. From then on, it closes each one that sends
// a request for which filter returns true. A nil filter ends the refusals and closes nothing.
//
// A closed connection is the one signal that ends a request whose handler hangs, and that makes
// clients of every version turn to another broker.
func (s *Server) Refuse(filter func(protocol.Request) bool) {
	if filter == nil {
		s.refusal.filter.Store(nil)
		return
	}
	s.refusal.filter.Store(&filter)
	for _, conn := range s.connectionsOf(func(l *listener) bool { return l.kind == OnBroker }) {
		s.env.Go("close connection", conn.disconnect) // it waits for a write that reads from a hung disk
	}
}

// refuses reports whether the filter of Refuse selects a request, and closes the connection if so.
func (conn *connection) refuses(x exchange) bool {
	filter := conn.server.refusal.filter.Load()
	if filter == nil || conn.listener.kind != OnBroker {
		return false
	}
	req, ok := x.request().(protocol.Request)
	if !ok || !(*filter)(req) {
		return false
	}
	conn.mu.Lock()
	conn.closing = true
	conn.mu.Unlock()
	conn.disconnect()
	return true
}

// disconnect ends the connection in the way that makes its client retry. The libraries disagree: franz-go, which
// Ottla's tools use too, takes an EOF before a connection's first response for missing SASL, and fails its
// records. sarama's admin client looks for a new coordinator only after an EOF.
func (conn *connection) disconnect() {
	switch conn.software().Name {
	case "kgo", "ottla":
		env.Reset(conn.socket)
	default:
		conn.socket.Close()
	}
}
