package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The special fetch session epochs (KIP-227).
const (
	InitialSessionEpoch int32 = 0  // opens a session
	finalSessionEpoch   int32 = -1 // uses no session, and closes the one that the request names
)

// Sessions remembers each fetcher's partitions and last results, so that requests and responses
// carry only what changed (KIP-227; Kafka's FetchSessionCache). The cache is bounded. A session may
// be evicted at any time, and its fetcher then sends a full request again.
type Sessions struct {
	env           env.Env
	slots         int
	maxPartitions int // of all sessions together
	eviction      time.Duration
	budget        *budget.Budget // may be nil

	mu              sync.Mutex
	sessions        map[int32]*session
	expiryScheduled bool
}

// session is the state of one fetcher (Kafka's FetchSession).
type session struct {
	id         int32
	follower   bool // a follower's session may evict a consumer's
	usesIDs    bool // keyed by topic id; fixed when it is opened
	created    time.Duration
	lastUsed   atomic.Int64 // monotonic nanoseconds
	partitions atomic.Int32 // len(byKey), readable without mu for eviction
	bytes      atomic.Int64 // charged to budget
	budget     *budget.Budget

	mu    sync.Mutex
	epoch int32 // the epoch that the next request must carry
	byKey map[sessionKey]*sessionPartition

	// The ready set; see session_ready.go.
	m        *Manager
	reader   readerKind
	ready    []*sessionPartition
	turns    uint64
	parked   *Fetch              // the fetch that waits for more bytes, or nil
	readable int                 // the bytes that the parked fetch could return
	fetches  purgatory.WatchList // watched by the parked fetch
	closed   bool
}

// readerKind holds the fields of a request that change what a read of any partition returns.
type readerKind struct {
	replicaID     int32
	replicaEpoch  int64
	readCommitted bool
	rack          string
	acls          *image.ACLs
}

// sessionKey identifies a partition by topic id or by name, never both.
type sessionKey struct {
	id    uuid.UUID
	name  string
	index int32
}

// sessionPartition is a partition's entry in a session (Kafka's CachedPartition).
type sessionPartition struct {
	part          FetchPart // as last requested
	highWatermark int64     // as last sent; -1 after an error or a divergence, so that it is sent again
	logStart      int64     // as last sent
	session       *session
	subscription
}

// sessionUse is a fetch's relation to the session cache.
type sessionUse struct {
	kind    sessionKind
	session *session // set for an incremental fetch
	epoch   int32    // from the request
	usesIDs bool
	from    budget.Requester
}

type sessionKind int8

const (
	sessionless sessionKind = iota
	sessionFull
	sessionIncremental
	sessionError
)

// NewSessions returns a cache of up to slots sessions. A session that has been unused for eviction
// may be evicted by any other; see evictionCandidate for the remaining rules.
func NewSessions(e env.Env, slots int, eviction time.Duration) *Sessions {
	return &Sessions{
		env: e, slots: slots, maxPartitions: maxSessionPartitions, eviction: eviction, sessions: map[int32]*session{},
	}
}

// Len returns the number of sessions.
func (c *Sessions) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.sessions)
}

// ForgottenPart names a partition that leaves a session.
type ForgottenPart struct {
	Topic   string
	TopicID uuid.UUID
	Index   int32
}

// SessionRequest holds the session fields of a Fetch request.
type SessionRequest struct {
	ID, Epoch int32
	Forgotten []ForgottenPart
	UsesIDs   bool // version 13 and up
	Follower  bool
	From      budget.Requester
	// ACLs are those that Fetch.Check applies. When they change, idle partitions are checked again.
	ACLs *image.ACLs
	// TopicName resolves a topic id, and returns "" for an unknown one.
	TopicName func(uuid.UUID) string
}

// Begin looks up or closes the request's session. On entry f.Parts holds the request's partitions;
// for an incremental fetch, Begin replaces them with the session's ready partitions.
//
// Errors: FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH, FETCH_SESSION_TOPIC_ID_ERROR.
func (c *Sessions) Begin(f *Fetch, r SessionRequest) error {
	f.use = sessionUse{kind: sessionless, epoch: r.Epoch, usesIDs: r.UsesIDs, from: r.From}
	if r.Epoch == InitialSessionEpoch || r.Epoch == finalSessionEpoch {
		if r.ID != 0 {
			c.remove(r.ID)
		}
		if r.Epoch == InitialSessionEpoch {
			f.use.kind = sessionFull
		}
		return nil
	}
	f.use.kind = sessionError
	c.mu.Lock()
	s := c.sessions[r.ID]
	c.mu.Unlock()
	if s == nil {
		return kerr.FetchSessionIdNotFound
	}
	ended, err := c.update(s, f, r)
	if ended {
		c.remove(s.id)
	}
	s.wakeFetch() // completes an earlier fetch that this request supersedes
	return err
}

// update applies an incremental request to its session, and reports whether that ends the session.
func (c *Sessions) update(s *session, f *Fetch, r SessionRequest) (ended bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return false, kerr.FetchSessionIdNotFound
	case s.epoch != r.Epoch:
		return false, kerr.InvalidFetchSessionEpoch
	case s.usesIDs != r.UsesIDs:
		return false, kerr.FetchSessionTopicIdError
	}
	before := s.bytes.Load()
	for i := range f.Parts {
		s.put(&f.Parts[i])
	}
	for _, p := range r.Forgotten {
		s.forget(s.key(p.Topic, p.TopicID, p.Index))
	}
	s.charge(len(f.Rack) - len(s.reader.rack))
	count := int32(len(s.byKey))
	grew := count > s.partitions.Swap(count)
	if grew && c.overLimit() || s.bytes.Load() > before && !c.budget.Fits(budget.New, 0) {
		return true, kerr.FetchSessionIdNotFound
	}
	if len(s.byKey) == 0 {
		f.use.kind = sessionless
		return true, nil
	}
	if reader := (readerKind{f.ReplicaID, f.ReplicaEpoch, f.ReadCommitted, f.Rack, r.ACLs}); reader != s.reader {
		s.reader = reader
		for _, p := range s.byKey {
			s.markReady(p)
		}
	}
	s.lastUsed.Store(int64(c.env.Monotonic()))
	s.epoch, s.parked = NextSessionEpoch(s.epoch), nil
	f.use.kind, f.use.session = sessionIncremental, s
	for _, p := range s.ready {
		if p.part.Topic == "" && r.TopicName != nil {
			p.part.Topic = r.TopicName(p.part.TopicID)
		}
	}
	s.collect(f)
	return false, nil
}

// remove closes a session, if it exists.
func (c *Sessions) remove(id int32) {
	c.mu.Lock()
	s := c.sessions[id]
	delete(c.sessions, id)
	c.mu.Unlock()
	if s != nil {
		s.close()
	}
}

// Finish records f.Results in the session and sets Omit on those that are unchanged. For a full
// fetch it opens a session, if there is space. It returns the session id for the response, and
// fails with INVALID_FETCH_SESSION_EPOCH if the fetcher has sent another request meanwhile.
func (c *Sessions) Finish(f *Fetch) (id int32, err error) {
	switch f.use.kind {
	case sessionFull:
		return c.open(f), nil
	case sessionIncremental:
	default:
		return 0, nil
	}
	s := f.use.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != NextSessionEpoch(f.use.epoch) {
		return s.id, kerr.InvalidFetchSessionEpoch
	}
	for i := range f.Results {
		r := &f.Results[i]
		r.Omit = !f.Parts[i].entry.recordResult(r)
	}
	s.settle(f)
	return s.id, nil
}

// recordResult remembers a result, and reports whether the response must include it.
func (p *sessionPartition) recordResult(r *FetchResult) bool {
	changed := r.Records.Len > 0 || r.PreferredReplica >= 0 || r.DivergingEpoch >= 0
	if p.highWatermark != r.HighWatermark {
		p.highWatermark, changed = r.HighWatermark, true
	}
	if p.logStart != r.LogStartOffset {
		p.logStart, changed = r.LogStartOffset, true
	}
	if r.Err != 0 || r.DivergingEpoch >= 0 {
		p.highWatermark, changed = -1, true // a follower that must truncate ignores the high watermark
	}
	return changed
}

// NextSessionEpoch returns the epoch that follows epoch. It wraps around to 1.
func NextSessionEpoch(epoch int32) int32 {
	switch {
	case epoch < 0:
		return finalSessionEpoch
	case epoch == 1<<31-1:
		return 1
	}
	return epoch + 1
}

// open creates a session from a full fetch and returns its id, or 0 if there is no space.
func (c *Sessions) open(f *Fetch) int32 {
	follower := f.ReplicaID >= 0
	now := c.env.Monotonic()
	s := &session{
		budget: c.budget, m: f.m, follower: follower, usesIDs: f.use.usesIDs, created: now, epoch: InitialSessionEpoch + 1,
		byKey: make(map[sessionKey]*sessionPartition, len(f.Parts)),
	}
	s.lastUsed.Store(int64(now))
	var evicted []*session
	defer func() { // after the cache is unlocked
		for _, old := range evicted {
			old.close()
		}
	}()

	c.mu.Lock()
	defer c.mu.Unlock()
	var size, freed int64
	for i := range f.Parts {
		size += int64(sessionPartitionBytes + len(s.key(f.Parts[i].Topic, uuid.Zero, 0).name))
	}
	tooLarge := len(f.Parts) > c.maxPartitions || c.budget != nil && size > c.budget.Limit
	for len(c.sessions) >= c.slots || c.partitionCount()+len(f.Parts) > c.maxPartitions || !c.budget.Fits(budget.New, size-freed) {
		old := c.evictionCandidate(follower, int32(len(f.Parts)), now)
		if tooLarge || old == nil {
			if !c.budget.Fits(budget.New, size-freed) {
				c.budget.Refuse(f.use.from)
			}
			return 0
		}
		delete(c.sessions, old.id)
		freed += old.bytes.Load()
		evicted = append(evicted, old)
	}
	for i := range f.Parts {
		p := s.put(&f.Parts[i])
		p.recordResult(&f.Results[i])
	}
	s.partitions.Store(int32(len(s.byKey)))
	for s.id == 0 || c.sessions[s.id] != nil {
		s.id = int32(c.env.Rand().IntN(1<<31 - 1))
	}
	c.sessions[s.id] = s
	c.scheduleExpiry()
	return s.id
}

// maxSessionPartitions bounds the memory of the cache: clients may name partitions that do not exist.
const maxSessionPartitions = 250_000

// sessionPartitionBytes is the memory of one sessionPartition, not counting its topic name.
const sessionPartitionBytes = 320

// charge changes the session's size in the budget. The caller holds mu, unless the session is new.
func (s *session) charge(bytes int) {
	if bytes != 0 {
		s.bytes.Add(int64(bytes))
		s.budget.Add(int64(bytes))
	}
}

// partitionCount counts the partitions of all sessions. The caller holds mu.
func (c *Sessions) partitionCount() (n int) {
	for _, s := range c.sessions {
		n += int(s.partitions.Load())
	}
	return n
}

func (c *Sessions) overLimit() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.partitionCount() > c.maxPartitions
}

// evictionCandidate returns the session that a new one of n partitions may evict, or nil. The least
// recently used session goes first, if it has been unused for the eviction time. Otherwise the
// cheapest evictable session goes, unless it is worth more than the new one.
//
// A session is evictable once it is older than the eviction time; a follower may also evict any
// consumer's session.
func (c *Sessions) evictionCandidate(follower bool, n int32, now time.Duration) *session {
	var oldest, cheapest *session
	for _, s := range c.sessions { // ties are broken by id, so map order does not matter
		if oldest == nil || s.lastUsed.Load() < oldest.lastUsed.Load() ||
			s.lastUsed.Load() == oldest.lastUsed.Load() && s.id < oldest.id {
			oldest = s
		}
		if now-s.created > c.eviction || follower && !s.follower {
			if cheapest == nil ||
				worthLess(s.follower, s.partitions.Load(), s.id, cheapest.follower, cheapest.partitions.Load(), cheapest.id) {
				cheapest = s
			}
		}
	}
	switch {
	case oldest == nil:
		return nil
	case now-time.Duration(oldest.lastUsed.Load()) > c.eviction:
		return oldest
	case cheapest == nil || worthLess(follower, n, 0, cheapest.follower, cheapest.partitions.Load(), cheapest.id):
		return nil
	}
	return cheapest
}

// worthLess compares two sessions. A follower's is worth more than a consumer's, and then a larger
// one more than a smaller one.
func worthLess(follower bool, n, id int32, otherFollower bool, otherN, otherID int32) bool {
	if follower != otherFollower {
		return otherFollower
	}
	if n != otherN {
		return n < otherN
	}
	return id < otherID
}

func (s *session) key(topic string, id uuid.UUID, index int32) sessionKey {
	if s.usesIDs {
		return sessionKey{id: id, index: index}
	}
	return sessionKey{name: topic, index: index}
}

// put adds a partition to the end of the session, or updates its request fields.
func (s *session) put(f *FetchPart) *sessionPartition {
	k := s.key(f.Topic, f.TopicID, f.Index)
	p := s.byKey[k]
	if p == nil {
		p = &sessionPartition{session: s, part: *f, highWatermark: -1, logStart: -1}
		p.part.partition, p.part.Err, p.part.entry = nil, 0, p
		s.byKey[k], s.ready = p, append(s.ready, p)
		s.nextTurn(p)
		s.charge(sessionPartitionBytes + len(k.name))
		return p
	}
	topic := p.part.Topic
	p.part = *f
	p.part.partition, p.part.Err, p.part.entry = nil, 0, p
	s.markReady(p)
	if topic != "" {
		// Keep the resolved name, so that a recreated topic yields INCONSISTENT_TOPIC_ID instead of
		// UNKNOWN_TOPIC_ID.
		p.part.Topic = topic
	}
	return p
}

func (s *session) forget(k sessionKey) {
	if p := s.byKey[k]; p != nil {
		delete(s.byKey, k)
		s.charge(-sessionPartitionBytes - len(k.name))
		s.drop(p)
	}
}
