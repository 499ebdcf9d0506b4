package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Session epochs with a meaning of their own (KIP-227).
const (
	initialSessionEpoch int32 = 0  // open a session
	finalSessionEpoch   int32 = -1 // no session; close the one that is named
)

// Sessions remembers what fetchers asked for and were told, so that their requests and our answers
// need to name only what changed (KIP-227). It is bounded: a session is the fetcher's to lose at any
// time, it then sends everything again.
type Sessions struct {
	env           env.Env
	slots         int
	maxPartitions int // of all sessions together
	eviction      time.Duration
	budget        *budget.Budget // may be nil

	mu          sync.Mutex
	sessions    map[int32]*session
	expiryArmed bool
}

// session is one fetcher's.
type session struct {
	id         int32
	follower   bool // may take the place of a consumer's
	usesIDs    bool // keyed by topic id; fixed when it is opened
	created    time.Duration
	lastUsed   atomic.Int64 // monotonic nanoseconds
	partitions atomic.Int32 // = len(byKey), for the choice of whom to evict
	bytes      atomic.Int64 // charged to budget
	budget     *budget.Budget

	mu    sync.Mutex
	epoch int32 // that the next request has to state
	byKey map[sessionKey]*sessionPartition

	// The ready set; see session_ready.go.
	m        *Manager
	reader   readerKind
	ready    []*sessionPartition
	turns    uint64
	parked   *Fetch    // the fetch that waits for more bytes, or nil
	readable int       // bytes that it could return
	fetches  watchList // its place in the purgatory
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

type sessionKey struct {
	id    uuid.UUID // or
	name  string    // not both
	index int32
}

// sessionPartition is what a session knows of a partition.
type sessionPartition struct {
	part          FetchPart // as last asked for
	highWatermark int64     // as last told, -1 after an error or a divergence: it is told again when that is over
	logStart      int64     // as last told
	session       *session
	subscription
}

// sessionUse is how a fetch uses sessions.
type sessionUse struct {
	kind    sessionKind
	session *session // for incremental
	epoch   int32    // that the request stated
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

// NewSessions keeps up to slots sessions (max.incremental.fetch.session.cache.slots). One that was not used
// for eviction may be evicted by any other, KIP-227 has the other rules.
func NewSessions(e env.Env, slots int, eviction time.Duration) *Sessions {
	return &Sessions{env: e, slots: slots, maxPartitions: maxSessionPartitions, eviction: eviction, sessions: map[int32]*session{}}
}

// Len is the number of sessions.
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

// SessionRequest is what a fetch says about its session.
type SessionRequest struct {
	ID, Epoch int32
	Forgotten []ForgottenPart
	UsesIDs   bool // version 13 and up
	Follower  bool
	From      budget.Requester
	// ACLs are those that Fetch.Check applies. When they change, idle partitions are checked again.
	ACLs *image.ACLs
	// TopicName names a topic by its id, "" if there is none.
	TopicName func(uuid.UUID) string
}

// Begin finds or closes the session that the request names and makes f.Parts what is to be read: the parts
// of the request, which f.Parts holds before, or the ready ones of the session. The error is one of
// FetchSessionIDNotFound, InvalidFetchSessionEpoch, FetchSessionTopicIDError.
func (c *Sessions) Begin(f *Fetch, r SessionRequest) error {
	f.use = sessionUse{kind: sessionless, epoch: r.Epoch, usesIDs: r.UsesIDs, from: r.From}
	if r.Epoch == initialSessionEpoch || r.Epoch == finalSessionEpoch {
		if r.ID != 0 {
			c.remove(r.ID)
		}
		if r.Epoch == initialSessionEpoch {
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
	s.wakeFetch() // one that this request has overtaken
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
	if n := int32(len(s.byKey)); n > s.partitions.Swap(n) && c.overLimit() || s.bytes.Load() > before && !c.budget.Fits(budget.New, 0) {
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
	s.epoch, s.parked = nextSessionEpoch(s.epoch), nil
	f.use.kind, f.use.session = sessionIncremental, s
	for _, p := range s.ready {
		if p.part.Topic == "" && r.TopicName != nil {
			p.part.Topic = r.TopicName(p.part.TopicID)
		}
	}
	s.collect(f)
	return false, nil
}

// remove closes the session with an id, if there is one.
func (c *Sessions) remove(id int32) {
	c.mu.Lock()
	s := c.sessions[id]
	delete(c.sessions, id)
	c.mu.Unlock()
	if s != nil {
		s.close()
	}
}

// Finish decides what of f.Results is told: it sets Omit where nothing changed, opens the session that
// was asked for if there is room, and returns the session id for the answer. The error is
// InvalidFetchSessionEpoch, if the fetcher sent another request in the meantime.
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
	if s.epoch != nextSessionEpoch(f.use.epoch) {
		return s.id, kerr.InvalidFetchSessionEpoch
	}
	for i := range f.Results {
		r := &f.Results[i]
		r.Omit = !f.Parts[i].entry.tell(r)
	}
	s.settle(f)
	return s.id, nil
}

// tell notes what is told of a partition and reports whether there is anything to tell.
func (p *sessionPartition) tell(r *FetchResult) bool {
	news := r.Records.Len > 0 || r.PreferredReplica >= 0 || r.DivergingEpoch >= 0
	if p.highWatermark != r.HighWatermark {
		p.highWatermark, news = r.HighWatermark, true
	}
	if p.logStart != r.LogStartOffset {
		p.logStart, news = r.LogStartOffset, true
	}
	if r.Err != 0 || r.DivergingEpoch >= 0 {
		p.highWatermark, news = -1, true // who has to truncate first does not take the high watermark
	}
	return news
}

func nextSessionEpoch(epoch int32) int32 {
	switch {
	case epoch < 0:
		return finalSessionEpoch
	case epoch == 1<<31-1:
		return 1
	}
	return epoch + 1
}

// open makes a session of a full fetch; 0 if there is no room.
func (c *Sessions) open(f *Fetch) int32 {
	follower := f.ReplicaID >= 0
	now := c.env.Monotonic()
	s := &session{
		budget: c.budget, m: f.m, follower: follower, usesIDs: f.use.usesIDs, created: now, epoch: initialSessionEpoch + 1,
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
	for len(c.sessions) >= c.slots || c.cached()+len(f.Parts) > c.maxPartitions || !c.budget.Fits(budget.New, size-freed) {
		old := c.victim(follower, int32(len(f.Parts)), now)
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
		p.tell(&f.Results[i])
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

// sessionPartitionBytes is the memory of a partition in a session, without a name that the client gave.
const sessionPartitionBytes = 320

// charge changes the session's size. mu is held, or nobody else knows the session yet.
func (s *session) charge(bytes int) {
	if bytes != 0 {
		s.bytes.Add(int64(bytes))
		s.budget.Add(int64(bytes))
	}
}

// cached counts the partitions of all sessions. mu is held.
func (c *Sessions) cached() (n int) {
	for _, s := range c.sessions {
		n += int(s.partitions.Load())
	}
	return n
}

func (c *Sessions) overLimit() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cached() > c.maxPartitions
}

// victim is the session to evict for one of n partitions, if one may go: the longest unused if it was unused for
// the eviction time; else the least worth of those that may be evicted, if it is not worth more than the
// new one. A follower's session is worth more than a consumer's, then more partitions more than fewer.
// Consumers evict only what is older than the eviction time, followers also consumers' that are not.
func (c *Sessions) victim(follower bool, n int32, now time.Duration) *session {
	var oldest, least *session
	for _, s := range c.sessions { // the choice does not depend on the order
		if oldest == nil || s.lastUsed.Load() < oldest.lastUsed.Load() ||
			s.lastUsed.Load() == oldest.lastUsed.Load() && s.id < oldest.id {
			oldest = s
		}
		if now-s.created > c.eviction || follower && !s.follower {
			if least == nil || worthLess(s.follower, s.partitions.Load(), s.id, least.follower, least.partitions.Load(), least.id) {
				least = s
			}
		}
	}
	switch {
	case oldest == nil:
		return nil
	case now-time.Duration(oldest.lastUsed.Load()) > c.eviction:
		return oldest
	case least == nil || worthLess(follower, n, 0, least.follower, least.partitions.Load(), least.id):
		return nil
	}
	return least
}

func worthLess(follower bool, n, id int32, than bool, thanN, thanID int32) bool {
	if follower != than {
		return than
	}
	if n != thanN {
		return n < thanN
	}
	return id < thanID
}

func (s *session) key(topic string, id uuid.UUID, index int32) sessionKey {
	if s.usesIDs {
		return sessionKey{id: id, index: index}
	}
	return sessionKey{name: topic, index: index}
}

// put adds a partition at the end of the session, or notes what is asked for it now.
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
		// The name stays what it was: a topic that was created again shows as another id (error 103), not as
		// an unknown one.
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
