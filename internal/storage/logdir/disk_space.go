package logdir

import "github.com/ottla-io/ottla/internal/storage/space"

// ApplyRetention runs the retention check soon, without waiting for its interval.
func (m *Manager) ApplyRetention() {
	m.queue.Post("free disk space", func() {
		m.deleteOldSegments()
		m.events.flush()
	})
}

// removeLater removes the renamed directory of a deleted log after log.segment.delete.delay.ms, or
// as soon as its disk is full.
func (m *Manager) removeLater(path string) {
	m.opts.Space.Volume(path).RemoveAfter(m.env, m.dynamic.Load().deleteDelay, func() { m.removeSubdir(path) })
}

// canCheckpoint reports whether a directory has the space for a periodic checkpoint. Without it the
// old file stays, as if the interval were longer. Waiting for space would hold up retention.
func (m *Manager) canCheckpoint(d *directory) bool {
	return m.opts.Space.Volume(d.Path).Allows(space.Essential)
}
