package replica

import (
	"slices"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// A replica that was away during a DeleteRecords can be elected for its more complete log. The record of
// that election then names the deletion, and the replica repeats it before it serves a request.

// repeatDeletion runs before the state of a new leader epoch applies. The caller holds mu.
func (p *Partition) repeatDeletion(s State) {
	if s.Leader != p.m.cfg.NodeID || !p.log.isOnline() {
		return
	}
	log, deletion := p.log.current, p.m.Image().Topics.ByID(p.ID).UncleanElection(p.Index).Deletion
	if deletion.Offset <= log.StartOffset() {
		return
	}
	offset, epochs := min(deletion.Offset, log.EndOffset()), log.Extent().Epochs
	if i := slices.IndexFunc(epochs, func(e checkpoint.EpochStart) bool { return e.Epoch > deletion.LastEpoch }); i >= 0 {
		offset = min(offset, epochs[i].Start)
	}
	if offset <= log.StartOffset() {
		return
	}
	if !slices.ContainsFunc(epochs, func(e checkpoint.EpochStart) bool { return e.Epoch == deletion.LastEpoch }) {
		p.m.env.Logger().Warn("Keeping records below an offset up to which another replica has deleted, because an unclean election "+
			"may have given these offsets to new records; if they are the old ones, run delete-records", "partition", p.Name(), "offset", offset)
		return
	}
	log.SetHighWatermark(max(log.HighWatermark(), offset)) // only committed records are ever deleted
	if err := log.AdvanceStartFor(offset, "the other replicas had deleted the records while this one was away"); err != nil {
		p.m.env.Logger().Error("Cannot repeat a deletion that this replica has missed; check the disk, then run delete-records",
			"partition", p.Name(), "offset", offset, "error", err)
		return
	}
	p.m.repeatedDeletions = append(p.m.repeatedDeletions, p.Name())
}

// checkpointRepeatedDeletions makes those deletions durable, with one write for each log directory. The caller holds applyMu.
func (m *Manager) checkpointRepeatedDeletions() {
	m.logs.CheckpointLogStarts(m.repeatedDeletions)
	m.repeatedDeletions = nil
}
