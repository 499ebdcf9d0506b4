package replica

import (
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/flow"
)

// A stream has one push at a time, from its read until the socket has taken it. The records that arrive
// meanwhile share the next push, and a follower that does not read holds only one push on its leader.

// backlogPerPush is how many partitions of the backlog one push considers.
const backlogPerPush = 64

// onChange runs after a partition of the stream has changed, and reports whether push should be called. A
// new high watermark or log start offset waits for the next push, as it would for the next response. The
// caller holds mu.
func (st *stream) onChange(p *sessionPartition) bool {
	if p.isDrained { // with its old turn, it would overtake those that wait
		p.isDrained = false
		st.session.nextTurn(p)
	}
	if s := p.source; s != nil && s.ext.pacing.appendedTo.Load() > p.part.Offset {
		st.window.OnAppend(s.ext.pacing.awaitedTo.Load() > p.part.Offset)
	}
	if !st.due && !p.paused && !p.inBacklog && !p.dropped {
		st.due = p.source == nil || p.source.hasNewsFor(st.request.replicaID, &p.part)
	}
	return st.mayPush()
}

// pacing lets the streams tell whether a leader's last append may wait for others.
type pacing struct {
	appendedTo atomic.Int64 // the log end offset after the last append
	awaitedTo  atomic.Int64 // the same for the last append whose writer waits for the followers
}

func (p *pacing) noteAppend(end int64, isAwaited bool) {
	p.appendedTo.Store(end)
	if isAwaited {
		p.awaitedTo.Store(end)
	}
}

// noteWait covers a write with acks=1 that a handover makes wait.
func (p *pacing) noteWait() { p.awaitedTo.Store(p.appendedTo.Load()) }

// BeginShutdown makes the streams stop collecting, because the next leader lacks what they have not sent.
func (m *Manager) BeginShutdown() { m.isLeaving.Store(true) }

// hasNewsFor reports whether a read for a follower would end the wait of a Fetch.
func (p *Partition) hasNewsFor(follower int32, part *FetchPart) bool {
	f := Fetch{ReplicaID: follower}
	n, err := p.availableBytes(&f, part)
	return n > 0 || err != nil || f.needsHighWatermark(part, p.HighWatermark())
}

// mayPush reports whether a push should start now. A follower that has fallen silent gets none, so that it
// notices a leader which has stopped reading its updates. The caller holds mu.
func (st *stream) mayPush() bool {
	if !st.due || st.pushing || st.session.closed {
		return false
	}
	now := st.session.m.env.Monotonic()
	if now >= st.silentAt || !st.window.IsOpen(now) {
		return false
	}
	pause := st.window.Pause(now)
	if pause > 0 && (st.timerAt == 0 || now+pause < st.timerAt) {
		st.timerAt = now + pause
		st.session.m.env.AfterFunc(pause, st.onPauseOver)
	}
	return pause <= 0
}

func (st *stream) onPauseOver() {
	st.session.mu.Lock()
	st.timerAt = 0
	st.session.mu.Unlock()
	st.push()
}

// push reads and sends the next push, if one is due. The caller holds no lock.
func (st *stream) push() {
	f := st.beginPush()
	if f == nil {
		return
	}
	f.read(false /* firstRead */)
	if st.finishPush(f) {
		f.m.throttles.leader.Record(f.throttledBytes)
		st.send(f)
	} else {
		f.Release()
	}
}

// beginPush returns a Fetch with the partitions to read, or nil.
func (st *stream) beginPush() *Fetch {
	s := st.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if !st.mayPush() {
		return nil
	}
	st.pushing, st.due = true, false
	f := s.m.NewFetch()
	f.kind, f.stream = pushOnly, st
	f.ReplicaID, f.ReplicaEpoch = st.request.replicaID, st.request.replicaEpoch
	f.Version, f.MaxBytes = st.request.version, st.request.maxBytes
	f.push = pushState{updates: st.updates, probed: st.probed, limits: st.window.Limits(), tag: f.push.tag}
	if f.push.isPing = st.window.NeedsPing(s.m.env.Monotonic()); f.push.isPing {
		return f
	}
	st.takeBacklog(f.push.limits)
	s.ready = slices.DeleteFunc(s.ready, func(p *sessionPartition) bool {
		p.unready = p.paused
		return p.paused
	})
	s.collect(f)
	for i := range f.Parts {
		part := &f.Parts[i]
		part.Err, part.class = part.entry.refusal, part.entry.class
		part.confirmedOffset, part.sentOffset = part.entry.confirmedOffset, part.Offset
	}
	return f
}

// takeBacklog makes the first partitions of the backlog ready that their limits allow to be read.
func (st *stream) takeBacklog(l flow.Limits) {
	if len(st.backlog) == 0 {
		return
	}
	taken, leaderMayCopy := 0, st.session.m.throttles.leader.Allowance() > 0
	st.backlog = slices.DeleteFunc(st.backlog, func(p *sessionPartition) bool {
		isLimited := taken == backlogPerPush || l.Allowance(p.class, flow.Load{}) == 0 ||
			!leaderMayCopy && p.class.IsCopy && p.source != nil && p.source.leaderThrottled.Load()
		if isLimited && !p.dropped && p.refusal == 0 {
			return false
		}
		taken, p.inBacklog = min(taken+1, backlogPerPush), false
		st.session.markReady(p)
		return true
	})
}

// pushState is the part of a Fetch that only a push has.
type pushState struct {
	updates uint64 // that the stream had applied when it took the partitions
	probed  bool   // the push responds to a probe
	isPing  bool   // the push reads no partition, and times the round trip
	limits  flow.Limits
	load    flow.Load
	tag     protocol.StreamPush
	// The parts from firstExtra to endOfExtras are read out of turn. Both are 0 until the push is full.
	firstExtra, endOfExtras int
	followsCopy             bool // copies have filled the push
}

// limit returns how many of maxBytes a part may return, and withholds its records if that is none. One batch
// may exceed the allowance of a throttle, because it could otherwise never follow other records.
func (p *pushState) limit(part *FetchPart, maxBytes int) (bytes int, mayExceed bool) {
	allowance := p.limits.Allowance(part.class, p.load)
	part.withheld = allowance == 0
	return int(min(int64(maxBytes), allowance)), allowance < int64(maxBytes)
}

// Push returns the session id and the tagged field for the response that carries f, a push.
func (f *Fetch) Push() (sessionID int32, tag protocol.StreamPush) {
	return f.stream.session.ID(), f.push.tag
}

// finishPush reports whether a push is worth sending. If so, it counts its results as sent.
func (st *stream) finishPush(f *Fetch) (send bool) {
	s := st.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	f.push.tag = f.push.tag.Reset(f.push.updates)
	if f.push.isPing {
		st.due = true
		st.window.OnSent(flow.Load{}, false, s.m.env.Monotonic())
		return true
	}
	// A probe that has arrived during the read has made another push due.
	send = st.probed
	var sent flow.Load
	for i := range f.Results {
		part, r := &f.Parts[i], &f.Results[i]
		if r.Omit = part.entry.dropped || part.entry.seekedIn > f.push.updates; !r.Omit {
			sent.Count(r.Records.Len, part.class)
			// The first result after a seek is always sent. Every later push would otherwise read it again.
			send = send || r.Records.Len > 0 || r.endsRun() || f.needsHighWatermark(part, r.HighWatermark) || part.entry.highWatermark < 0
		}
	}
	for i := range f.Results {
		part, r := &f.Parts[i], &f.Results[i]
		if r.Omit {
			continue
		}
		p := part.entry
		if r.Omit = !send || !p.recordResult(r); !r.Omit {
			p.advance(r)
			if r.Records.Len > 0 && !f.push.isExtra(i) {
				s.nextTurn(p)
			}
			f.push.tag = f.push.tag.Add(part.Offset, p.part.Offset)
		}
		st.requeue(p, part, r, sent.HasRecords())
	}
	s.ready = slices.DeleteFunc(s.ready, func(p *sessionPartition) bool { return p.unready || p.idle.Load() })
	st.due = st.due || len(f.Results) < len(f.Parts) || sent.HasRecords() && len(st.backlog) > 0
	if send {
		st.probed = false
		st.window.OnSent(sent, f.isCrowded(), s.m.env.Monotonic())
	}
	return send
}

// endsRun reports whether the follower reacts to a result with a seek.
func (r *FetchResult) endsRun() bool {
	return r.Err != 0 || r.DivergingEpoch >= 0 || r.Compaction != nil && r.Compaction.StartOver
}

// advance moves a partition past a result that is being sent.
func (p *sessionPartition) advance(r *FetchResult) {
	p.paused, p.refusal = r.endsRun(), 0
	p.part.HighWatermark = max(p.part.HighWatermark, r.HighWatermark)
	if r.Records.Len > 0 {
		// The read has found no divergence, and a leader's log only grows within its epoch.
		p.part.Offset, p.part.LastFetchedEpoch, p.part.continues = r.Records.Next, -1, true
	}
}

// requeue decides where a partition waits after a push has read it. progress says that the push has records.
func (st *stream) requeue(p *sessionPartition, part *FetchPart, r *FetchResult, progress bool) {
	p.class.IsCopy, p.isDrained = r.outsideISR, p.part.Offset >= r.logEnd && !p.changed
	switch {
	case p.paused:
		p.unready = true
	case p.part.Offset < r.logEnd && (p.class.IsLimited() || !progress):
		p.unready, p.inBacklog, st.backlog = true, true, append(st.backlog, p)
	case p.part.Offset < r.logEnd:
		st.due = true
	case p.changed || p.refusal != 0 || p.source != part.partition:
		// It stays ready, because the read may have missed the change.
		st.due = st.due || p.refusal != 0 || p.source == nil || p.source.hasNewsFor(st.request.replicaID, &p.part)
	case p.highWatermark != r.HighWatermark || p.logStart != r.LogStartOffset:
		// It stays ready, so that the next push carries its offsets.
	case r.settled:
		p.idle.Store(true)
	default:
		if p.unready = true; !p.inUnsettled {
			p.inUnsettled, st.unsettled = true, append(st.unsettled, p)
		}
	}
}

// onPushDone runs when a push has been written or dropped. The next push gets a goroutine of its own,
// because this one may belong to a producer's connection.
func (st *stream) onPushDone() {
	s := st.session
	s.mu.Lock()
	st.pushing = false
	again := st.mayPush()
	s.mu.Unlock()
	if again {
		s.m.env.Go("push", st.push)
	}
}
