package budget

import (
	"maps"
	"strings"
	"sync"
	"time"
)

// Client names a client in the log and in metrics.
type Client struct{ Principal, ID, Address string }

// Requester is a request in progress. It is asked for its client only when that has to be named.
type Requester interface{ Client() Client }

const (
	maxClients   = 50
	maxNameBytes = 200
	// forgetAfter is how long a client has to stay away before another may take its place.
	forgetAfter = 10 * time.Minute
	// A tally asks for a log line once per logInterval, and for each client once per clientLogInterval.
	logInterval       = time.Second
	clientLogInterval = time.Minute
)

// Tally counts events by client in bounded memory. Clients beyond maxClients count as the zero Client.
type Tally struct {
	now func() time.Duration

	mu      sync.Mutex
	clients map[Client]*count
	nextLog time.Duration
	// nextSweep keeps a flood of new names from walking the map for each of them.
	nextSweep time.Duration
}

type count struct {
	events        int64
	last, nextLog time.Duration
}

// NewTally returns an empty tally. now is a monotonic clock.
func NewTally(now func() time.Duration) *Tally {
	return &Tally{now: now, clients: map[Client]*count{}}
}

// Count adds an event, and reports whether it is time to log one of this client.
func (t *Tally) Count(client Client) (log bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	c := t.find(Client{shorten(client.Principal), shorten(client.ID), client.Address}, now)
	c.events, c.last = c.events+1, now
	if now < t.nextLog || now < c.nextLog {
		return false
	}
	t.nextLog, c.nextLog = now+logInterval, now+clientLogInterval
	return true
}

func (t *Tally) find(client Client, now time.Duration) *count {
	if t.clients[client] == nil && len(t.clients) >= maxClients {
		if now >= t.nextSweep {
			t.nextSweep = now + logInterval
			maps.DeleteFunc(t.clients, func(_ Client, c *count) bool { return now-c.last >= forgetAfter })
		}
		if len(t.clients) >= maxClients {
			client = Client{}
		}
	}
	if t.clients[client] == nil {
		t.clients[client] = &count{}
	}
	return t.clients[client]
}

// shorten copies a long name, so that the original can be freed.
func shorten(name string) string {
	if len(name) > maxNameBytes {
		name = name[:maxNameBytes] + "..."
	}
	return strings.ToValidUTF8(name, "\uFFFD")
}

// Counts returns the events of each client.
func (t *Tally) Counts() map[Client]int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := make(map[Client]int64, len(t.clients))
	for client, c := range t.clients {
		counts[client] = c.events
	}
	return counts
}
