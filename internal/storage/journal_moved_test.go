package storage_test

import (
	"testing"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestALogThatIsMovedByHandAfterACrash(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*managed)
		adjust  func(*logdir.ManagerOptions)
		records int64 // the loss of any must be reported
	}{
		"to a directory that is loaded later": {records: journaledBatches},
		"to a directory that is loaded first": {records: journaledBatches, adjust: func(o *logdir.ManagerOptions) {
			o.Directories[0], o.Directories[1] = o.Directories[1], o.Directories[0]
		}},
		"to a directory that was shut down cleanly": {records: journaledBatches, change: func(m *managed) {
			m.must(m.node.Disk().WriteFile("/b/"+layout.CleanShutdownFile, []byte(`{"version":0,"brokerEpoch":7}`), 0o644))
		}},
		"with a marker that names no journal": {records: journaledBatches, change: func(m *managed) {
			m.must(m.node.Disk().RemoveFile("/b/t-0/" + layout.JournalOwner(uuid.UUID{1})))
		}},
		"from a directory that is given up": {adjust: func(o *logdir.ManagerOptions) { o.Directories = o.Directories[1:] }},
	} {
		t.Run(name, func(t *testing.T) {
			m := crashedWithJournal(t)
			m.node = m.node.Restart()
			m.do(func() { m.must(m.node.FS().Rename("/a/t-0", "/b/t-0")) })
			if c.change != nil {
				c.change(m)
			}
			conditions := condition.NewSet(m.node.Now)
			m.open(func(o *logdir.ManagerOptions) {
				withJournal(o)
				if o.Conditions = conditions; c.adjust != nil {
					c.adjust(o)
				}
			})
			if got := m.Log(journaledPartition).EndOffset(); got != c.records {
				t.Errorf("the log has %d records, want %d", got, c.records)
			}
			if lost := c.records < journaledBatches; m.LostRecords() != lost || (len(conditions.All()) > 0) != lost {
				t.Errorf("LostRecords is %t, and the conditions are %v", m.LostRecords(), conditions.All())
			}
		})
	}
}
