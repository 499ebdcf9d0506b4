package isr

import "github.com/ottla-io/ottla/internal/replica/divergence"

// One broker of the model may follow over a stream. Its updates and the leader's pushes then travel apart: pushes
// are in flight while the follower truncates, seeks or learns of a new leader, and the leader confirms the last
// position that it has heard of again, also after the follower has restarted. An update arrives at once. A late one
// does no more than such a repetition.

// modelStream is both ends of the stream, and zero before the first seek.
type modelStream struct {
	// The leader's end.
	confirmed       modelFetch
	sent, sentEpoch int8 // where the next push continues, and the epoch to check there or -1
	isPaused        bool

	pushes [2]modelPush // in flight, followed by zeros

	next int8 // the follower's divergence.Run.Next
}

// modelPush has one record, or a diverging epoch.
type modelPush struct {
	updates                    int8 // the leader had applied: beforeSeek or sinceSeek
	offset, epoch              int8 // of the record, or the divergence.Point
	diverges                   bool
	leaderEpoch, highWatermark int8
}

// The model numbers the updates so that the last seek is always sinceSeek.
const beforeSeek, sinceSeek = 1, 2

func (st *modelStream) run() divergence.Run {
	return divergence.Run{Next: int64(st.next), SeekedIn: sinceSeek}
}

// disconnect ends the follower's half. The leader has yet to notice.
func (st *modelStream) disconnect() {
	*st = modelStream{confirmed: st.confirmed, sent: st.confirmed.offset, isPaused: true, next: divergence.NoOffset}
}

// dropDeadStream forgets a stream whose leader epoch has ended at both ends.
func (s *stepper) dropDeadStream() {
	last := s.stream.confirmed
	hasEndedOn := func(id int8) bool { return s.node(int32(id)).metadata.state.LeaderEpoch > int32(last.leaderEpoch) }
	if last.leader != 0 && hasEndedOn(last.leader) && hasEndedOn(last.follower) {
		s.stream = modelStream{}
	}
}

// followStream has the steps of the follower, whose log ends at position.
func (s *stepper) followStream(position modelFetch) {
	id := int32(position.follower)
	last := s.stream.confirmed
	needsSeek := last.leader != position.leader || last.leaderEpoch != position.leaderEpoch ||
		!s.stream.run().Continues(int64(position.offset))
	for _, mayJoin := range s.joinChoices() {
		if !s.isServed(position) {
			break
		}
		what := "confirms its position"
		if needsSeek {
			what = "seeks"
			s.stream.seek(position)
		}
		s.stream.confirmed = position
		s.confirm(mayJoin)
		s.emit(id, what)
	}
	if push := s.stream.pushes[0]; push.updates != 0 {
		s.stream.pushes = [2]modelPush{s.stream.pushes[1]}
		if !needsSeek && s.stream.run().Includes(uint64(push.updates)) {
			s.takePush(position, push)
		}
		s.emit(id, "gets a push")
	}
}

func (st *modelStream) seek(position modelFetch) {
	sought := modelStream{sent: position.offset, sentEpoch: position.lastEpoch, next: position.offset}
	if st.confirmed.leader == position.leader { // another leader has another connection
		sought.pushes = st.pushes
		for i := range sought.pushes {
			sought.pushes[i].updates = min(sought.pushes[i].updates, beforeSeek)
		}
	}
	*st = sought
}

func (s *stepper) takePush(position modelFetch, push modelPush) {
	log := s.log(int32(position.follower))
	s.stream.next = divergence.NoOffset
	switch {
	case push.diverges:
		log.truncate(int8(divergence.TruncationOffset(log, divergence.Point{Epoch: int32(push.epoch), End: int64(push.offset)})))
	case push.offset == log.end: // the append fails otherwise
		log.append(push.epoch)
		position.leaderEpoch = push.leaderEpoch
		s.followHighWatermark(position, push.highWatermark)
		s.stream.next = log.end
	}
}

func (s *stepper) confirm(mayJoin bool) {
	fetch := s.stream.confirmed
	fetch.inFlight = s.stream.sent - fetch.offset
	s.serve(fetch, mayJoin)
}

// serveStream has the steps of the leader.
func (s *stepper) serveStream() {
	st := &s.stream
	id := int32(st.confirmed.leader)
	if id == 0 || !s.isServed(st.confirmed) {
		return
	}
	for _, mayJoin := range s.joinChoices() {
		s.confirm(mayJoin)
		s.emit(id, "confirms the stream's last position again")
	}
	if st.isPaused || st.pushes[1].updates != 0 {
		return
	}
	log := s.log(id)
	push := modelPush{updates: sinceSeek, leaderEpoch: st.confirmed.leaderEpoch, highWatermark: log.highWatermark}
	point, diverges, err := divergence.Check(log, int64(st.sent), int32(st.sentEpoch))
	switch {
	case err != nil:
		panic(err)
	case diverges:
		push = modelPush{updates: sinceSeek, diverges: true, offset: int8(point.End), epoch: int8(point.Epoch)}
		st.isPaused = true
	case st.sent < log.end:
		push.offset = st.sent
		push.epoch = log.epochs[st.sent]
		st.sent++
		st.sentEpoch = -1
	default:
		return
	}
	if st.pushes[0].updates == 0 {
		st.pushes[0] = push
	} else {
		st.pushes[1] = push
	}
	s.emit(id, "pushes")
}
