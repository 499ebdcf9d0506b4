package raft

// discovery is the search for the leader among the bootstrap servers, one fetch at a time.
type discovery struct {
	inFlight bool
	failures int // consecutive failed attempts
}

// retryDiscovery is the timer event that asks the next bootstrap server for the leader.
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

// nextBootstrap picks the bootstrap servers round-robin, from a random start, and skips the
// addresses of this node and of its current leader. A server that has not yet responded to an
// earlier fetch may be hung, so it is picked only if there is no other. The result is false if
// every server was skipped.
func (q *Quorum) nextBootstrap() (destination, bool) {
	n := len(q.cfg.Bootstrap)
	if q.bootstrapCursor == 0 && n > 0 {
		q.bootstrapCursor = 1 + q.env.Rand().IntN(n)
	}
	hasAddress := func(endpoints []Endpoint, address string) bool {
		e, ok := q.pickEndpoint(endpoints)
		return ok && e.Address() == address
	}
	found := ""
	for range n {
		address := q.cfg.Bootstrap[q.bootstrapCursor%n]
		q.bootstrapCursor = q.bootstrapCursor%n + 1
		if hasAddress(q.cfg.Listeners, address) || hasAddress(q.leaderEndpoints, address) {
			continue
		}
		found = address
		if !q.fetchesInFlight[address] {
			break
		}
	}
	return destination{NoNode, found}, found != ""
}
