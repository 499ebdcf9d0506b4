package replica

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/replica/isr"
)

// A fetch session subscribes to changes of its partitions, and keeps a "ready set" of the
// partitions that may have something to report. An incremental fetch reads only the ready set, so
// its cost depends on how many partitions have changed and not on how many the session has. A
// partition outside the ready set is called idle. A fetch that waits for more bytes is called
// parked.
//
// Invariant: an idle partition is subscribed, and reading it would report nothing. Three steps keep
// this true when a change races with a read:
//  1. Before the read, collect subscribes to the partition and clears its changed flag.
//  2. After any change, Partition.wake sets the flag.
//  3. After the read, settle makes the partition idle only if the flag is still clear.
//
// Lock order: the purgatory's Waiter, session.mu, then the session cache, subscribers.mu or Partition.mu.

// subscription is the state of one session partition with regard to the ready set. session.mu
// guards the fields that are not atomic, except slot.
type subscription struct {
	source        *Partition // the subscribed partition, or nil
	slot          int        // the index in source.subscribers.list; guarded by source.subscribers.mu
	turn          uint64     // ready partitions are read in this order
	changed       bool       // the partition has changed since collect last took it for a read
	rejected      bool       // Fetch.Check has rejected the partition, so its records must not end a wait
	dropped       bool       // the partition has left the session
	readableBytes int        // this partition's share of session.readableBytes

	idle      atomic.Bool  // the partition is outside the ready set
	idleUntil atomic.Int64 // the value of session.LastUsed when the partition last stopped being idle
}

// subscribers are the session partitions that one Partition notifies.
type subscribers struct {
	n    atomic.Int32 // len(list), readable without mu
	mu   sync.Mutex
	list []*sessionPartition
}

// notify marks the partition as ready in each subscribed session. If that ends the wait of a
// session's parked fetch, notify appends the session to unparked. It returns the extended slice.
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

// subscribe moves the subscription to source, or ends it if source is nil. The caller holds
// session.mu.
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

// LastIdleFetch returns the time of the last fetch that skipped this partition because it
// was idle, or 0. A follower's partition is idle only if the follower has all of its
// records. The leader therefore counts the follower as caught up at that time, although it did not
// read the partition.
func (p *sessionPartition) LastIdleFetch() time.Duration {
	if lastUsed := p.session.LastUsed(); p.idle.Load() {
		return lastUsed
	}
	return time.Duration(p.idleUntil.Load())
}

// markReady puts a partition into the ready set. The caller holds mu.
func (s *session) markReady(p *sessionPartition) {
	if p.idle.Load() {
		p.idleUntil.Store(int64(s.LastUsed()))
		p.idle.Store(false)
		s.ready = append(s.ready, p)
	} else if p.unready && !p.inBacklog {
		p.unready, s.ready = false, append(s.ready, p)
	}
}

// onChange runs after a subscribed partition has changed, and reports whether the change ends the
// wait of the parked fetch.
func (s *session) onChange(p *sessionPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markReady(p)
	if s.stream != nil {
		p.changed = true
		return s.stream.onChange(p)
	}
	if p.changed && s.parked == nil {
		// This is the second change since the last fetch, and no fetch is waiting. Unsubscribe
		// until the next fetch, so that an abandoned session does not slow down appends.
		p.subscribe(nil)
	}
	p.changed = true
	return s.parked != nil && s.unparkIfSatisfied(p)
}

// wakeFetch lets the session's parked fetch respond, or its stream push. The caller holds no lock.
func (s *session) wakeFetch() {
	s.mu.Lock()
	st := s.stream
	s.mu.Unlock()
	if st != nil {
		st.push()
	} else {
		s.m.purgatory.Notify(&s.fetches)
	}
}

// sortReady orders the ready partitions by turn. The caller holds mu.
func (s *session) sortReady() {
	s.ready = slices.DeleteFunc(s.ready, func(p *sessionPartition) bool { return p.dropped })
	slices.SortFunc(s.ready, func(a, b *sessionPartition) int { return cmp.Compare(a.turn, b.turn) })
}

// collect sets f.Parts to the ready partitions, ordered by turn. The caller holds mu.
func (s *session) collect(f *Fetch) {
	s.sortReady()
	f.Parts, f.idleParts = f.Parts[:0], len(s.byKey)-len(s.ready)
	for _, p := range s.ready {
		// A lookup error is ignored here, because the read looks the partition up again and reports
		// it.
		source, _ := s.m.Partition(TopicPartition{Topic: p.part.Topic, Partition: p.part.Index})
		p.subscribe(source)
		p.changed = false
		f.Parts = append(f.Parts, p.part)
	}
}

// isLatest reports whether f is the session's latest fetch. The caller holds mu.
func (s *session) isLatest(f *Fetch) bool {
	return !s.closed && s.epoch == NextSessionEpoch(f.sessionUse.epoch)
}

// park makes f the session's parked fetch. It leaves f unparked, so that f responds at once, if a
// newer fetch has arrived or if enough bytes have arrived since f's first read.
func (s *session) park(f *Fetch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isLatest(f) {
		return
	}
	for i := range f.Parts {
		part := &f.Parts[i]
		part.entry.rejected = part.Err != 0
	}
	s.parked, s.readableBytes = f, 0
	for _, p := range s.ready {
		if p.source == nil { // onChange has ended the subscription
			source, _ := s.m.Partition(TopicPartition{Topic: p.part.Topic, Partition: p.part.Index})
			p.subscribe(source)
		}
		p.readableBytes = 0
		if s.unparkIfSatisfied(p) {
			return
		}
	}
}

// unparkIfSatisfied updates the number of bytes that the parked fetch could read from p. It unparks
// the fetch, and returns true, if the fetch now has MinBytes, an error or a newer high watermark to
// report. The caller holds mu.
func (s *session) unparkIfSatisfied(p *sessionPartition) bool {
	if p.rejected || p.dropped {
		return false
	}
	if f := s.parked; p.source != nil {
		n, err := p.source.availableBytes(f, &p.part)
		s.readableBytes += n - p.readableBytes
		p.readableBytes = n
		if err == nil && s.readableBytes < f.MinBytes &&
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

// settle updates the ready set after the fetch f. A partition that returned records moves to the
// end of the read order. A partition that has nothing more to report, and has not changed since the
// read, becomes idle. The caller holds mu.
func (s *session) settle(f *Fetch) {
	for i := range f.Results {
		p, r := f.Parts[i].entry, &f.Results[i]
		if r.Records.Len > 0 {
			s.nextTurn(p)
		}
		if r.settled && !p.changed && p.source == f.Parts[i].partition {
			p.rejected, p.readableBytes = false, 0
			p.idle.Store(true)
		}
	}
	s.ready = slices.DeleteFunc(s.ready, func(p *sessionPartition) bool { return p.idle.Load() })
}

// nextTurn moves a partition to the end of the read order. The partitions thus take turns at being
// read first, and none starves when max_bytes is too small for all of them.
func (s *session) nextTurn(p *sessionPartition) {
	s.turns++
	p.turn = s.turns
}

// drop ends the subscription of a partition that leaves the session. The caller holds mu.
func (s *session) drop(p *sessionPartition) {
	s.markReady(p) // freezes LastIdleFetch; collect removes p from the ready set
	p.subscribe(nil)
	p.dropped = true
}

// Close releases a session that has left the cache, and ends the wait of its fetch.
func (s *session) Close() {
	s.mu.Lock()
	for _, p := range s.byKey {
		s.drop(p)
	}
	s.Charge(-int(s.Bytes()))
	if s.stream != nil && !s.closed {
		s.stream.window.Close()
	}
	s.closed, s.parked, s.byKey, s.ready = true, nil, nil, nil
	s.mu.Unlock()
	s.wakeFetch()
}

// isSettled reports whether a part may become idle: until the partition changes, reading it again
// would return nothing and have no side effect. The caller holds mu for reading.
//
// Three kinds of read are never settled, because they must be repeated on every fetch:
//   - a read by a consumer with a rack, which the leader may redirect to a follower;
//   - a read served by a follower, which notes the time of its last consumer read;
//   - a read by a follower outside the ISR, which may expand the ISR.
func (p *Partition) isSettled(f *Fetch, part *FetchPart, r *FetchResult) bool {
	if f.kind == confirmOnly || part.WantsToStartOver {
		return false
	}
	if part.entry == nil || !p.isLeader() || r.DivergingEpoch >= 0 || part.Offset < f.readLimit(p.log.current) {
		return false
	}
	if !f.isFollower() {
		return !p.m.cfg.RackAware || f.Rack == ""
	}
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	follower := p.leader.Follower(f.ReplicaID)
	return !f.needsHighWatermark(part, r.HighWatermark) &&
		follower.Session == isr.Session(part.entry) && follower.LogEnd == part.Offset && p.leader.InISR(follower.ID)
}
