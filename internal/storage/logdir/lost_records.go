package logdir

import (
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// LostRecords reports whether Load found that a log is missing, or is shorter than it was at the
// clean shutdown. The broker must then register as if it had crashed, so that the controller
// removes it from the ISRs and the eligible leader replicas.
func (m *Manager) LostRecords() bool { return m.lostRecords.Load() }

// FollowsCrash reports whether loading has found logs that were not closed by a clean shutdown.
func (m *Manager) FollowsCrash() bool { return m.followsCrash.Load() }

// checkLostRecords compares the loaded logs with the recovery point checkpoint, which after a clean
// shutdown holds the log end offsets. If records are missing, it removes the clean-shutdown marker
// right away. The caller rewrites the checkpoint next, which erases the evidence, and a crash after
// that must not leave a directory that looks clean.
func (ld *directoryLoad) checkLostRecords() error {
	if !ld.clean {
		return nil
	}
	m, ends, lost := ld.m, map[storage.TopicPartition]int64{}, 0
	for _, l := range m.logsIn(ld.d) {
		ends[l.TopicPartition()] = l.EndOffset()
	}
	for tp, end := range ld.offsets.recoveryPoints {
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
