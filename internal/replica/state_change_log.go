package replica

import (
	"context"
	"log/slog"

	"github.com/ottla-io/ottla/internal/replica/isr"
)

// This file holds the DEBUG messages about single partitions. The log handler recognizes the file's
// name, and assigns them to the logger state.change.logger.

func (p *Partition) logState(s State, newEpoch bool) {
	if logger := p.m.env.Logger(); logger.Enabled(context.Background(), slog.LevelDebug) {
		logger.Debug("Applied partition state", "topic", p.Topic, "partition", p.Index,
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

// logLaggingFollower logs a follower that is proposed to leave the ISR. The caller holds
// isrMu.
func (p *Partition) logLaggingFollower(f *isr.Follower, leaderEnd int64) {
	p.m.env.Logger().Debug("Proposing to shrink the ISR", "topic", p.Topic, "partition", p.Index,
		"follower", f.ID, "followerEndOffset", f.LogEnd, "leaderEndOffset", leaderEnd)
}

// logISRResult logs the ISR that the controller has accepted. The caller holds mu.
func (p *Partition) logISRResult() {
	p.m.env.Logger().Debug("Controller accepted the ISR", "topic", p.Topic, "partition", p.Index,
		"isr", p.state.ISR, "partitionEpoch", p.state.PartitionEpoch)
}

// logTruncation logs why a follower's log end offset is reset. The caller holds mu.
func (p *Partition) logTruncation(oldEnd, newEnd int64, reason string) {
	p.m.env.Logger().Debug("Resetting a follower's log end offset", "topic", p.Topic, "partition", p.Index,
		"from", oldEnd, "to", newEnd, "leader", p.state.Leader, "leaderEpoch", p.state.LeaderEpoch, "reason", reason)
}
