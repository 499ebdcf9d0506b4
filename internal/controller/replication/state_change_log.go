package replication

import (
	"context"
	"log/slog"
)

// The logging package assigns the messages of every file with this name to state.change.logger.
// The replay messages are written for every partition, so their functions check the level before
// they build any attributes.

func (m *Manager) logPartition(t *Topic, id int32, p *partition) {
	if m.logger.Enabled(context.Background(), slog.LevelDebug) {
		m.logger.Debug("Replayed partition",
			"topic", t.Name, "partition", id, "replicas", p.Replicas, "isr", p.ISR, "leader", p.Leader,
			"leaderEpoch", p.LeaderEpoch, "partitionEpoch", p.PartitionEpoch)
	}
}

func (m *Manager) logPartitionChange(t *Topic, id int32, prev, next *partition) {
	if m.logger.Enabled(context.Background(), slog.LevelDebug) {
		m.logger.Debug("Replayed partition change", "topic", t.Name, "partition", id, "change", next.Diff(prev))
	}
}
