// Package sessioncache holds a broker's fetch sessions by id, and bounds their number, their partitions
// and their memory (KIP-227; Kafka's FetchSessionCache).
//
// Called by package replica, from any goroutine, and also under a session's lock.
//
// Never looks into a session, and never closes one while it holds its own lock.
package sessioncache

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

// MaxPartitions is the usual limit on the partitions of all sessions together. The number of partitions
// in the cluster is no limit, because clients may name partitions that do not exist.
const MaxPartitions = 250_000

// Limits bound all sessions together.
type Limits struct {
	Sessions, Partitions int
	Memory               *budget.Budget // may be nil
	// EvictionAge is how long a session must have been unused before any other may evict it.
	EvictionAge time.Duration
}

// Session is a pointer to a struct that embeds an Entry.
type Session interface {
	entry() *Entry
	// Close releases a session that has left the cache.
	Close()
}

// Entry is what the cache knows about a session. Any goroutine may use it.
type Entry struct {
	id         int32
	isFollower bool
	created    time.Duration
	memory     *budget.Budget
	lastUsed   atomic.Int64
	partitions atomic.Int32
	bytes      atomic.Int64
	rankedUse  time.Duration // an earlier value of lastUsed; guarded by Cache.mu
}

func (e *Entry) entry() *Entry { return e }

// ID returns the session id.
func (e *Entry) ID() int32 { return e.id }

// IsFollower reports whether a follower has opened the session.
func (e *Entry) IsFollower() bool { return e.isFollower }

// Use notes the monotonic time of a request.
func (e *Entry) Use(now time.Duration) { e.lastUsed.Store(int64(now)) }

// LastUsed returns the time of the last Use.
func (e *Entry) LastUsed() time.Duration { return time.Duration(e.lastUsed.Load()) }

// Bytes returns the sum of the charges.
func (e *Entry) Bytes() int64 { return e.bytes.Load() }

// Charge adds bytes, which may be negative, to the session's size and to the memory budget.
func (e *Entry) Charge(bytes int) {
	if bytes != 0 {
		e.bytes.Add(int64(bytes))
		e.memory.Add(int64(bytes))
	}
}

// Cache holds sessions.
type Cache[S Session] struct {
	Evictions atomic.Int64

	env    env.Env
	limits Limits

	mu              sync.Mutex
	sessions        map[int32]S
	partitions      int // of all sessions
	rankings        rankings
	expiryScheduled bool
}

// New returns an empty cache.
func New[S Session](e env.Env, limits Limits) *Cache[S] {
	return &Cache[S]{env: e, limits: limits, sessions: map[int32]S{}, rankings: newRankings()}
}

// Len returns the number of sessions.
func (c *Cache[S]) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.sessions)
}

// Get returns a session, or nil.
func (c *Cache[S]) Get(id int32) S {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sessions[id]
}

// Remove closes a session, if it exists.
func (c *Cache[S]) Remove(id int32) {
	c.mu.Lock()
	s, exists := c.sessions[id]
	if exists {
		c.take(s.entry())
	}
	c.mu.Unlock()
	if exists {
		s.Close()
	}
}

// put inserts a session that has its id. The caller holds mu.
func (c *Cache[S]) put(s S) {
	e := s.entry()
	c.sessions[e.id] = s
	c.rankings.add(e)
	c.partitions += int(e.partitions.Load())
}

// take removes a session, and returns it for the caller to close. The caller holds mu.
func (c *Cache[S]) take(e *Entry) S {
	s := c.sessions[e.id]
	delete(c.sessions, e.id)
	c.rankings.remove(e)
	c.partitions -= int(e.partitions.Load())
	return s
}

// maxPartitions grows with the memory budget.
func (c *Cache[S]) maxPartitions() int {
	if c.limits.Memory == nil {
		return c.limits.Partitions
	}
	return max(c.limits.Partitions, int(min(c.limits.Memory.Limit()/4096, math.MaxInt32)))
}

// Need describes a new session.
type Need struct {
	IsFollower bool
	Partitions int
	Bytes      int64
	From       budget.Requester // the client, for reporting that the memory budget has refused it
}

// Add evicts sessions until a new one fits, and returns its id. It calls fill, which charges the session's
// memory and returns the number of its partitions. If there is no space, Add evicts nothing and returns 0.
func (c *Cache[S]) Add(s S, need Need, fill func() (partitions int)) int32 {
	var evicted []S
	defer func() { // runs after mu has been unlocked
		for _, old := range evicted {
			old.Close()
		}
	}()
	c.mu.Lock()
	defer c.mu.Unlock()
	now, memory := c.env.Monotonic(), c.limits.Memory
	evicted, fits := c.makeSpace(need, now)
	if !fits {
		return 0
	}
	c.Evictions.Add(int64(len(evicted)))
	e := s.entry()
	e.isFollower, e.created, e.memory = need.IsFollower, now, memory
	e.Use(now)
	e.partitions.Store(int32(fill()))
	for isTaken := true; isTaken || e.id == 0; _, isTaken = c.sessions[e.id] {
		e.id = int32(c.env.Rand().IntN(math.MaxInt32))
	}
	c.put(s)
	c.scheduleExpiry()
	return e.id
}

// makeSpace removes sessions until a new one fits, and returns them for the caller to close. If that does
// not free enough, it puts them back. The caller holds mu.
func (c *Cache[S]) makeSpace(need Need, now time.Duration) (evicted []S, fits bool) {
	memory, bytes := c.limits.Memory, need.Bytes
	tooLarge := need.Partitions > c.maxPartitions() || (memory != nil && need.Bytes > memory.Limit())
	for len(c.sessions) >= c.limits.Sessions || c.partitions+need.Partitions > c.maxPartitions() || !memory.Fits(budget.New, bytes) {
		old := c.evictionCandidate(need, now)
		// A refused consumer asks again with each fetch, so its search must not cost more than its request.
		searchedEnough := !need.IsFollower && len(evicted) > need.Partitions
		if tooLarge || old == nil || searchedEnough {
			if !memory.Fits(budget.New, bytes) {
				memory.Refuse(need.From)
			}
			for _, s := range evicted {
				c.put(s)
			}
			return nil, false
		}
		bytes -= old.Bytes()
		evicted = append(evicted, c.take(old))
	}
	return evicted, true
}

// Resize notes a session's partitions after a request, before which it had bytesBefore. It returns false
// if the session has grown beyond a limit. The caller must then remove it.
func (c *Cache[S]) Resize(s S, partitions int, bytesBefore int64) (fits bool) {
	e := s.entry()
	if e.Bytes() > bytesBefore && !c.limits.Memory.Fits(budget.New, 0) {
		return false
	}
	growth := partitions - int(e.partitions.Load())
	if growth == 0 {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached, exists := c.sessions[e.id]; !exists || cached.entry() != e {
		return true // the session has been evicted, and is about to be closed
	}
	c.rankings.remove(e)
	e.partitions.Store(int32(partitions))
	c.rankings.add(e)
	c.partitions += growth
	return growth < 0 || c.partitions <= c.maxPartitions()
}
