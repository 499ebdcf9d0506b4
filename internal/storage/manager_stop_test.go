package storage_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// atMessage calls a function the first time that a message with the prefix is logged.
type atMessage struct {
	slog.Handler
	prefix string
	once   sync.Once
	call   func()
}

func (h *atMessage) Enabled(context.Context, slog.Level) bool { return true }

func (h *atMessage) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, h.prefix) {
		h.once.Do(h.call)
	}
	return nil
}

// A shutdown during loading leaves the clean-shutdown marker as it was. It must not add one,
// because the remaining logs have not been recovered.
func TestShutdownWhileLoading(t *testing.T) {
	for _, clean := range []bool{false, true} {
		dir := t.TempDir()
		m := openManager(t, dir)
		settings := storagetest.TopicSettings(storagetest.NodeSettings(t))("")
		for i := range 3 {
			l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: int32(i)}, uuid.UUID{1}, uuid.Zero, settings)
			if err == nil {
				_, err = l.AppendAsLeader(someBatch(t, []byte("value")), 0, storage.AppendOptions{ProduceVersion: 9})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if clean {
			if err := m.Shutdown(5); err != nil {
				t.Fatal(err)
			}
		}
		m.Abandon()
		before, err := checkpoint.ReadOffsets(storagetest.RealFS(), dir+"/"+layout.RecoveryPointCheckpoint)
		if err != nil {
			t.Fatal(err)
		}

		interruptLoad(t, dir)
		if _, marked, err := checkpoint.ReadCleanShutdown(storagetest.RealFS(), dir); err != nil || marked != clean {
			t.Errorf("clean shutdown before: %t, after an interrupted start: %t, %v", clean, marked, err)
		}
		after, err := checkpoint.ReadOffsets(storagetest.RealFS(), dir+"/"+layout.RecoveryPointCheckpoint)
		if err != nil || len(after) != len(before) {
			t.Errorf("recovery points before %v, after %v, %v", before, after, err)
		}
		m = openManager(t, dir)
		for i := range 3 {
			if l := m.Log(storage.TopicPartition{Topic: "t", Partition: int32(i)}); l == nil || l.EndOffset() != 1 {
				t.Errorf("clean %t: partition %d is not what it was", clean, i)
			}
		}
		m.Abandon()
	}
}

// interruptLoad shuts a manager down when it has loaded its first log.
func interruptLoad(t *testing.T, dir string) {
	t.Helper()
	var m *logdir.Manager
	down := make(chan error, 1)
	first := &atMessage{Handler: slog.DiscardHandler, prefix: "Loaded log", call: func() {
		go func() { down <- m.Shutdown(6) }()
		for !m.Stopped() {
			time.Sleep(time.Millisecond) // Shutdown is running in another goroutine
		}
	}}
	n := storagetest.NodeSettings(t)
	o := logdir.ManagerOptionsFrom(n)
	o.Directories, o.Settings, o.RecoveryThreads = []logdir.DirectoryOptions{{Path: dir}}, storagetest.TopicSettings(n), 1
	o.LoadsWidely = false
	m, err := logdir.OpenManager(real.New(real.Options{Logger: slog.New(first)}), o)
	if err != nil {
		t.Fatal(err)
	}
	loaded := make(chan error, 1)
	m.Load(func(err error) { loaded <- err })
	if err := <-loaded; err == nil {
		t.Error("the load was not interrupted")
	}
	if err := <-down; err != nil {
		t.Error(err)
	}
}
