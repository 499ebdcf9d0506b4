package refresh

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// Dependency is a kind of service, as log lines and metrics name it.
type Dependency string

// The services that credentials come from.
const (
	JWKS          Dependency = "jwks"
	TokenEndpoint Dependency = "token_endpoint"
	KDC           Dependency = "kdc"
	AWS           Dependency = "aws"
)

// Group is the caches of one node. Listeners with the same settings share a cache.
type Group struct {
	log      *slog.Logger
	failures map[Dependency]*atomic.Int64

	mu     sync.Mutex
	caches map[string]member
}

// member is a Cache of any type.
type member interface {
	close()
	status() (d Dependency, used, failing bool)
}

// NewGroup returns a group without caches.
func NewGroup(log *slog.Logger) *Group {
	return &Group{log: log, caches: map[string]member{}, failures: map[Dependency]*atomic.Int64{JWKS: {}, TokenEndpoint: {}, KDC: {}, AWS: {}}}
}

// Lease records which caches one configuration uses.
type Lease struct {
	group *Group
	keys  []string
}

// NewLease returns a lease without caches.
func (g *Group) NewLease() *Lease { return &Lease{group: g} }

// Open returns the group's cache for a key, which has to cover every setting that the source
// depends on. A tool passes a nil lease: its cache logs nothing, and lives as long as the process.
func Open[T any](l *Lease, key string, source Source[T]) *Cache[T] {
	if l == nil {
		l = NewGroup(slog.New(slog.DiscardHandler)).NewLease()
	}
	g := l.group
	g.mu.Lock()
	defer g.mu.Unlock()
	key = string(source.Dependency) + " " + key
	l.keys = append(l.keys, key)
	c, ok := g.caches[key].(*Cache[T])
	if !ok {
		c = &Cache[T]{source: source, log: g.log, entries: map[string]*entry[T]{}, count: func(d Dependency) { g.failures[d].Add(1) }}
		c.ctx, c.cancel = context.WithCancel(context.Background())
		g.caches[key] = c
	}
	return c
}

// Keep closes the caches that none of the leases uses. Without leases it closes all.
func (g *Group) Keep(leases ...*Lease) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for key, c := range g.caches {
		if !slices.ContainsFunc(leases, func(l *Lease) bool { return l != nil && slices.Contains(l.keys, key) }) {
			c.close()
			delete(g.caches, key)
		}
	}
}

// Status is the health of a dependency.
type Status struct {
	Dependency Dependency
	Failing    bool  // the last request for some value failed
	Failures   int64 // requests
}

// Statuses lists the dependencies that are in use, by name.
func (g *Group) Statuses() (all []Status) {
	g.mu.Lock()
	defer g.mu.Unlock()
	failing := map[Dependency]bool{}
	for _, c := range g.caches {
		if d, used, fails := c.status(); used {
			failing[d] = failing[d] || fails
		}
	}
	for _, d := range slices.Sorted(maps.Keys(failing)) {
		all = append(all, Status{d, failing[d], g.failures[d].Load()})
	}
	return all
}
