package mirror

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol"
)

// fetchersOf returns the fetchers for a broker of the source, sorted.
func (m *mirror) fetchersOf(addr string) (found []*fetcher) {
	for lane := range max(m.def.Connections, 1) {
		for _, byID := range []bool{true, false} {
			if f := m.fetchers[fetcherKey{addr, lane, byID}]; f != nil {
				found = append(found, f)
			}
		}
	}
	return found
}

// leastUsedLane returns the connection with the fewest partitions among those that a broker of the source allows.
func (m *mirror) leastUsedLane(addr string, byID bool) fetcherKey {
	open := len(m.fetchersOf(addr))
	if open == 0 { // the broker may have restarted with another limit
		m.link.SetMaxFetchers(addr, 0)
	}
	mayOpen := open < cmp.Or(m.link.MaxFetchers(addr), open+1)
	best, fewest := fetcherKey{addr, 0, byID}, -1
	for lane := range max(m.def.Connections, 1) {
		key, n := fetcherKey{addr, lane, byID}, 0
		if f := m.fetchers[key]; f != nil {
			n = len(f.partitions)
		} else if !mayOpen {
			continue
		}
		if fewest < 0 || n < fewest {
			best, fewest = key, n
		}
	}
	return best
}

// followLimits takes what a response shows about the broker's quota and its limit of connections.
func (f *fetcher) followLimits(resp *protocol.FetchResponse) {
	if len(f.partitions) == 0 { // it has been closed
		return
	}
	if resp.ThrottleTimeMs > 0 && !slices.ContainsFunc(f.m.fetchersOf(f.key.addr), func(o *fetcher) bool { return o.pace.Throttle() > 0 }) {
		f.m.logger.Info("A quota of the source throttles the mirror; raise it there to copy faster", "broker", f.key.addr, "throttleMs", resp.ThrottleTimeMs)
	}
	if f.pace.OnResponse(resp.ThrottleTimeMs) {
		f.shareConnections()
	}
}

// shareConnections moves all partitions to the connections that work. It gives one of these up, so that the
// mirror's other requests, and the checks of ottla mirror alter, find a place.
func (f *fetcher) shareConnections() {
	m, all := f.m, f.m.fetchersOf(f.key.addr)
	kept := slices.DeleteFunc(slices.Clone(all), func(o *fetcher) bool { return o == f || !o.pace.IsUp() })
	kept = append(kept[:max(len(kept)-1, 0)], f)
	if len(kept) != m.link.MaxFetchers(f.key.addr) {
		m.logger.Warn("A source broker refuses further connections, so the partitions share fewer; raise its max.connections.per.ip to copy faster",
			"broker", f.key.addr, "connections", len(kept))
	}
	m.link.SetMaxFetchers(f.key.addr, len(kept))
	for _, other := range all {
		if !slices.Contains(kept, other) {
			for _, p := range other.sorted() {
				p.detach()
			}
		}
	}
	m.refreshIn(0)
}

// limitation says how the source slows a fetcher's partitions down, or is "". f may be nil.
func (f *fetcher) limitation() string {
	if f == nil {
		return ""
	}
	var limits []string
	if d := f.pace.Throttle(); d > 0 {
		limits = append(limits, fmt.Sprintf("a quota of the source throttles the mirror, last by %v", d))
	}
	if n := f.m.link.MaxFetchers(f.key.addr); n > 0 {
		limits = append(limits, fmt.Sprintf("source broker %s refuses further connections, so the mirror fetches over %d", f.key.addr, n))
	}
	return strings.Join(limits, "; ")
}
