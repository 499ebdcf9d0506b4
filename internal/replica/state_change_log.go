package replica

import (
	"context"
	"log/slog"
)

// The calls in this file go to state.change.logger, at DEBUG: one line for each partition.

func (p *Partition) logState(s State, newEpoch bool) {
	if log := p.m.env.Logger(); log.Enabled(context.Background(), slog.LevelDebug) {
		log.Debug("Applied partition state", "topic", p.Topic, "partition", p.Index,
			"leader", s.Leader, "leaderEpoch", s.LeaderEpoch, "newLeaderEpoch", newEpoch,
			"partitionEpoch", s.PartitionEpoch, "replicas", s.Replicas, "isr", s.ISR)
	}
}

func (p *Partition) logDeleted() {
	p.m.env.Logger().Debug("Deleted replica", "topic", p.Topic, "partition", p.Index, "topicId", p.ID)
}

func (m *Manager) logOpenFailure(tp TopicPartition, err error) {
	m.env.Logger().Debug("Cannot open log", "topic", tp.Topic, "partition", tp.Partition, "error", err)
}

// logLaggingFollower is called with followersMu held.
func (p *Partition) logLaggingFollower(f *follower, leaderEnd int64) {
	p.m.env.Logger().Debug("Proposing to shrink the ISR", "topic", p.Topic, "partition", p.Index,
		"follower", f.id, "followerEndOffset", f.logEnd, "leaderEndOffset", leaderEnd)
}

// logISRResult is called with mu held.
func (p *Partition) logISRResult() {
	p.m.env.Logger().Debug("Controller accepted the ISR", "topic", p.Topic, "partition", p.Index,
		"isr", p.state.ISR, "partitionEpoch", p.state.PartitionEpoch)
}

// logTruncation is called with mu held.
func (p *Partition) logTruncation(oldEnd, newEnd int64, reason string) {
	p.m.env.Logger().Debug("Resetting a follower's log end offset", "topic", p.Topic, "partition", p.Index,
		"from", oldEnd, "to", newEnd, "leader", p.state.Leader, "leaderEpoch", p.state.LeaderEpoch, "reason", reason)
}
