package replica

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/replica/eventlog"
)

// This file writes the INFO and higher messages of the server's log: one line for each event,
// however many partitions the event touches. The DEBUG lines for single partitions are in
// state_change_log.go. Package eventlog logs the changes of an image, and package logdir the truncations.

// ReportTruncations logs the truncations and raised log start offsets that are waiting to be
// summarized. A replica fetcher calls it at the end of each round.
func (m *Manager) ReportTruncations() { m.logs.ReportTruncations() }

// isrRemovals collects what one check for lagging followers has proposed. It maps a follower's
// broker id to the partitions whose ISR that follower is to leave.
type isrRemovals map[int32][]TopicPartition

func (r isrRemovals) log(logger *slog.Logger, reason string) {
	for _, id := range slices.Sorted(maps.Keys(r)) {
		logger.Info("Removing a lagging follower from the ISR", eventlog.Partitions(r[id], "follower", id, "reason", reason)...)
	}
}

// logLostRecords warns that a follower has truncated records below its high watermark. The caller
// holds p.mu for reading.
func (p *Partition) logLostRecords(newEnd, highWatermark int64) {
	p.m.env.Logger().Warn("Discarded committed records that the leader lacks, after setting them aside; check for an unclean election",
		"topic", p.Topic, "partition", p.Index, "offset", newEnd, "highWatermark", highWatermark,
		"leader", p.state.Leader, "leaderEpoch", p.state.LeaderEpoch)
}

// logEpochFailure logs a disk error at the start of this broker's leader epoch. The caller holds p.mu.
func (p *Partition) logEpochFailure(err error) {
	p.m.env.Logger().Error("Cannot record a new leader epoch; check the disk",
		"topic", p.Topic, "partition", p.Index, "leaderEpoch", p.state.LeaderEpoch, "error", err)
}
