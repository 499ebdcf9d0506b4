package replica

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/kerr"
)

// meanwhile is a logger that does something while a log is made: when the log says that it was created, and the partition is not to be found yet.
type meanwhile struct {
	slog.Handler
	do func()
}

func (h *meanwhile) Enabled(context.Context, slog.Level) bool { return true }

func (h *meanwhile) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "Created log") {
		h.do()
	}
	return nil
}

// If a directory fails while a replica is being created, Offline cannot find the replica yet. The
// replica must end up offline anyway.
func TestDirectoryFailsDuringReplicaCreation(t *testing.T) {
	h, broken, dir := &meanwhile{Handler: slog.DiscardHandler}, "", t.TempDir()
	m := newTestManager(t, brokenEnv{real.New(real.Options{Logger: slog.New(h)}), &broken}, dir, func(func() bool) {})
	h.do = func() {
		broken = dir
		if _, err := m.logs.Log(TopicPartition{Topic: "t"}).AppendAsLeader(records(1), 0, AppendOptions{}); err == nil {
			t.Error("the disk is not broken")
		}
		for len(m.logs.DirectoryIDs()) > 0 {
			runtime.Gosched()
		}
	}
	p := m.create("t", 1, 1)
	if p.IsLeader() || p.Log() != nil {
		t.Error("the partition is in service")
	}
	if _, err := m.CoordinatorLog("t", 0); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("its log: %v", err)
	}
	must(t, m.Close())
	m.logs.Abandon()
}

// An image that is being applied when everything ends leaves no partition in service.
func TestCloseDuringReplicaCreation(t *testing.T) {
	h := &meanwhile{Handler: slog.DiscardHandler}
	m := newTestManager(t, real.New(real.Options{Logger: slog.New(h)}), t.TempDir(), func(func() bool) {})
	var first sync.Once
	var closing sync.WaitGroup
	h.do = func() {
		first.Do(func() { closing.Go(func() { must(t, m.Close()) }) })
		for !m.closed.Load() {
			runtime.Gosched()
		}
	}
	m.replay(brokerRecord(1), topicRecord("t", 1), partitionRecord(1, 1), topicRecord("u", 2), partitionRecord(2, 1))
	closing.Wait()
	for _, p := range m.All() {
		if p.IsLeader() {
			t.Errorf("%s is still in service", p.Name())
		}
	}
	must(t, m.logs.Shutdown(1))
}
