package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/ackgate"
	"github.com/ottla-io/ottla/internal/replica/eventlog"
	"github.com/ottla-io/ottla/internal/replica/isr"
)

// A leader takes part in two kinds of leader change: the controller asks it to release a partition
// because it is sick, damaged or full, and a reassignment removes it. In both, it first drains the
// records that it has acknowledged with acks=1 (package ackgate). docs/design/8-self-healing.md has the reasons.

const (
	// releaseDrain bounds the delay of acks=1 writes for a handover that the controller asks for.
	releaseDrain = 2 * time.Second
	// drainPause follows a drain that has timed out.
	drainPause = 10 * time.Second
)

// checkAcknowledged is checkCommitted for an acks=1 write. That is complete at once, unless the
// leadership is about to move.
func (p *Partition) checkAcknowledged(leaderEpoch int32, offset int64) (complete bool, err error) {
	switch p.ext.gate.Pass(leaderEpoch, offset) {
	case ackgate.MayAcknowledge:
		return true, nil
	case ackgate.LostLeadership:
		return true, kerr.NotLeaderOrFollower
	case ackgate.MustAwaitCommit:
	}
	if complete, err = p.checkCommitted(offset); errors.Is(err, kerr.NotEnoughReplicasAfterAppend) {
		return true, nil
	}
	return complete, err
}

// Release reports whether any replica with all committed records may take over from this leader. If it
// returns true, the leader acknowledges only committed records for the rest of the leader epoch, or until
// Withdraw. Otherwise the caller may try again. Release never waits for a disk.
func (p *Partition) Release(leaderEpoch int32) bool {
	released, worthDraining := p.ext.gate.Release(leaderEpoch)
	if worthDraining { // the followers are fetching, and only new writes keep them behind
		p.drain(releaseDrain)
	}
	return released
}

// Withdraw undoes Release. The caller knows that no controller will act on the release.
func (p *Partition) Withdraw(leaderEpoch int32) {
	p.ext.gate.Withdraw(leaderEpoch)
	p.m.env.Go("wake held writes", p.wake)
}

// drain makes acks=1 writes wait for the high watermark, for at most limit. It returns false while drains
// are paused.
func (p *Partition) drain(limit time.Duration) bool {
	before, id := p.ext.gate.StartDrain()
	if before == ackgate.NotDraining {
		p.m.env.AfterFunc(limit, func() {
			if p.ext.gate.ChangeDrain(id, ackgate.Draining, ackgate.DrainPaused) {
				p.m.env.AfterFunc(drainPause, func() { p.ext.gate.ChangeDrain(id, ackgate.DrainPaused, ackgate.NotDraining) })
				p.m.env.Go("wake held writes", p.wake)
			}
		})
	}
	return before != ackgate.DrainPaused
}

// joinRemovesLeader reports whether a follower's entry into the ISR completes a reassignment that
// removes this leader. The caller holds mu.
func (p *Partition) joinRemovesLeader(joining int32) bool {
	s := &p.state
	if !slices.Contains(s.Removing, s.Leader) {
		return false
	}
	awaited := s.Adding
	if len(s.Adding) < len(s.Removing) { // as in election.Builder
		awaited = s.Replicas
	}
	return !slices.ContainsFunc(awaited, func(id int32) bool {
		return id != joining && !slices.Contains(s.ISR, id) && !slices.Contains(s.Removing, id)
	})
}

// drainForReassignment reports whether every possible successor has the acknowledged records, and the
// gate is closed. The high watermark does not show that, since it stands still below
// min.insync.replicas. The caller holds isrMu, and mu for reading.
func (p *Partition) drainForReassignment(joining *isr.Follower) bool {
	replicatedTo := joining.LogEnd
	for _, f := range p.leader.Followers() {
		if p.leader.InISR(f.ID) && !slices.Contains(p.state.Removing, f.ID) {
			replicatedTo = min(replicatedTo, f.LogEnd)
		}
	}
	lagMax := p.m.cfg.ReplicaLagMax
	if replicatedTo < p.ext.gate.Needed() && !joining.IsCaughtUp(p.log.current.EndOffset(), p.m.env.Monotonic(), lagMax) {
		return false // a drain would hold the writes for longer than acks=all does
	}
	return p.drain(max(lagMax, releaseDrain)) && replicatedTo >= p.ext.gate.Needed()
}

// acksAllTopics are the internal topics, which only brokers write to, always with acks=all.
var acksAllTopics = []string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__share_dead_letters", "__remote_log_metadata"}

// logLostAcknowledged warns if a truncation has discarded records that this broker has acknowledged, or
// may have before a crash. The caller holds mu.
func (p *Partition) logLostAcknowledged(newEnd int64) {
	acknowledged, recovered := p.ext.gate.Truncated(newEnd)
	if acknowledged+recovered == 0 {
		return
	}
	logger := p.m.env.Logger().With("topic", p.Topic, "partition", p.Index, "offset", newEnd,
		"count", max(acknowledged, recovered), "leader", p.state.Leader, "leaderEpoch", p.state.LeaderEpoch)
	if acknowledged > 0 {
		logger.Warn("Discarded records that were accepted with acks=1 or acks=0, because the new leader lacks them; " +
			"use acks=all to survive a leader change")
		return
	}
	if slices.Contains(acksAllTopics, p.Topic) {
		logger.Info("Discarded records from before a crash that the new leader lacks")
		return
	}
	logger.Warn("Discarded records from before a crash that the new leader lacks; any that were written with acks=1 are lost")
}

// logUnconfirmed warns at a shutdown of the records that the next process may discard without knowing
// that they were acknowledged.
func (m *Manager) logUnconfirmed() {
	var unconfirmed []TopicPartition
	for _, p := range m.All() {
		if p.Log() != nil && p.ext.gate.IsUnconfirmed(p.HighWatermark()) {
			unconfirmed = append(unconfirmed, p.Name())
		}
	}
	if len(unconfirmed) > 0 {
		m.env.Logger().Warn("Shutting down with uncommitted records that were accepted with acks=1 or acks=0, which the next leader may lack; "+
			"use acks=all to survive a leader change", eventlog.Partitions(unconfirmed)...)
	}
}
