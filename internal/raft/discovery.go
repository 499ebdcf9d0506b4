package raft

// discovery is the search for the leader among the bootstrap servers, one fetch at a time.
type discovery struct {
	inFlight bool
	failures int // consecutive
}

type retryDiscovery struct{ generation uint64 }

func (retryDiscovery) event() string { return "ask-again" }

func (q *Quorum) onRetryDiscovery(ev retryDiscovery) {
	if ev.generation != q.generation {
		return
	}
	switch s := q.state.(type) {
	case *followerState:
		if s.failures > 0 {
			q.discover(&s.discovery)
		}
	case *unattachedState:
		q.discover(&s.discovery)
	case *prospectiveState, *candidateState, *leaderState, *resignedState:
	}
}

// discover sends a fetch to the next bootstrap server, whose response names the leader.
func (q *Quorum) discover(d *discovery) {
	if d.inFlight || q.stopping != nil {
		return
	}
	if to, ok := q.nextBootstrap(); ok {
		d.inFlight = true
		q.fetchFrom(to)
	}
}

// discoveryFailed schedules the next attempt. The backoff doubles after each full round of the
// servers.
func (q *Quorum) discoveryFailed(d *discovery, to destination, err error) {
	d.failures++
	q.reportFetchError(to, err)
	q.after(q.retryBackoff(1+(d.failures-1)/len(q.cfg.Bootstrap)), retryDiscovery{q.generation})
}

// nextBootstrap picks the bootstrap servers in turn, from a random start, and skips this node and
// its leader. A server with a fetch in flight may be frozen, so it is picked only as a last resort.
func (q *Quorum) nextBootstrap() (destination, bool) {
	n := len(q.cfg.Bootstrap)
	if q.bootstrapCursor == 0 && n > 0 {
		q.bootstrapCursor = 1 + q.env.Rand().IntN(n)
	}
	isAt := func(endpoints []Endpoint, address string) bool {
		e, ok := q.pickEndpoint(endpoints)
		return ok && e.Address() == address
	}
	found := ""
	for range n {
		address := q.cfg.Bootstrap[q.bootstrapCursor%n]
		q.bootstrapCursor = q.bootstrapCursor%n + 1
		if isAt(q.cfg.Listeners, address) || isAt(q.leaderEndpoints, address) {
			continue
		}
		found = address
		if !q.fetchesInFlight[address] {
			break
		}
	}
	return destination{NoNode, found}, found != ""
}
