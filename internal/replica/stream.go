package replica

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/flow"
)

// A stream is a follower's fetch session in which the two halves of a Fetch travel apart. An update is a
// Fetch that confirms offsets and returns no records. A push (stream_push.go) is a Fetch that returns
// records and confirms nothing. Both go through Partition.fetch, which has all the rules.
// docs/design/4-streaming.md gives the reasons.

// fetchKind says which of its two effects a Fetch has.
type fetchKind int8

const (
	wholeFetch fetchKind = iota
	confirmOnly
	pushOnly
)

// StreamRequest describes a Fetch request that is an update.
type StreamRequest struct {
	protocol.StreamUpdate
	// Connection identifies the connection, to which the stream is bound.
	Connection uint64
	// Send is set in the first update. It sends a push, and releases it once it is written.
	Send func(push *Fetch)
}

// stream is the leader's side of a stream. session.mu guards its fields.
type stream struct {
	session    *session
	connection uint64
	send       func(*Fetch)
	window     *flow.Window

	// request holds the parameters of the latest update, which also apply to the pushes.
	request struct {
		replicaID    int32
		replicaEpoch int64
		version      int16
		maxBytes     int
	}
	updates uint64 // applied so far
	// silentAt is the time from which the follower counts as silent, and gets no more pushes.
	silentAt time.Duration

	pushing bool // a push is being read or written
	due     bool // a push would probably have something to carry
	probed  bool // the follower waits for a push, even an empty one
	// timerAt is when a timer ends the pause between two pushes, or 0.
	timerAt time.Duration

	// A partition that is neither ready nor idle is in one of these lists, or is paused.
	backlog   []*sessionPartition // have unread records, and take turns as far as their limits allow
	unsettled []*sessionPartition // have nothing to send, but are unconfirmed or outside the ISR
}

// streamPosition is the state of a session's partition in a stream. Its part.Offset is where the next push
// continues, which is ahead of confirmedOffset by the records in flight.
type streamPosition struct {
	confirmedOffset int64
	confirmedEpoch  int32
	class           flow.Class
	seekedIn        uint64 // the number of the update with the latest seek
	confirmedIn     uint64 // the number of the latest update that has confirmed the partition
	// paused keeps the partition out of pushes: until its seek is confirmed, and from a push that the
	// follower cannot continue from until the next seek.
	paused  bool
	refusal int16 // an error of a confirmation, for the next push
	// isDrained is set while the last read has left nothing to send, and nothing has changed since.
	isDrained bool
	// unsent belongs to the push in progress, which uses it without the lock.
	unsent unsentSize

	unready, inBacklog, inUnsettled bool // the partition is outside session.ready, and in these lists
}

// CanStream reports whether this broker streams to the followers that ask for it.
func (m *Manager) CanStream() bool { return m.cfg.Streaming }

// StreamStats returns the number of streams to followers, and the record bytes that they have in flight.
func (m *Manager) StreamStats() (streams int, bytesInFlight int64) { return m.streamBudgets.Stats() }

// silenceMargin is how much longer than two probe intervals a follower may be silent.
const silenceMargin = time.Second

// acceptStream checks that a request fits the session's mode, and turns the session into a stream with the
// first update. The caller holds mu.
func (s *session) acceptStream(f *Fetch, r *StreamRequest) bool {
	switch {
	case s.stream != nil:
		return r != nil && r.Connection == s.stream.connection && f.ReplicaID == s.stream.request.replicaID
	case r == nil:
		return true
	case r.Send == nil || !s.IsFollower() || !f.isFollower() || !s.usesIDs || s.parked != nil:
		return false
	}
	s.stream = &stream{
		session: s, connection: r.Connection, send: r.Send, window: s.m.streamBudgets.NewWindow(f.ReplicaID),
	}
	s.stream.request.replicaID = f.ReplicaID
	for _, p := range s.byKey {
		p.paused = true // until its first seek
		s.markReady(p)
	}
	return true
}

// put applies one partition of an update, and returns its entry.
func (st *stream) put(part *FetchPart) *sessionPartition {
	s := st.session
	p := s.byKey[s.key(part.Topic, part.TopicID, part.Index)]
	if p == nil || part.StreamFlags&protocol.Seek != 0 || part.CurrentLeaderEpoch != p.part.CurrentLeaderEpoch {
		p = s.put(part)
		p.seekedIn, p.paused, p.refusal = st.updates+1, true, 0
		p.highWatermark, p.logStart = -1, -1 // the follower ignores the pushes from before the seek
	}
	p.part.LogStart = part.LogStart
	// The follower will know the high watermark of the pushes in flight.
	p.part.HighWatermark = max(part.HighWatermark, p.highWatermark)
	p.confirmedOffset, p.confirmedEpoch, p.class.Flags = part.Offset, part.LastFetchedEpoch, part.StreamFlags
	return p
}

// beginUpdate replaces f.Parts, whose entries put has set, by the positions to confirm. A probe confirms
// every partition that is not idle once more, as each Fetch would, and so does an update that has made all
// partitions ready.
func (st *stream) beginUpdate(f *Fetch, r *StreamRequest, allReady bool) {
	s, now := st.session, f.m.env.Monotonic()
	st.updates++
	st.request.replicaEpoch, st.request.version, st.request.maxBytes = f.ReplicaEpoch, f.Version, f.MaxBytes
	st.silentAt = now + 2*f.MaxWait + silenceMargin
	st.window.OnUpdate(r.StreamUpdate, now)
	st.probed = st.probed || r.Probe
	st.due = st.due || len(st.backlog) > 0

	f.kind, f.stream = confirmOnly, st
	listed := f.Parts
	f.Parts = f.Parts[:0]
	for i := range listed {
		st.confirm(f, listed[i].entry)
	}
	if !r.Probe && !allReady {
		return
	}
	for _, p := range st.backlog {
		p.inBacklog = false
	}
	for _, p := range slices.Concat(st.backlog, st.unsettled) {
		if p.inUnsettled = false; !p.idle.Load() {
			s.markReady(p)
		}
	}
	st.backlog, st.unsettled, st.due = nil, nil, true
	s.sortReady()
	for _, p := range s.ready {
		if !p.paused || p.seekedIn == st.updates {
			st.confirm(f, p)
		}
	}
}

// confirm adds a partition's confirmed position to an update, once.
func (st *stream) confirm(f *Fetch, p *sessionPartition) {
	if p.dropped || p.confirmedIn == st.updates {
		return
	}
	p.confirmedIn = st.updates
	part := p.part
	part.Offset, part.LastFetchedEpoch, part.withheld = p.confirmedOffset, p.confirmedEpoch, true
	part.confirmedOffset, part.sentOffset = p.confirmedOffset, p.part.Offset
	f.Parts = append(f.Parts, part)
}

// Confirm runs an update for which Sessions.Begin has succeeded, and releases it.
func (m *Manager) Confirm(f *Fetch) {
	st := f.stream
	f.read(true /* firstRead */)
	st.finishUpdate(f)
	wakeAll(f.toWake...)
	f.toWake = slices.Delete(f.toWake, 0, len(f.toWake))
	f.Release()
	st.push()
}

// finishUpdate lets the pushes continue from the seeks of an update, and notes the errors that only a
// confirmation can find, such as an outdated broker epoch.
func (st *stream) finishUpdate(f *Fetch) {
	s := st.session
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range f.Results {
		p, r := f.Parts[i].entry, &f.Results[i]
		if p.dropped {
			continue
		}
		p.class.IsCopy = r.outsideISR
		switch {
		case p.seekedIn == st.updates:
			p.paused, st.due = false, true
			s.markReady(p)
		case r.DivergingEpoch >= 0 && p.part.continues: // impossible within a leader epoch, but a seek would settle it
			r.Err = kerr.NotLeaderOrFollower.Code
		}
		// The confirmed offset can fall below the log start offset while the records after it are in flight.
		if r.Err != 0 && r.Err != kerr.OffsetOutOfRange.Code && !p.paused {
			p.refusal, st.due = r.Err, true
			s.markReady(p)
		}
	}
}

// EndStream closes the session of a stream whose connection has closed.
func (ss *Sessions) EndStream(id int32, connection uint64) {
	s := ss.cache.Get(id)
	if s == nil {
		return
	}
	s.mu.Lock()
	isOwn := s.stream != nil && s.stream.connection == connection
	s.mu.Unlock()
	if isOwn {
		ss.cache.Remove(id)
	}
}
