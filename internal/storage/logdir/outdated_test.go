package logdir

import (
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// usageCounter counts the calls of statfs.
type usageCounter struct {
	env.FS
	calls int
}

func (c *usageCounter) Usage(dir string) (total, usable int64, err error) {
	c.calls++
	return c.FS.Usage(dir)
}

func TestCompactionAsksForTheFreeSpaceOncePerDirectory(t *testing.T) {
	withManager(t, func(m *Manager) {
		for i := range int32(5) {
			if _, err := m.Open(storage.TopicPartition{Topic: "t", Partition: i}, uuid.UUID{1}, uuid.UUID{1}, m.opts.Settings("t")); err != nil {
				t.Error(err)
			}
		}
		counter, host := &usageCounter{FS: m.fsys}, cleanerHost{m}
		m.fsys, m.opts.SettingsCurrent = counter, func() bool { return false }
		mayCompact := host.CompactionFilter()
		for _, l := range host.Logs() {
			mayCompact(l)
		}
		if counter.calls != 1 {
			t.Errorf("%d calls of statfs for one directory", counter.calls)
		}
	}, func(*Manager) {})
}
