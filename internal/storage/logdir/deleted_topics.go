package logdir

import (
	"errors"

	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A topic's data goes when the broker replays the committed record of its deletion. That the metadata lacks a topic
// proves nothing, because the metadata may be what is wrong. Only the topic id in a log's directory counts, and
// never its name, which another topic may have by now.

// DeleteLogsOf deletes the loaded logs of topics that were deleted while the broker was down. No replica may use them.
func (m *Manager) DeleteLogsOf(deleted map[uuid.UUID]bool) error {
	var errs []error
	for _, e := range m.all() {
		if tp, id := e.log.TopicPartition(), e.log.TopicID(); deleted[id] {
			const reason = "the topic was deleted while this broker was down"
			m.DeleteKeptFiles(tp, id)
			m.DeleteSetAside(tp, id, reason)
			errs = append(errs, m.remove(tp, e.future, layout.DeleteDirSuffix, reason))
		}
	}
	return errors.Join(errs...)
}

// DeleteStraysOf deletes the stray logs of deleted topics, in a job. A stray log without a topic id stays, such as the
// records that a failback has set aside.
func (m *Manager) DeleteStraysOf(deleted map[uuid.UUID]bool) {
	if len(deleted) > 0 {
		m.kept.DeleteTopics(deleted, m.dynamic.Load().deleteDelay)
	}
}
