package logdir

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Two directories can hold a log of the same partition. This happens if one directory is offline
// while the topic is recreated, or while the replica is reassigned away and back, or if it is left out
// of log.dirs for a while, so that a new log is created in another directory. Only the metadata says which log is the right one. Loading
// therefore keeps the second log in Manager.duplicates, and RenameStrays decides once the metadata
// is known.

// Assignment is what the metadata says of this broker's replica of a partition.
type Assignment struct {
	Directory     uuid.UUID
	IsSoleReplica bool
}

// resolveDuplicates keeps one log of each partition, and renames the others as strays. keep and
// assigned are the arguments of RenameStrays.
func (m *Manager) resolveDuplicates(
	keep func(storage.TopicPartition, uuid.UUID) bool, assigned func(storage.TopicPartition) Assignment,
) error {
	m.mu.Lock()
	duplicates := m.duplicates
	m.duplicates = nil
	m.mu.Unlock()
	var errs []error
	for _, e := range duplicates {
		tp := e.log.TopicPartition()
		current := m.entry(tp)
		if !keep(tp, e.log.TopicID()) || current != nil && !e.supersedes(current, assigned(tp)) {
			path := filepath.Join(e.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.StrayDirSuffix))
			reason := reasonDuplicate
			if current == nil {
				reason = reasonUnassigned
			}
			m.events.log(strayRenamed, tp, reason, "dir", path)
			errs = append(errs, e.log.MoveTo(path))
			m.noteRename(path, reason)
			if current != nil {
				m.warnOfSecondLog(current.log, e.log)
			}
			continue
		}
		// The duplicate wins, and replaces the log that was registered first.
		errs = append(errs, m.remove(tp, currentLog, layout.StrayDirSuffix, reasonDuplicate), m.add(e.log, e.dir, currentLog))
		if current != nil {
			m.warnOfSecondLog(e.log, current.log)
		}
	}
	return errors.Join(errs...)
}

// warnOfSecondLog logs both logs' offsets if the stray one has records of the same topic. Each partition gets
// a line, because the operator must choose for each.
func (m *Manager) warnOfSecondLog(served, stray *storage.Log) {
	if served.HasOtherTopicID(stray) || stray.EndOffset() == stray.StartOffset() {
		return
	}
	m.env.Logger().Warn("Two directories had a log of one partition; the stray log may be the only copy "+
		"of its records. To serve it instead, copy it, shut down the brokers of all replicas, and on each move servedDir out of its log directory "+
		"and rename strayDir to the partition's name",
		"partition", served.TopicPartition(),
		"servedDir", served.Dir(), "servedStartOffset", served.StartOffset(), "servedEndOffset", served.EndOffset(),
		"strayDir", stray.Dir(), "strayStartOffset", stray.StartOffset(), "strayEndOffset", stray.EndOffset())
}

// supersedes reports whether e should be kept instead of other, a log of the same partition. A sole replica's log
// that has never had a record loses to one that has; a follower would truncate those records to match an empty leader. Otherwise the log in
// the assigned directory wins. If neither is there, the log with the later leader epoch wins, and then the longer one.
func (e *entry) supersedes(other *entry, assigned Assignment) bool {
	if isUsed := e.log.EndOffset() > 0; assigned.IsSoleReplica && isUsed != (other.log.EndOffset() > 0) {
		return isUsed
	}
	if e.dir.ID == assigned.Directory || other.dir.ID == assigned.Directory {
		return e.dir.ID == assigned.Directory
	}
	return cmp.Or(cmp.Compare(e.log.LatestEpoch(), other.log.LatestEpoch()),
		cmp.Compare(e.log.EndOffset(), other.log.EndOffset())) > 0
}
