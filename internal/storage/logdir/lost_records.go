package logdir

import (
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// LostRecords reports whether Load found a log shorter than at its clean shutdown, or missing. The
// broker must then register as after a crash, so that it leaves the ISR and the ELR.
func (m *Manager) LostRecords() bool { return m.lostRecords.Load() }

// checkLostRecords compares the loaded logs with the log end offsets that a clean shutdown left in
// the recovery point checkpoint. After a loss it removes the clean-shutdown marker before that
// checkpoint is rewritten, so that a crash in between cannot hide the loss.
func (ld *directoryLoad) checkLostRecords() error {
	if !ld.clean {
		return nil
	}
	m, ends, lost := ld.m, map[storage.TopicPartition]int64{}, 0
	for _, l := range m.logsIn(ld.d) {
		ends[l.TopicPartition()] = l.EndOffset()
	}
	for tp, end := range ld.offsets.recovery {
		if ends[tp] < end {
			lost++
		}
	}
	if lost == 0 {
		return nil
	}
	m.env.Logger().Warn("Logs are missing or shorter than at the clean shutdown; the broker registers as after a crash",
		"dir", ld.d.Path, "logs", lost)
	m.lostRecords.Store(true)
	return checkpoint.RemoveCleanShutdown(m.fsys, ld.d.Path)
}
