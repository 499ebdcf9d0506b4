package storage_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Two directories end up with a log of the same partition if one is offline while the topic is
// recreated, or while the replica is reassigned away and back.
func TestDuplicateLogsInTwoDirectories(t *testing.T) {
	tp := storage.TopicPartition{Topic: "t"}
	for _, c := range []struct {
		topics                  [2]byte // of the logs in directories 1 and 2; the second has the later leader epoch
		current, assigned, want byte
		isSecondEmpty, isSole   bool
	}{
		{[2]byte{1, 2}, 1, 0, 1, false, false}, {[2]byte{1, 2}, 2, 0, 2, false, false},
		{[2]byte{1, 1}, 1, 1, 1, false, false}, {[2]byte{1, 1}, 1, 2, 2, false, false}, {[2]byte{1, 1}, 1, 0, 2, false, false},
		{[2]byte{1, 1}, 1, 2, 1, true, true},
		{[2]byte{1, 1}, 1, 2, 2, true, false}, // as a follower's log, the first could be truncated
	} {
		current := c.current
		w := sim.NewWorld(1, sim.Options{})
		node := w.NewNode("n")
		n := storagetest.NodeSettings(t)
		// run starts the broker with these directories online.
		run := func(online []bool, fn func(m *logdir.Manager)) {
			t.Helper()
			o := logdir.ManagerOptionsFrom(n)
			o.Settings = storagetest.TopicSettings(n)
			done := false
			node.Do("life", func() {
				for i, path := range []string{"/a", "/b"} {
					d := logdir.DirectoryOptions{Path: path, ID: uuid.UUID{byte(i + 1)}}
					if err := errors.Join(node.FS().MkdirAll(path, 0o755), node.FS().SyncDir("/")); err != nil {
						t.Error(err)
					}
					if online[i] {
						o.Directories = append(o.Directories, d)
					}
				}
				m, err := logdir.OpenManager(node, o)
				if err != nil {
					t.Error(err)
					return
				}
				m.Load(func(err error) {
					if err != nil {
						t.Errorf("load: %v", err)
					}
					fn(m)
					if err := m.Shutdown(-1); err != nil {
						t.Error(err)
					}
					done = true
				})
			})
			if !w.RunUntil(time.Minute, func() bool { return done }) {
				t.Fatal("the life has no end")
			}
		}
		for i, online := range [][]bool{{true, false}, {false, true}} {
			run(online, func(m *logdir.Manager) {
				l, err := m.Open(tp, uuid.UUID{c.topics[i]}, uuid.DirUnassigned, storagetest.TopicSettings(n)("t"))
				if err == nil && (i == 0 || !c.isSecondEmpty) {
					b := record.NewBuilder(0, record.None)
					b.Append(1, nil, []byte("value"))
					batch, _ := b.Build()
					_, err = l.AppendAsLeader(batch, int32(i), storage.AppendOptions{Origin: storage.FromCoordinator})
				}
				if err != nil {
					t.Error(err)
				}
			})
		}
		run([]bool{true, true}, func(m *logdir.Manager) {
			if c.topics[0] == c.topics[1] && !m.LostRecords() {
				t.Error("a broker with two logs of one partition would register as clean")
			}
			assigned := func(storage.TopicPartition) logdir.Assignment {
				return logdir.Assignment{Directory: uuid.UUID{c.assigned}, IsSoleReplica: c.isSole}
			}
			if err := m.RenameStrays(func(_ storage.TopicPartition, id uuid.UUID) bool { return id[0] == current },
				assigned); err != nil {
				t.Error(err)
			}
			if dir, ok := m.DirectoryOf(tp); !ok || dir[0] != c.want {
				t.Errorf("of topic %d the log in directory %v is taken, %t", current, dir, ok)
			}
		})
		run([]bool{true, true}, func(m *logdir.Manager) {
			if l, err := m.Open(tp, uuid.UUID{current}, uuid.DirUnassigned, storagetest.TopicSettings(n)("t")); err != nil ||
				l.TopicID()[0] != current {
				t.Errorf("in the life after: %v", err)
			}
		})
	}
}
