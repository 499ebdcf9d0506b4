package replica

import (
	"math"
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
	slots         int            // the maximum number of sessions
	maxPartitions int            // the maximum number of partitions in all sessions together
	evictionAge   time.Duration  // a session that is unused for this long may be evicted by any other
	budget        *budget.Budget // bounds the sessions' memory; may be nil

	mu              sync.Mutex
	sessions        map[int32]*session
	expiryScheduled bool
}

// session is the state of one fetcher (Kafka's FetchSession).
type session struct {
	id         int32
	follower   bool // the fetcher is a follower, whose session may evict a consumer's
	usesIDs    bool // partitions are keyed by topic id instead of name; fixed when the session is opened
	created    time.Duration
	lastUsed   atomic.Int64 // monotonic nanoseconds
	partitions atomic.Int32 // len(byKey), readable without mu for eviction
	bytes      atomic.Int64 // the session's memory, as charged to budget
	budget     *budget.Budget

	mu    sync.Mutex
	epoch int32 // the epoch that the next request must carry
	byKey map[sessionKey]*sessionPartition

	// The fields below track which partitions may have something new to report. session_ready.go
	// explains how.
	m             *Manager
	reader        readerKind          // of the latest request
	ready         []*sessionPartition // the partitions that the next fetch must read
	turns         uint64              // the last value given to a sessionPartition.turn
	parked        *Fetch              // the fetch that waits for more bytes, or nil
	readableBytes int                 // the bytes that the parked fetch could return
	fetches       purgatory.WatchList // the purgatory list on which the parked fetch waits
	closed        bool

	stream *stream // set once a follower has turned the session into a stream, and then never changed
}

// readerKind holds the fields of a request that affect the result of every partition. When one of
// them changes, the session reads all its partitions again.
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
	streamPosition
}

// sessionUse describes how one fetch uses the session cache.
type sessionUse struct {
	kind    sessionKind
	session *session // set for an incremental fetch
	epoch   int32    // from the request
	usesIDs bool
	from    budget.Requester // the client, for reporting that the memory budget refused it a session
}

type sessionKind int8

const (
	sessionless        sessionKind = iota // the fetch uses no session
	sessionFull                           // the fetch lists all its partitions, and asks for a new session
	sessionIncremental                    // the fetch lists only the changes to its session
	sessionError                          // the fetch names a session that it cannot use
)

// NewSessions returns a cache of up to slots sessions. A session that has been unused for
// evictionAge may be evicted by any new session; see evictionCandidate for the other rules.
func NewSessions(e env.Env, slots int, evictionAge time.Duration) *Sessions {
	return &Sessions{
		env: e, slots: slots, maxPartitions: maxSessionPartitions, evictionAge: evictionAge, sessions: map[int32]*session{},
	}
}

// Len returns the number of sessions.
func (ss *Sessions) Len() int {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return len(ss.sessions)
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
	// ACLs are the ACLs that Fetch.Check applies. When they change, every partition of the session
	// is checked again, including those that have nothing new.
	ACLs *image.ACLs
	// TopicName resolves a topic id, and returns "" for an unknown one.
	TopicName func(uuid.UUID) string
	// Stream is set for an update of a stream. Manager.Confirm then takes the place of Manager.Fetch.
	Stream *StreamRequest
}

// Begin looks up or closes the request's session. On entry, f.Parts holds the partitions that the
// request lists. For an incremental fetch, Begin adds them to the session, and replaces f.Parts
// with the session's partitions that may have something new to report.
//
// Errors: FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH, FETCH_SESSION_TOPIC_ID_ERROR.
func (ss *Sessions) Begin(f *Fetch, r SessionRequest) error {
	f.sessionUse = sessionUse{kind: sessionless, epoch: r.Epoch, usesIDs: r.UsesIDs, from: r.From}
	if r.Stream == nil && (r.Epoch == InitialSessionEpoch || r.Epoch == finalSessionEpoch) {
		if r.ID != 0 {
			ss.remove(r.ID)
		}
		if r.Epoch == InitialSessionEpoch {
			f.sessionUse.kind = sessionFull
		}
		return nil
	}
	f.sessionUse.kind = sessionError
	ss.mu.Lock()
	s := ss.sessions[r.ID]
	ss.mu.Unlock()
	if s == nil {
		return kerr.FetchSessionIdNotFound
	}
	ended, err := ss.update(s, f, r)
	if ended {
		ss.remove(s.id)
	}
	s.m.purgatory.Notify(&s.fetches) // if the session's previous fetch is still waiting, make it respond now
	return err
}

// update applies an incremental request to its session, and reports whether that ends the session.
func (ss *Sessions) update(s *session, f *Fetch, r SessionRequest) (ended bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return false, kerr.FetchSessionIdNotFound
	case s.epoch != r.Epoch:
		return false, kerr.InvalidFetchSessionEpoch
	case s.usesIDs != r.UsesIDs:
		return false, kerr.FetchSessionTopicIdError
	case !s.acceptStream(f, r.Stream):
		return false, kerr.FetchSessionIdNotFound
	}
	bytesBefore := s.bytes.Load()
	for i := range f.Parts {
		if part := &f.Parts[i]; s.stream != nil {
			part.entry = s.stream.put(part)
		} else {
			s.put(part)
		}
	}
	for _, p := range r.Forgotten {
		s.forget(s.key(p.Topic, p.TopicID, p.Index))
	}
	s.charge(len(f.Rack) - len(s.reader.rack)) // the session stores the rack string
	count := int32(len(s.byKey))
	grew := count > s.partitions.Swap(count)
	if grew && ss.overLimit() || s.bytes.Load() > bytesBefore && !ss.budget.Fits(budget.New, 0) {
		return true, kerr.FetchSessionIdNotFound
	}
	if len(s.byKey) == 0 && s.stream == nil {
		f.sessionUse.kind = sessionless
		return true, nil
	}
	reader := readerKind{f.ReplicaID, f.ReplicaEpoch, f.ReadCommitted, f.Rack, r.ACLs}
	readerChanged := reader != s.reader
	if readerChanged {
		s.reader = reader
		for _, p := range s.byKey {
			s.markReady(p)
		}
	}
	s.lastUsed.Store(int64(ss.env.Monotonic()))
	s.epoch, s.parked = NextSessionEpoch(s.epoch), nil
	if s.stream != nil {
		s.stream.beginUpdate(f, r.Stream, readerChanged)
		return false, nil
	}
	f.sessionUse.kind, f.sessionUse.session = sessionIncremental, s
	for _, p := range s.ready {
		if p.part.Topic == "" && r.TopicName != nil {
			p.part.Topic = r.TopicName(p.part.TopicID)
		}
	}
	s.collect(f)
	return false, nil
}

// remove closes a session, if it exists.
func (ss *Sessions) remove(id int32) {
	ss.mu.Lock()
	s := ss.sessions[id]
	delete(ss.sessions, id)
	ss.mu.Unlock()
	if s != nil {
		s.close()
	}
}

// Finish stores f.Results in the session as the last ones sent, and sets Omit on the results that
// are unchanged. For a full fetch it opens a session, if the cache has space. It returns the
// session id for the response. It fails with INVALID_FETCH_SESSION_EPOCH if the fetcher has sent
// another request since f.
func (ss *Sessions) Finish(f *Fetch) (id int32, err error) {
	switch f.sessionUse.kind {
	case sessionFull:
		return ss.open(f), nil
	case sessionIncremental: // handled below
	default:
		return 0, nil
	}
	s := f.sessionUse.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != NextSessionEpoch(f.sessionUse.epoch) {
		return s.id, kerr.InvalidFetchSessionEpoch
	}
	for i := range f.Results {
		r := &f.Results[i]
		r.Omit = !f.Parts[i].entry.recordResult(r)
	}
	s.settle(f)
	return s.id, nil
}

// recordResult remembers a result as the last one sent, and reports whether the response must
// include it.
func (p *sessionPartition) recordResult(r *FetchResult) (mustSend bool) {
	changed := r.Records.Len > 0 || r.PreferredReplica >= 0 || r.DivergingEpoch >= 0 || r.Compaction != nil
	if p.highWatermark != r.HighWatermark {
		p.highWatermark, changed = r.HighWatermark, true
	}
	if p.logStart != r.LogStartOffset {
		p.logStart, changed = r.LogStartOffset, true
	}
	if r.Err != 0 || r.DivergingEpoch >= 0 {
		// Forget the high watermark, so that the next response sends it again. The fetcher ignores
		// it in a response that has an error or makes it truncate.
		p.highWatermark, changed = -1, true
	}
	return changed
}

// NextSessionEpoch returns the epoch that follows epoch. It wraps around to 1.
func NextSessionEpoch(epoch int32) int32 {
	switch {
	case epoch < 0:
		return finalSessionEpoch
	case epoch == math.MaxInt32:
		return 1
	}
	return epoch + 1
}

// open creates a session from a full fetch and returns its id, or 0 if there is no space.
func (ss *Sessions) open(f *Fetch) int32 {
	follower := f.ReplicaID >= 0
	now := ss.env.Monotonic()
	s := &session{
		budget: ss.budget, m: f.m, follower: follower, usesIDs: f.sessionUse.usesIDs, created: now,
		epoch: InitialSessionEpoch + 1,
		byKey: make(map[sessionKey]*sessionPartition, len(f.Parts)),
	}
	s.lastUsed.Store(int64(now))
	var evicted []*session
	defer func() { // runs after ss.mu has been unlocked
		for _, old := range evicted {
			old.close()
		}
	}()

	ss.mu.Lock()
	defer ss.mu.Unlock()
	var neededBytes, freedBytes int64
	for i := range f.Parts {
		neededBytes += int64(sessionPartitionBytes + len(s.key(f.Parts[i].Topic, uuid.Zero, 0).name))
	}
	tooLarge := len(f.Parts) > ss.maxPartitions || ss.budget != nil && neededBytes > ss.budget.Limit
	for len(ss.sessions) >= ss.slots || ss.partitionCount()+len(f.Parts) > ss.maxPartitions ||
		!ss.budget.Fits(budget.New, neededBytes-freedBytes) {
		old := ss.evictionCandidate(follower, int32(len(f.Parts)), now)
		if tooLarge || old == nil {
			if !ss.budget.Fits(budget.New, neededBytes-freedBytes) {
				ss.budget.Refuse(f.sessionUse.from)
			}
			return 0
		}
		delete(ss.sessions, old.id)
		freedBytes += old.bytes.Load()
		evicted = append(evicted, old)
	}
	for i := range f.Parts {
		p := s.put(&f.Parts[i])
		p.recordResult(&f.Results[i])
	}
	s.partitions.Store(int32(len(s.byKey)))
	for s.id == 0 || ss.sessions[s.id] != nil {
		s.id = int32(ss.env.Rand().IntN(math.MaxInt32))
	}
	ss.sessions[s.id] = s
	ss.scheduleExpiry()
	return s.id
}

// maxSessionPartitions limits the partitions of all sessions together. The number of partitions in
// the cluster is no limit, because clients may name partitions that do not exist.
const maxSessionPartitions = 250_000

// sessionPartitionBytes is the memory of one sessionPartition, not counting its topic name.
const sessionPartitionBytes = 400

// charge adds bytes, which may be negative, to the session's size and to the memory budget. The
// caller holds mu, unless the session is not in the cache yet.
func (s *session) charge(bytes int) {
	if bytes != 0 {
		s.bytes.Add(int64(bytes))
		s.budget.Add(int64(bytes))
	}
}

// partitionCount counts the partitions of all sessions. The caller holds mu.
func (ss *Sessions) partitionCount() (n int) {
	for _, s := range ss.sessions {
		n += int(s.partitions.Load())
	}
	return n
}

// overLimit reports whether the sessions together hold more than maxPartitions.
func (ss *Sessions) overLimit() bool {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return ss.partitionCount() > ss.maxPartitions
}

// evictionCandidate returns the session that a new session of n partitions may evict, or nil. The
// first choice is the least recently used session, if it has been unused for evictionAge. The
// second choice is the least valuable of the evictable sessions (see sessionWorth), unless the new
// session is worth even less.
//
// A session is evictable once it was created more than evictionAge ago. If the new session is a
// follower's, every consumer's session is evictable too.
func (ss *Sessions) evictionCandidate(follower bool, n int32, now time.Duration) *session {
	var leastRecent, leastValuable *session
	for _, s := range ss.sessions { // ties are broken by id, so map order does not matter
		if leastRecent == nil || s.lastUsed.Load() < leastRecent.lastUsed.Load() ||
			s.lastUsed.Load() == leastRecent.lastUsed.Load() && s.id < leastRecent.id {
			leastRecent = s
		}
		if now-s.created > ss.evictionAge || follower && !s.follower {
			if leastValuable == nil || s.worth().less(leastValuable.worth()) {
				leastValuable = s
			}
		}
	}
	switch {
	case leastRecent == nil:
		return nil
	case now-time.Duration(leastRecent.lastUsed.Load()) > ss.evictionAge:
		return leastRecent
	case leastValuable == nil || sessionWorth{follower: follower, partitions: n}.less(leastValuable.worth()):
		return nil
	}
	return leastValuable
}

// sessionWorth ranks sessions for eviction. A follower's session is worth more than a consumer's.
// Between two of the same kind, the one with more partitions is worth more, and the session id
// breaks a tie.
type sessionWorth struct {
	follower       bool
	partitions, id int32
}

func (s *session) worth() sessionWorth { return sessionWorth{s.follower, s.partitions.Load(), s.id} }

func (w sessionWorth) less(other sessionWorth) bool {
	if w.follower != other.follower {
		return other.follower
	}
	if w.partitions != other.partitions {
		return w.partitions < other.partitions
	}
	return w.id < other.id
}

func (s *session) key(topic string, id uuid.UUID, index int32) sessionKey {
	if s.usesIDs {
		return sessionKey{id: id, index: index}
	}
	return sessionKey{name: topic, index: index}
}

// put adds a partition to the session, last in the read order. If the session already has the
// partition, put updates its request fields instead.
func (s *session) put(part *FetchPart) *sessionPartition {
	k := s.key(part.Topic, part.TopicID, part.Index)
	p := s.byKey[k]
	if p == nil {
		p = &sessionPartition{session: s, part: *part, highWatermark: -1, logStart: -1}
		p.part.partition, p.part.Err, p.part.entry = nil, 0, p
		s.byKey[k], s.ready = p, append(s.ready, p)
		s.nextTurn(p)
		s.charge(sessionPartitionBytes + len(k.name))
		return p
	}
	topic := p.part.Topic
	p.part = *part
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
