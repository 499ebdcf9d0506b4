package replica

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A session subscribes to its partitions, and keeps a ready set of those that may have something to
// report. An incremental fetch reads only that set, so a round costs what has changed.
//
// Invariant: a partition outside the ready set is subscribed, and reading it would report nothing.
// collect subscribes and clears the changed flag before the read; Partition.wake sets the flag
// after a change; and settle takes a partition out only if the flag is still clear.
//
// Lock order: the purgatory's Waiter, session.mu, then Sessions.mu, subscribers.mu or Partition.mu.

// subscription is a session partition's place in the ready set. session.mu guards the plain fields.
type subscription struct {
	source   *Partition // the subscribed partition, or nil
	slot     int        // in source.subscribers, whose lock guards it
	turn     uint64     // ready partitions are read in this order
	changed  bool       // since it was last collected
	blocked  bool       // Fetch.Check has rejected it, so it must not end a wait
	dropped  bool       // it has left the session
	readable int        // its share of session.readable

	idle      atomic.Bool  // outside the ready set
	idleUntil atomic.Int64 // session.lastUsed when it was last idle
}

// subscribers are the session partitions that one Partition notifies.
type subscribers struct {
	n    atomic.Int32
	mu   sync.Mutex
	list []*sessionPartition
}

// notify marks the partition ready in each session, and appends the sessions whose wait is over.
func (l *subscribers) notify(unparked []*session) []*session {
	if l.n.Load() == 0 {
		return unparked
	}
	var buffer [16]*sessionPartition
	l.mu.Lock()
	list := append(buffer[:0], l.list...)
	l.mu.Unlock()
	for _, p := range list {
		if p.session.onChange(p) {
			unparked = append(unparked, p.session)
		}
	}
	return unparked
}

// subscribe moves the subscription to source; nil ends it. session.mu is held.
func (p *sessionPartition) subscribe(source *Partition) {
	if source == p.source {
		return
	}
	if p.source != nil {
		l := &p.source.subscribers
		l.mu.Lock()
		last := len(l.list) - 1
		l.list[last].slot = p.slot
		l.list[p.slot] = l.list[last]
		l.list = slices.Delete(l.list, last, last+1)
		l.n.Add(-1)
		l.mu.Unlock()
	}
	p.source = source
	if source != nil {
		l := &source.subscribers
		l.mu.Lock()
		p.slot, l.list = len(l.list), append(l.list, p)
		l.n.Add(1)
		l.mu.Unlock()
	}
}

// lastIdle returns the last time that a fetch skipped the partition because the follower had all of
// it. This stands in for the reads that would have marked the follower as caught up.
func (p *sessionPartition) lastIdle() time.Duration {
	if p == nil {
		return 0
	}
	if lastUsed := p.session.lastUsed.Load(); p.idle.Load() {
		return time.Duration(lastUsed)
	}
	return time.Duration(p.idleUntil.Load())
}

// markReady puts a partition into the ready set. mu is held.
func (s *session) markReady(p *sessionPartition) {
	if p.idle.Load() {
		p.idleUntil.Store(s.lastUsed.Load())
		p.idle.Store(false)
		s.ready = append(s.ready, p)
	}
}

// onChange runs after a subscribed partition has changed, and reports whether that ends a wait.
func (s *session) onChange(p *sessionPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markReady(p)
	if p.changed && s.parked == nil {
		p.subscribe(nil) // until the next fetch: an abandoned session must not slow down appends
	}
	p.changed = true
	return s.parked != nil && s.endsWait(p)
}

func (s *session) wakeFetch() { s.m.purgatory.Notify(&s.fetches) }

// collect sets f.Parts to the ready partitions, ordered by turn. The caller holds mu.
func (s *session) collect(f *Fetch) {
	s.ready = slices.DeleteFunc(s.ready, func(p *sessionPartition) bool { return p.dropped })
	slices.SortFunc(s.ready, func(a, b *sessionPartition) int { return cmp.Compare(a.turn, b.turn) })
	f.Parts, f.idle = f.Parts[:0], len(s.byKey)-len(s.ready)
	for _, p := range s.ready {
		// The read will report a lookup error.
		source, _ := s.m.Partition(TopicPartition{Topic: p.part.Topic, Partition: p.part.Index})
		p.subscribe(source)
		p.changed = false
		f.Parts = append(f.Parts, p.part)
	}
}

// isLatest reports whether f is the session's latest fetch. mu is held.
func (s *session) isLatest(f *Fetch) bool {
	return !s.closed && s.epoch == NextSessionEpoch(f.use.epoch)
}

// park lets f wait, unless enough has changed since its read.
func (s *session) park(f *Fetch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isLatest(f) {
		return
	}
	for i := range f.Parts {
		part := &f.Parts[i]
		part.entry.blocked = part.Err != 0
	}
	s.parked, s.readable = f, 0
	for _, p := range s.ready {
		if p.source == nil { // onChange has ended the subscription
			source, _ := s.m.Partition(TopicPartition{Topic: p.part.Topic, Partition: p.part.Index})
			p.subscribe(source)
		}
		p.readable = 0
		if s.endsWait(p) {
			return
		}
	}
}

// endsWait counts the bytes that the parked fetch could read from p, and unparks it if there are
// enough. The caller holds mu.
func (s *session) endsWait(p *sessionPartition) bool {
	if p.blocked || p.dropped {
		return false
	}
	if f := s.parked; p.source != nil {
		n, err := p.source.availableBytes(f, &p.part)
		s.readable += n - p.readable
		p.readable = n
		if err == nil && s.readable < f.MinBytes &&
			!(f.isFollower() && f.needsHighWatermark(&p.part, p.source.HighWatermark())) {
			return false
		}
	}
	s.parked = nil
	return true
}

func (s *session) isParked(f *Fetch) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parked == f
}

// unpark ends f's wait, and gives it the partitions that are ready now.
func (s *session) unpark(f *Fetch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isLatest(f) {
		s.parked = nil
		s.collect(f)
	}
}

// settle takes the partitions that f has read to their end out of the ready set. mu is held.
func (s *session) settle(f *Fetch) {
	for i := range f.Results {
		p, r := f.Parts[i].entry, &f.Results[i]
		if r.Records.Len > 0 {
			s.nextTurn(p)
		}
		if r.settled && !p.changed && p.source == f.Parts[i].partition {
			p.blocked, p.readable = false, 0
			p.idle.Store(true)
		}
	}
	s.ready = slices.DeleteFunc(s.ready, func(p *sessionPartition) bool { return p.idle.Load() })
}

// nextTurn moves a partition to the end of the order, so that none starves under max_bytes.
func (s *session) nextTurn(p *sessionPartition) {
	s.turns++
	p.turn = s.turns
}

// drop ends a partition's subscription for good. mu is held.
func (s *session) drop(p *sessionPartition) {
	s.markReady(p)
	p.subscribe(nil)
	p.dropped = true
}

// close releases a session that has left the cache, and ends the wait of its fetch.
func (s *session) close() {
	s.mu.Lock()
	for _, p := range s.byKey {
		s.drop(p)
	}
	s.charge(-int(s.bytes.Load()))
	s.closed, s.parked, s.byKey, s.ready = true, nil, nil, nil
	s.mu.Unlock()
	s.wakeFetch()
}

// isSettled reports whether reading a part again would have no result and no side effect until the
// partition changes. Three kinds of read never settle: those that may redirect a consumer by rack,
// those on a follower, which record that it has consumers, and those that may expand the ISR. The
// caller holds mu shared.
func (p *Partition) isSettled(f *Fetch, part *FetchPart, r *FetchResult) bool {
	if part.entry == nil || !p.isLeader || r.DivergingEpoch >= 0 || part.Offset < f.readLimit(p.log) {
		return false
	}
	if !f.isFollower() {
		return !p.m.cfg.RackAware || f.Rack == ""
	}
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	return !f.needsHighWatermark(part, r.HighWatermark) && slices.ContainsFunc(p.followers, func(x follower) bool {
		return x.entry == part.entry && x.inISR && x.logEnd == part.Offset
	})
}
