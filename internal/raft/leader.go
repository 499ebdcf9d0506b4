package raft

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// leaderState is Kafka's LeaderState. Only the leader appends in its epoch.
type leaderState struct {
	epochStartOffset int64
	// syncedOffset is the end of the locally synced log. Records above it neither count towards
	// the high watermark nor are sent to followers.
	syncedOffset int64
	// epochCommitted is set once the high watermark has passed epochStartOffset. Until then the
	// leader does not know which records are committed.
	epochCommitted bool

	voterStates    []*replicaState // the voters in id order, normally including this node
	observers      map[ReplicaKey]*replicaState
	grantingVoters []int32        // the voters that elected this leader
	beginInFlight  map[int32]bool // voters with a BeginQuorumEpoch in flight

	// fetchedVoters holds the voters that have fetched since lastMajorityAt. Once they form a
	// majority, the set is cleared and lastMajorityAt becomes the current time.
	fetchedVoters  map[int32]bool
	lastMajorityAt time.Duration
	timersArmed    bool // the check-quorum and BeginQuorumEpoch timers are running

	pendingChange *voterChange // the pending change of the voter set, or nil
	removed       bool         // this node's removal is committed, and it is about to resign
	// reportedVoters is the voter set with the directory ids and endpoints that the voters have reported
	// in this epoch. An upgrade of kraft.version writes it to the log. It is nil unless
	// kraft.version is 0.
	reportedVoters *VoterSet
}

// replicaState is the leader's view of a voter or an observer.
type replicaState struct {
	key                ReplicaKey
	endOffset          int64         // the end of the replica's synced log, or -1 if unknown
	lastFetchWallMs    int64         // wall-clock time of the last fetch in milliseconds, or -1
	lastCaughtUpWallMs int64         // wall-clock time at which the replica last had the leader's whole log, or -1
	leaderEndAtFetch   int64         // the leader's synced offset at the last fetch
	lastFetchMonotonic time.Duration // the last fetch, on the monotonic clock
	acknowledged       bool          // the replica knows of this leader
}

func newReplicaState(key ReplicaKey, fetchedAt time.Duration) *replicaState {
	return &replicaState{key: key, endOffset: -1, lastFetchWallMs: -1, lastCaughtUpWallMs: -1, lastFetchMonotonic: fetchedAt}
}

// observerSession is how long the leader remembers an observer that has stopped fetching.
const observerSession = 300 * time.Second

func (*leaderState) name() string { return "Leader" }

// voterState returns the state of the voter k, or nil if k is not a voter.
func (l *leaderState) voterState(k ReplicaKey, voters *VoterSet) *replicaState {
	if !voters.Contains(k) {
		return nil
	}
	for _, r := range l.voterStates {
		if r.key.ID == k.ID {
			return r
		}
	}
	return nil
}

// transitionToLeader starts the epoch with a LeaderChange record. Committing that record also
// commits the remaining records of earlier epochs.
func (q *Quorum) transitionToLeader(c *candidateState) {
	now := q.env.Monotonic()
	l := &leaderState{
		epochStartOffset: q.raftLog.EndOffset(), syncedOffset: q.raftLog.EndOffset(),
		observers: map[ReplicaKey]*replicaState{}, grantingVoters: c.granted,
		beginInFlight: map[int32]bool{}, fetchedVoters: map[int32]bool{}, lastMajorityAt: now,
	}
	for _, v := range q.voters().All() {
		r := newReplicaState(v.Key, now)
		r.acknowledged = v.Key.ID == q.cfg.NodeID
		l.voterStates = append(l.voterStates, r)
	}
	if latest := q.history.Latest(); latest.KRaftVersion < 1 {
		l.reportedVoters = latest.Voters.With(q.ownVoter())
	}
	e := quorumstate.Election{Epoch: q.election.Epoch, LeaderID: q.cfg.NodeID, Voted: ReplicaKey{ID: NoNode}}
	q.transition(l, e, q.cfg.Listeners, writeQuorumState)
	if q.stopped {
		return
	}
	// The voters' election timeouts are running, so they hear of the leader before it writes its log.
	for _, r := range l.voterStates {
		q.sendBeginEpoch(l, r.key.ID)
	}
	b, err := codec.ControlBatch(l.epochStartOffset, e.Epoch, q.env.Now().UnixMilli(), q.epochStartMessages(l)...)
	if err == nil {
		err = q.raftLog.AppendAsLeader(b, q.election.Epoch)
	}
	if err == nil {
		err = q.applyControlRecords(b)
	}
	if err != nil {
		q.fault(fmt.Errorf("begin epoch %d: %w", q.election.Epoch, err))
		return
	}
	q.uncommitted = append(q.uncommitted, Batch{
		BaseOffset: b.BaseOffset(), LastOffset: b.LastOffset(), Epoch: q.election.Epoch,
		AppendTime: b.MaxTimestamp(), Bytes: len(b),
	})
	q.accumulator.begin(q.election.Epoch, q.raftLog.EndOffset())
	q.updateReplicas(l)
	q.syncLeaderLog(l)
	l.lastMajorityAt = q.env.Monotonic() // the leader could serve no fetch during its own writes
}

// armLeaderTimers starts the check-quorum and BeginQuorumEpoch timers, once there are other voters.
func (q *Quorum) armLeaderTimers(l *leaderState) {
	if l.timersArmed || q.voters().IsOnlyVoter(q.cfg.key()) {
		return
	}
	l.timersArmed = true
	l.lastMajorityAt = q.env.Monotonic()
	q.after(q.checkQuorumTimeout(), checkQuorum{q.generation})
	q.after(q.cfg.FetchTimeout/2, beginEpochTimer{q.generation})
}

// epochStartMessages returns the control records of an epoch's first batch. They include
// kraft.version and the voter set if those are only in the bootstrap snapshot so far, or if this
// node's entry is out of date.
func (q *Quorum) epochStartMessages(l *leaderState) []protocol.Message {
	change := protocol.NewLeaderChangeMessage()
	change.LeaderId = q.cfg.NodeID
	change.Voters, change.GrantingVoters = []protocol.LeaderChangeMessageVoter{}, []protocol.LeaderChangeMessageVoter{}
	for _, r := range l.voterStates {
		change.Voters = append(change.Voters, protocol.LeaderChangeMessageVoter{VoterId: r.key.ID})
	}
	for _, id := range l.grantingVoters {
		change.GrantingVoters = append(change.GrantingVoters, protocol.LeaderChangeMessageVoter{VoterId: id})
	}
	messages := []protocol.Message{change}
	if latest := q.history.Latest(); latest.KRaftVersion > 0 && latest.VotersInLog {
		fromBootstrap := latest.Offset == snapshot.BootstrapID.EndOffset-1
		if set, changed := latest.Voters.Update(q.ownVoter()); changed || fromBootstrap {
			m := protocol.NewKRaftVersionRecord()
			m.KRaftVersion = latest.KRaftVersion
			messages = append(messages, m, set.Record())
		}
	}
	return messages
}

// ownVoter returns this node's up-to-date entry for the voter set.
func (q *Quorum) ownVoter() Voter {
	return Voter{Key: q.cfg.key(), Endpoints: q.cfg.Listeners, MaxKRaft: voterset.MaxKRaftVersion}
}

// updateLocalReplica counts the leader's own synced records towards the high watermark.
func (q *Quorum) updateLocalReplica(l *leaderState) {
	if r := l.voterState(q.cfg.key(), q.voters()); r != nil {
		r.endOffset = l.syncedOffset
	} else if r := l.observers[q.cfg.key()]; r != nil {
		r.endOffset = l.syncedOffset // a removed leader leads until its removal is committed
	}
	q.updateHighWatermark(l)
}

// updateHighWatermark raises the high watermark to the offset that a majority of the voters has
// synced, provided that it is past the epoch start offset. That condition is needed because a
// record of an earlier epoch can still be overwritten even when a majority has it (Raft, 5.4.2).
func (q *Quorum) updateHighWatermark(l *leaderState) {
	ends := make([]int64, len(l.voterStates))
	for i, r := range l.voterStates {
		ends[i] = r.endOffset
	}
	slices.Sort(ends)
	if len(ends) == 0 {
		return
	}
	majorityIndex := len(ends) / 2 // counted from the largest offset
	hw := ends[len(ends)-1-majorityIndex]
	if hw <= l.epochStartOffset || hw <= q.highWatermark {
		return
	}
	if !l.epochCommitted {
		l.epochCommitted = true
		q.votesSinceLeader = 0
		q.logger.Debug("Committed first record of the epoch", "epoch", q.election.Epoch, "highWatermark", hw)
	}
	now := q.env.Now()
	for _, b := range q.uncommitted {
		if b.LastOffset >= q.highWatermark && b.LastOffset < hw {
			q.CommitLatency.Observe(now.Sub(time.UnixMilli(b.AppendTime)))
		}
	}
	q.highWatermark = hw
	q.deliverCommitted()
	q.maybeCompleteChange(l)
	q.completeReadyFetches()
}

// updateReplicaState records that a replica has synced every record below offset.
func (q *Quorum) updateReplicaState(l *leaderState, k ReplicaKey, offset int64) {
	if k.ID < 0 || k.ID == q.cfg.NodeID {
		return
	}
	r := l.voterState(k, q.voters())
	isVoter := r != nil
	if r == nil {
		q.expireObservers(l)
		r = l.observers[k]
		if r == nil {
			r = newReplicaState(k, 0)
			l.observers[k] = r
		}
	}
	// A replica at the leader's log end is caught up now. A replica that has reached where the
	// leader's log ended at its previous fetch was caught up as of that fetch.
	now := q.env.Now().UnixMilli()
	switch {
	case offset >= l.syncedOffset:
		r.lastCaughtUpWallMs = max(now, r.lastCaughtUpWallMs)
	case r.leaderEndAtFetch > 0 && offset >= r.leaderEndAtFetch:
		r.lastCaughtUpWallMs = max(r.lastFetchWallMs, r.lastCaughtUpWallMs)
	}
	r.leaderEndAtFetch = l.syncedOffset
	r.lastFetchWallMs = max(now, r.lastFetchWallMs)
	r.lastFetchMonotonic = q.env.Monotonic()
	r.acknowledged = true
	if isVoter {
		q.countFetchingVoter(l, k.ID)
		// The offset can be lower than before if the voter lost data but kept its directory id. The
		// leader accepts it, and the high watermark stays where the earlier offset put it.
		r.endOffset = offset
		q.updateHighWatermark(l)
		return
	}
	r.endOffset = offset
	if l.pendingChange != nil && l.pendingChange.awaitsCatchUp() && l.pendingChange.key == k && q.isCaughtUp(l, k) {
		q.post(newVoterCaughtUp{q.generation})
	}
}

// expireObservers drops the observers that have not fetched within observerSession.
func (q *Quorum) expireObservers(l *leaderState) {
	now := q.env.Monotonic()
	for k, o := range l.observers {
		if now-o.lastFetchMonotonic > observerSession && k != q.cfg.key() {
			delete(l.observers, k)
		}
	}
}

// checkQuorumTimeout is how long a leader keeps leading without fetches from a majority.
func (q *Quorum) checkQuorumTimeout() time.Duration { return q.cfg.FetchTimeout * 3 / 2 }

// countFetchingVoter counts a voter towards the majority that check-quorum requires.
func (q *Quorum) countFetchingVoter(l *leaderState, id int32) {
	l.fetchedVoters[id] = true
	needed := len(l.voterStates)/2 + 1
	if l.voterState(q.cfg.key(), q.voters()) != nil {
		needed-- // the leader counts towards the majority without fetching
	}
	if len(l.fetchedVoters) >= needed {
		clear(l.fetchedVoters)
		l.lastMajorityAt = q.env.Monotonic()
	}
}

type checkQuorum struct{ generation uint64 }

func (checkQuorum) event() string { return "check-quorum" }

// onCheckQuorum resigns if no majority has fetched within checkQuorumTimeout, so that a leader that
// is cut off from the other voters stops serving.
func (q *Quorum) onCheckQuorum(ev checkQuorum) {
	l, ok := q.state.(*leaderState)
	if !ok || ev.generation != q.generation {
		return
	}
	if q.voters().IsOnlyVoter(q.cfg.key()) {
		l.timersArmed = false
		return
	}
	timeout := q.checkQuorumTimeout()
	if remaining := l.lastMajorityAt + timeout - q.env.Monotonic(); remaining > 0 {
		q.after(remaining, ev)
		return
	}
	q.transitionToResigned(l)
}

type beginEpochTimer struct{ generation uint64 }

func (beginEpochTimer) event() string { return "begin-epoch-timer" }

// onBeginEpochTimer repeats BeginQuorumEpoch to the voters that have not fetched recently.
func (q *Quorum) onBeginEpochTimer(ev beginEpochTimer) {
	l, ok := q.state.(*leaderState)
	if !ok || ev.generation != q.generation || !l.timersArmed {
		return
	}
	period := q.cfg.FetchTimeout / 2
	for _, r := range l.voterStates {
		if !r.acknowledged || q.env.Monotonic()-r.lastFetchMonotonic >= period {
			q.sendBeginEpoch(l, r.key.ID)
		}
	}
	q.after(period, ev)
}
