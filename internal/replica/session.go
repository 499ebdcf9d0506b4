package replica

import (
	"math"
	"sync"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
	"github.com/ottla-io/ottla/internal/replica/sessioncache"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The special fetch session epochs (KIP-227).
const (
	InitialSessionEpoch int32 = 0  // opens a session
	finalSessionEpoch   int32 = -1 // uses no session, and closes the one that the request names
)

// Sessions remembers each fetcher's partitions and last results, so that requests and responses
// carry only what changed (KIP-227). A session may be evicted at any time, and its fetcher then
// sends a full request again.
type Sessions struct {
	cache *sessioncache.Cache[*session]
}

// Len returns the number of sessions.
func (ss *Sessions) Len() int { return ss.cache.Len() }

// session is the state of one fetcher (Kafka's FetchSession).
type session struct {
	sessioncache.Entry
	usesIDs bool // partitions are keyed by topic id instead of name; fixed when the session is opened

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
			ss.cache.Remove(r.ID)
		}
		if r.Epoch == InitialSessionEpoch {
			f.sessionUse.kind = sessionFull
		}
		return nil
	}
	f.sessionUse.kind = sessionError
	s := ss.cache.Get(r.ID)
	if s == nil {
		return kerr.FetchSessionIdNotFound
	}
	ended, err := ss.update(s, f, r)
	if ended {
		ss.cache.Remove(s.ID())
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
	bytesBefore := s.Bytes()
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
	s.Charge(len(f.Rack) - len(s.reader.rack)) // the session stores the rack string
	if !ss.cache.Resize(s, len(s.byKey), bytesBefore) {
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
	s.Use(s.m.env.Monotonic())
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
		return s.ID(), kerr.InvalidFetchSessionEpoch
	}
	for i := range f.Results {
		r := &f.Results[i]
		r.Omit = !f.Parts[i].entry.recordResult(r)
	}
	s.settle(f)
	return s.ID(), nil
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
	s := &session{m: f.m, usesIDs: f.sessionUse.usesIDs, epoch: InitialSessionEpoch + 1}
	need := sessioncache.Need{IsFollower: f.isFollower(), Partitions: len(f.Parts), From: f.sessionUse.from}
	for i := range f.Parts {
		need.Bytes += int64(sessionPartitionBytes + len(s.key(f.Parts[i].Topic, uuid.Zero, 0).name))
	}
	return ss.cache.Add(s, need, func() int {
		s.byKey = make(map[sessionKey]*sessionPartition, len(f.Parts))
		for i := range f.Parts {
			s.put(&f.Parts[i]).recordResult(&f.Results[i])
		}
		return len(s.byKey)
	})
}

// sessionPartitionBytes is the memory of one sessionPartition, not counting its topic name.
const sessionPartitionBytes = 400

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
		s.Charge(sessionPartitionBytes + len(k.name))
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
		s.Charge(-sessionPartitionBytes - len(k.name))
		s.drop(p)
	}
}
