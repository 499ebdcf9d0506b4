package logdir

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/storage"
)

// CheckpointLogStarts makes the log start offsets of the partitions durable now, unless
// ottla.deletion.guard.enable is off. A directory whose file cannot be written goes offline.
func (m *Manager) CheckpointLogStarts(partitions []storage.TopicPartition) {
	if !m.opts.CheckStarts {
		return
	}
	var written []*directory
	for _, tp := range partitions {
		e := m.entry(tp)
		if e == nil || slices.Contains(written, e.dir) || m.Stopped() || !m.canCheckpoint(e.dir) {
			continue
		}
		written = append(written, e.dir)
		if err := m.writeLogStarts(e.dir); err != nil {
			m.fail(e.dir, err)
		}
	}
}

// prepareLogStarts spares writeLogStarts two fsyncs in series for each log whose start has moved.
func (m *Manager) prepareLogStarts(d *directory) {
	moved := slices.DeleteFunc(m.logsIn(d), func(l *storage.Log) bool { return !l.StartMoved() })
	m.env.Each("prepare-log-start", createConcurrency, len(moved), func(i int) {
		_ = moved[i].PrepareStartCheckpoint() // on an error, the log takes its directory offline
	})
}

// durableStart returns a log's entry in log-start-offset-checkpoint. It first rewrites the file unless the entry is
// at least atLeast. That write lists all logs, so it serves the rest of a round of retention too.
func (m *Manager) durableStart(d *directory, tp storage.TopicPartition, atLeast int64) (int64, error) {
	if start, isListed := d.listedStart(tp); isListed && start >= atLeast {
		return start, nil
	}
	err := m.writeLogStarts(d)
	start, _ := d.listedStart(tp)
	return start, m.failOnCheckpointError(d, err)
}

func (d *directory) listedStart(tp storage.TopicPartition) (start int64, isListed bool) {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	start, isListed = d.listedStarts[tp]
	return start, isListed
}

// reportRejectedStarts warns of the loaded logs whose checkpointed start offset was ignored. The
// condition lasts until the checkpoint file is rewritten.
func (m *Manager) reportRejectedStarts(d *directory) {
	var rejected []string
	for _, l := range m.logsIn(d) {
		if offset := l.RejectedStart(); offset > 0 {
			rejected = append(rejected, fmt.Sprintf("%s starts at %d, not %d", l.TopicPartition(), l.StartOffset(), offset))
		}
	}
	if len(rejected) > 0 {
		m.opts.Conditions.Raise(condition.DoubtedLogStart, condition.Subject{Directory: d.Path}, rejected[0])
		m.env.Logger().Warn("Ignoring checkpointed log start offsets that the leader epochs contradict; check the disk",
			"dir", d.Path, "count", len(rejected), "partitions", logattr.List(rejected))
	}
}
