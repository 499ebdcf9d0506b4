package replication

import (
	"context"
	"log/slog"
)

// Calls in this file log to state.change.logger. They run for every partition, so they check the
// level before they format anything.

func (m *Manager) logPartition(t *Topic, id int32, p *partition) {
	if m.log.Enabled(context.Background(), slog.LevelDebug) {
		m.log.Debug("Replayed partition",
			"topic", t.Name, "partition", id, "replicas", p.Replicas, "isr", p.ISR, "leader", p.Leader,
			"leaderEpoch", p.LeaderEpoch, "partitionEpoch", p.PartitionEpoch)
	}
}

func (m *Manager) logPartitionChange(t *Topic, id int32, prev, next *partition) {
	if m.log.Enabled(context.Background(), slog.LevelDebug) {
		m.log.Debug("Replayed partition change", "topic", t.Name, "partition", id, "change", next.Diff(prev))
	}
}

func (m *Manager) logRejectedISR(t *Topic, id, brokerID int32, err error) {
	m.log.Debug("Rejected ISR change", "topic", t.Name, "partition", id, "broker", brokerID, "error", err)
}
