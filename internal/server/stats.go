package server

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/limits/quota"
)

// Quotas returns the node's client quotas.
func (s *Server) Quotas() *quota.Manager { return s.opts.Quotas }

// ListenerStats describes the connections of one listener.
type ListenerStats struct {
	Name                          string
	Open                          int              // connections that are open now
	Accepted                      int64            // connections accepted since the listener was opened
	Logins, FailedLogins, Expired int64            // Expired counts SASL sessions that were not renewed
	Software                      map[Software]int // the number of open connections, by client software
}

// Software is the name and version that a client reports in ApiVersions (KIP-511).
type Software struct{ Name, Version string }

// Clients choose their software name and version, so the statistics limit the length of each text,
// and the number of different pairs per listener.
const maxSoftwareText, maxSoftwareKinds = 64, 100

// Listeners describes each open listener. It may be called from any goroutine.
func (s *Server) Listeners() []ListenerStats {
	s.mu.Lock()
	listeners, conns := slices.Clone(s.listeners), slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	sortByID(conns)
	out := make([]ListenerStats, len(listeners))
	for i, l := range listeners {
		out[i] = ListenerStats{
			Name: l.name, Accepted: l.accepted.Load(), Software: map[Software]int{},
			Logins: l.logins.succeeded.Load(), FailedLogins: l.logins.failed.Load(), Expired: l.logins.expired.Load(),
		}
	}
	for _, conn := range conns {
		if i := slices.Index(listeners, conn.listener); i >= 0 {
			out[i].add(conn.software())
		}
	}
	return out
}

func (l *ListenerStats) add(s Software) {
	if l.Software[s] == 0 && len(l.Software) >= maxSoftwareKinds {
		s = Software{"other", "other"}
	}
	l.Open++
	l.Software[s]++
}

func (conn *connection) software() Software {
	truncate := func(s string) string { return cmp.Or(s[:min(len(s), maxSoftwareText)], "unknown") }
	conn.mu.Lock()
	defer conn.mu.Unlock()
	return Software{truncate(conn.softwareName), truncate(conn.softwareVersion)}
}
