package logdir

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// withManager runs fn on a loaded Manager in the simulator, and later after ten more minutes.
func withManager(t *testing.T, fn, later func(*Manager)) {
	t.Helper()
	w := sim.NewWorld(1, sim.Options{})
	node, n, done := w.NewNode("n"), storagetest.NodeSettings(t), false
	o := ManagerOptionsFrom(n)
	o.Settings, o.Directories = storagetest.TopicSettings(n), []DirectoryOptions{{Path: "/a", ID: uuid.UUID{1}}}
	node.Go("test", func() {
		if err := node.FS().MkdirAll("/a", 0o755); err != nil {
			t.Fatal(err)
		}
		m, err := OpenManager(node, o)
		if err != nil {
			t.Fatal(err)
		}
		m.Load(func(error) {
			fn(m)
			node.AfterFunc(10*time.Minute, func() { later(m); done = true })
		})
	})
	if !w.RunUntil(time.Hour, func() bool { return done }) {
		t.Fatal("the test did not run")
	}
}

// Deleted topics leave no state behind, even on a node that never compacts.
func TestDeletedTopicsAreForgotten(t *testing.T) {
	withManager(t, func(m *Manager) {
		for i := range int32(50) {
			tp := storage.TopicPartition{Topic: "t", Partition: i}
			_, err := m.Open(tp, uuid.UUID{1}, uuid.UUID{1}, m.opts.Settings("t"))
			if err := errors.Join(err, m.Delete(tp)); err != nil {
				t.Error(err)
			}
		}
	}, func(m *Manager) {
		err := m.CheckpointHighWatermarks() // package replica normally calls this
		if left := m.dirs[0].staleEntries; len(left) > 0 || err != nil {
			t.Errorf("of deleted topics there are still %v (%v)", left, err)
		}
	})
}

// Directory preferences for partitions that never appear are bounded.
func TestPreferencesAreBounded(t *testing.T) {
	withManager(t, func(m *Manager) {
		for i := range int32(2 * maxPreferred) {
			m.Prefer(storage.TopicPartition{Topic: "nowhere", Partition: i}, "/b")
		}
	}, func(m *Manager) {
		if n := len(m.preferred); n != maxPreferred {
			t.Errorf("%d are remembered", n)
		}
	})
}
