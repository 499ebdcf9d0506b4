package isr

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/replica/divergence"
)

// This file has the states and the steps of one partition on three brokers. The decisions are the product's:
// State, Tracker, package divergence, the leader epoch cache and the controller. Only the logs and the network are models.
// With a cleaner, the product also copies, moves and recovers the logs: see model_files_test.go.
//
// A fetch and its response are one step, unless the response is lost. That leaves out no history: a response
// changes only the follower, which drops it if anything else has changed it meanwhile. A request that the follower
// has given up is different, because it still changes the leader. It is world.late.
//
// A follower's high watermark is checked when it arrives, and then forgotten. That is the worst case, which a
// restart from an old checkpoint can cause: a lower high watermark only lets a later leader admit more followers.

const brokers = 3

type world struct {
	latest *version // the controller's metadata
	nodes  [brokers]node
	logs   [brokers]modelLog
	late   modelFetch // still on its way, unless it is zero
	stream modelStream

	// committed is the longest log that has been below a high watermark. Each acknowledged acks=all record,
	// and each record that a consumer could read, is part of it.
	committed                      records
	appends, lateFetches, failures int8
}

type node struct {
	metadata *version // latest, or one of its ancestors
	tracker  *Tracker // nil unless the broker leads
	proposal *proposal
	response *response // nil while the proposal is on its way
}

func (w *world) node(id int32) *node    { return &w.nodes[id-1] }
func (w *world) log(id int32) *modelLog { return &w.logs[id-1] }

// broken returns the invariant that a state breaks, or "".
func (w world) broken() string {
	if electable := len(w.latest.state.ISR) + len(w.latest.state.ELR); electable < w.latest.promised {
		return fmt.Sprintf("the ISR and the ELR have only %d members, so fewer crashes than min.insync.replicas could lose records", electable)
	}
	for id := int32(1); id <= brokers; id++ {
		log := w.log(id)
		if !w.committed.contains(log.prefix(log.highWatermark)) {
			return fmt.Sprintf("consumers read two values at one offset: %v, and those of broker %d", w.committed, id)
		}
		if offset := log.misdated(); offset >= 0 {
			return fmt.Sprintf("broker %d has the epoch starts %v, which are wrong for offset %d", id, epochCache(log.starts).All(), offset)
		}
		isElectable := slices.Contains(w.latest.state.ISR, id) || slices.Contains(w.latest.state.ELR, id)
		if isElectable && !log.contains(w.committed) {
			return fmt.Sprintf("broker %d can be elected, but lacks a committed record of %v", id, w.committed)
		}
	}
	return ""
}

func (w world) String() (text string) {
	for i, log := range w.logs {
		text += fmt.Sprintf("%d: %-5v hw %d   ", i+1, log.records, log.highWatermark)
	}
	return text + w.latest.String()
}

type step struct {
	broker int32
	what   string
}

func (s step) String() string {
	if s.broker == operator {
		return "an operator " + s.what
	}
	return fmt.Sprintf("broker %d %s", s.broker, s.what)
}

// operator is the broker of a step that no broker takes.
const operator = 0

// stepper finds the successors of one state. Each step changes its world, and ends with emit.
type stepper struct {
	bound
	world
	from  world
	visit func(step, world)
}

func (s *stepper) successors(from world, visit func(step, world)) {
	s.from = from
	s.world = from
	s.visit = visit
	for id := int32(1); id <= brokers; id++ {
		if s.node(id).tracker != nil {
			s.lead(id)
		} else {
			s.follow(id)
		}
		s.carryProposal(id)
		s.learn(id)
		if s.cleaner != 0 {
			s.relocate(id)
		}
		if s.mayChange() {
			s.fail(id)
			s.stop(id)
		}
	}
	if s.mayChange() {
		s.operate()
	}
	s.serveStream()
	if late := s.late; late != (modelFetch{}) {
		for _, mayJoin := range s.joinChoices() {
			s.late = modelFetch{}
			s.serve(late, mayJoin)
			s.emit(int32(late.leader), "gets the late fetch")
		}
	}
}

// mayChange reports whether the bound allows another change of the metadata, or a proposal of one.
func (s *stepper) mayChange() bool { return s.from.latest.depth < s.changes }

func (s *stepper) joinChoices() []bool {
	if s.mayChange() {
		return []bool{true, false}
	}
	return []bool{false}
}

// emit visits the world if it is within the bound, and resets it for the next step.
func (s *stepper) emit(id int32, what string) {
	if v := s.latest; s.world != s.from && v.depth <= s.changes && v.state.LeaderEpoch < int32(s.epochs) {
		if v.lastUnclean != s.from.latest.lastUnclean {
			s.forgiveLoss()
		}
		for i := range s.logs {
			if log := &s.logs[i]; log.highWatermark > s.committed.end && log.contains(s.committed) {
				s.committed = log.prefix(log.highWatermark)
			}
		}
		s.dropDeadMessages()
		s.visit(step{id, what}, s.world)
	}
	s.world = s.from
}

// forgiveLoss follows an unclean election. From then on, only what the new leader has counts as committed.
func (s *stepper) forgiveLoss() {
	s.committed = s.committed.common(s.log(s.latest.state.Leader).records)
	for i := range s.logs {
		s.logs[i].highWatermark = 0
	}
}

// isBeforeLoss reports whether an unclean election has overruled what the leader of an epoch commits.
func (s *stepper) isBeforeLoss(leaderEpoch int32) bool { return leaderEpoch < s.latest.lastUnclean }

// dropDeadMessages forgets the messages that can no longer change anything.
func (s *stepper) dropDeadMessages() {
	if s.late.leader != 0 && s.node(int32(s.late.leader)).metadata.state.LeaderEpoch > int32(s.late.leaderEpoch) {
		s.late = modelFetch{}
	}
	s.dropDeadStream()
	for i := range s.nodes {
		if n := &s.nodes[i]; n.proposal != nil && s.hasDeadProposal(int32(i+1)) {
			n.proposal = nil
			n.response = nil
		}
	}
}

// hasDeadProposal reports whether the controller has decided a broker's proposal or refuses it for good, and the
// broker ignores that response.
func (s *stepper) hasDeadProposal(id int32) bool {
	n := s.node(id)
	response := n.response
	if response == nil {
		response = s.latest.decide(n.proposal).response
		if !response.isFinal {
			return false
		}
	}
	return n.tracker == nil || n.tracker.Pending() == nil || react(event{tracker: n.tracker, response: response}) == reaction{tracker: n.tracker}
}

func (s *stepper) eventOf(id int32, e event) event {
	e.tracker = s.node(id).tracker
	e.brokers = s.node(id).metadata.brokers
	e.highWatermark = s.log(id).highWatermark
	e.logEnd = s.log(id).end
	e.minISR = s.node(id).metadata.minISR
	return e
}

// tell gives a leader's Tracker an event, and sends what it proposes.
func (s *stepper) tell(id int32, e event) reaction {
	r := react(s.eventOf(id, e))
	n := s.node(id)
	n.tracker = r.tracker
	if r.proposal != nil {
		n.proposal = r.proposal
		n.response = nil
	}
	return r
}

func (s *stepper) lead(id int32) {
	epoch := s.node(id).tracker.state.LeaderEpoch
	if s.appends < s.records {
		s.appends++
		s.log(id).append(int8(epoch))
		s.emit(id, "appends")
	}
	if !s.isBeforeLoss(epoch) {
		s.log(id).highWatermark = committable(s.eventOf(id, event{}))
		s.emit(id, "commits")
	}
	if int8(id) == s.cleaner {
		s.clean(id)
	}
	for removed := int8(2); removed < 2<<brokers; removed += 2 {
		if removed&(1<<id) == 0 && s.mayChange() && s.failovers == 0 {
			s.tell(id, event{removed: removed})
			s.emit(id, "proposes to shrink the ISR")
		}
	}
}

// follow has the steps of a follower.
func (s *stepper) follow(id int32) {
	known := s.node(id).metadata
	if known.state.Leader < 0 || !slices.Contains(known.state.Replicas, id) {
		return
	}
	log := s.log(id)
	fetch := modelFetch{
		follower: int8(id), brokerEpoch: known.brokers[id].epoch, leader: int8(known.state.Leader),
		leaderEpoch: int8(known.state.LeaderEpoch), offset: log.end, lastEpoch: int8(log.LatestEpoch()),
	}
	if fetch.follower == s.streamer {
		s.followStream(fetch)
		return
	}
	if s.lateFetches < s.maxLateFetches && s.late == (modelFetch{}) {
		s.lateFetches++
		s.late = fetch
		s.emit(id, "gives up a fetch, which is late")
	}
	for _, mayJoin := range s.joinChoices() {
		point, diverges, isServed := s.serve(fetch, mayJoin)
		if !isServed {
			return
		}
		if diverges {
			log.truncate(int8(divergence.TruncationOffset(log, point)))
			s.emit(id, "fetches, and truncates")
			return
		}
		served := s.world
		leader := s.log(known.state.Leader)
		for end := fetch.offset; end <= leader.end; end++ {
			if end > fetch.offset && leader.isGap(end-1) {
				continue // a response ends with a batch
			}
			s.appendFetched(fetch, end)
			s.world = served
		}
		s.emit(id, "fetches, and the response is lost")
	}
}

// appendFetched gives a follower the leader's batches up to end.
func (s *stepper) appendFetched(fetch modelFetch, end int8) {
	id := int32(fetch.follower)
	log, leader := s.log(id), s.log(int32(fetch.leader))
	served := s.world
	if s.cleaner == 0 || end == log.end {
		for log.end < end {
			log.append(leader.epochs[log.end])
		}
		s.followHighWatermark(fetch, leader.highWatermark)
		s.emit(id, "fetches")
		return
	}
	for _, o := range fetchOutcomes(copyJob{to: log.files(), from: leader.files(), end: end, crashes: s.crashes > 0}) {
		s.world = served
		*log = o.log
		switch {
		case !o.hasCrashed:
			s.followHighWatermark(fetch, leader.highWatermark)
			s.emit(id, "fetches")
		case s.mayChange():
			s.restart(id, restartAfterCrash)
			s.emit(id, "fetches, and crashes while it appends")
		}
	}
}

// relocate moves a broker's replica to another log directory. A crash may interrupt the copy, which then goes on.
// The broker's restart is left to the other steps.
func (s *stepper) relocate(id int32) {
	log := s.log(id)
	if log.end == 0 || log.isGap(log.end-1) {
		return
	}
	for _, o := range moveOutcomes(copyJob{from: log.files(), end: log.end, crashes: s.crashes > 0}) {
		log.starts = o.log.starts
		if t := s.node(id).tracker; t != nil {
			log.startEpoch(int8(t.state.LeaderEpoch))
		}
		s.emit(id, "moves its log to another directory")
	}
}

// clean lets a leader's cleaner remove any committed record but the last.
func (s *stepper) clean(id int32) {
	log := s.log(id)
	for offset := range log.highWatermark - 1 {
		log.gaps |= 1 << offset
		s.emit(id, "compacts")
	}
}

// followHighWatermark keeps a follower's high watermark only if world.broken has to report it.
func (s *stepper) followHighWatermark(fetch modelFetch, leaderHighWatermark int8) {
	log := s.log(int32(fetch.follower))
	offset := int8(divergence.FollowerHighWatermark(log, int64(leaderHighWatermark)))
	if offset > log.end {
		panic(fmt.Sprintf("broken invariant: the high watermark of broker %d is beyond its log: %v", fetch.follower, s.world))
	}
	if !s.committed.contains(log.prefix(offset)) && !s.isBeforeLoss(int32(fetch.leaderEpoch)) {
		log.highWatermark = offset
	}
}

// isServed reports whether the receiver of a fetch leads, and accepts its leader epoch.
func (s *stepper) isServed(fetch modelFetch) bool {
	t := s.node(int32(fetch.leader)).tracker
	return t != nil && t.state.CheckLeaderEpoch(int32(fetch.leaderEpoch)) == nil
}

// serve is the leader's half of a fetch.
func (s *stepper) serve(fetch modelFetch, mayJoin bool) (point divergence.Point, diverges, isServed bool) {
	id := int32(fetch.leader)
	if !s.isServed(fetch) {
		return point, false, false
	}
	point, diverges, err := divergence.Check(s.log(id), int64(fetch.offset), int32(fetch.lastEpoch))
	if err != nil {
		panic(fmt.Sprintf("%v without a deletion: %v", err, s.world))
	}
	if diverges {
		return point, true, true
	}
	r := s.tell(id, event{fetch: fetch, mayJoin: mayJoin})
	return point, false, !r.isRefused
}

// carryProposal takes a proposal to the controller, or its response back. If the response is lost, the same
// proposal is on its way again.
func (s *stepper) carryProposal(id int32) {
	switch n := s.node(id); {
	case n.response != nil:
		response := n.response
		n.proposal = nil
		n.response = nil
		s.tell(id, event{response: response})
		s.emit(id, "gets the controller's response")
	case n.proposal != nil:
		d := s.latest.decide(n.proposal)
		s.latest = d.after
		n.response = d.response
		s.emit(id, "has its proposal decided")
		s.latest = d.after
		s.emit(id, "has its proposal decided, and the response is lost")
		if s.failures < s.maxFailures {
			s.failures++
			s.tell(id, event{response: unexpectedError})
			s.emit(id, "gets an unexpected error for its proposal")
		}
	}
}

// learn lets a broker apply any later metadata, as one delta. Only a new leader epoch or new replicas matter to a follower.
func (s *stepper) learn(id int32) {
	for v := s.latest; v != s.node(id).metadata; v = v.parent {
		before := &v.parent.state
		if v.state.Leader == id || v.state.LeaderEpoch > before.LeaderEpoch || len(v.state.Replicas) != len(before.Replicas) {
			s.enter(id, v)
			s.emit(id, "applies metadata")
		}
	}
}

// enter gives a broker the role that the metadata names.
func (s *stepper) enter(id int32, v *version) {
	n := s.node(id)
	log := s.log(id)
	n.metadata = v
	switch {
	case n.tracker != nil && !v.state.Replaces(&n.tracker.state):
	case v.state.Leader == id:
		s.tell(id, event{metadata: v})
		log.startEpoch(int8(v.state.LeaderEpoch))
	case !slices.Contains(v.state.Replicas, id):
		n.tracker = nil
		*log = modelLog{}
	default:
		n.tracker = nil
		log.highWatermark = 0
		if offset := int8(divergence.FirstFetchOffset(log)); v.state.Leader >= 0 && offset < log.end {
			log.truncate(offset)
		}
	}
}

// fail has a broker's failures. One that is down is one that takes no step, so a crash, the loss of records and the
// registration of the next incarnation are one step.
func (s *stepper) fail(id int32) {
	if s.failovers > 0 && id != s.latest.state.Leader {
		return
	}
	if s.latest.brokers[id].isFenced {
		if !s.latest.brokers[id].isLeaving {
			s.latest = s.latest.apply(unfence, id)
			s.emit(id, "is unfenced")
		}
	} else if s.fences > 0 {
		s.latest = s.latest.apply(fence, id)
		s.emit(id, "is fenced")
	}
	for end := int8(0); s.crashes > 0 && end <= s.log(id).end; end++ {
		s.log(id).truncate(end)
		if s.cleaner != 0 {
			*s.log(id) = recovered(s.log(id).files())
		}
		s.restart(id, restartAfterCrash)
		s.emit(id, "crashes, and restarts")
	}
}

// stop has a broker's controlled shutdown, and its restart with a complete log. That restart needs no shutdown
// before it, because a killed process can prove that it has lost nothing.
func (s *stepper) stop(id int32) {
	if s.shutdowns == 0 {
		return
	}
	if s.latest.brokers.CanServe(id) {
		s.latest = s.latest.apply(shutDown, id)
		s.emit(id, "starts a controlled shutdown")
	}
	s.restart(id, restartCleanly)
	s.emit(id, "restarts with its whole log")
}

func (s *stepper) restart(id int32, op operation) {
	s.latest = s.latest.apply(op, id)
	s.node(id).tracker = nil
	s.enter(id, s.latest)
	if int8(id) == s.streamer {
		s.stream.disconnect()
	}
}

// operate has the steps of an operator.
func (s *stepper) operate() {
	v := s.latest
	for _, id := range v.state.ISR {
		if s.preferred > 0 && id != v.state.Leader {
			s.latest = v.apply(electPreferred, id)
			s.emit(id, "is made the preferred leader")
		}
	}
	for value := int8(1); value <= brokers; value++ {
		if s.raises > 0 && value == v.minISR+1 || s.lowers > 0 && value == v.minISR-1 {
			s.latest = v.apply(setMinISR, int32(value))
			s.emit(operator, "changes min.insync.replicas")
		}
	}
	for replicas := int32(0); s.moves > 0 && replicas < 1<<brokers; replicas++ {
		s.latest = v.apply(reassign, replicas)
		s.emit(operator, "starts or cancels a reassignment")
	}
}
