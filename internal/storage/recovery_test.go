package storage_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// onSync calls fn before each sync of a file or a directory.
func onSync(fn func()) func(env.Env) env.Env {
	return func(e env.Env) env.Env {
		return wrappedEnv{e, siteFS{e.FS(), func() bool { fn(); return false }}}
	}
}

// killed returns a node that was killed and restarted, with one record in each of its logs.
func killed(t *testing.T, logs int, settings map[string]string, sync func()) *managed {
	m := newManaged(t, nil)
	topic := config.Topic{Layers: config.Layers{Node: storagetest.NodeSettings(t)}, Own: settings}
	m.do(func() {
		for i := range logs {
			l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: int32(i)}, uuid.UUID{1}, uuid.Zero, topic)
			m.must(err)
			_, err = l.AppendAsLeader(someBatch(t, []byte("first")), 0, storage.AppendOptions{ProduceVersion: 9})
			m.must(err)
		}
	})
	m.node.Kill()
	m.node, m.wrap = m.node.Restart(), onSync(sync)
	m.open(func(o *logdir.ManagerOptions) { o.Settings = func(string) config.Topic { return topic } })
	return m
}

// A start after a kill does not sync each log. The logs are flushed in the background afterwards.
func TestRecoveryLeavesSyncsForLater(t *testing.T) {
	syncs := 0
	loadedWith := map[int]int{}
	for _, logs := range []int{10, 40} {
		syncs = 0
		m := killed(t, logs, nil, func() { syncs++ })
		loadedWith[logs] = syncs
		m.w.RunFor(logdir.FirstCheck + time.Minute)
		for i := range logs {
			if l := m.Log(storage.TopicPartition{Topic: "t", Partition: int32(i)}); l.RecoveryPoint() != 1 || l.Unsynced() > 0 {
				t.Errorf("partition %d is durable up to %d, later", i, l.RecoveryPoint())
			}
		}
	}
	if loadedWith[10] != loadedWith[40] {
		t.Errorf("syncs of a start by its logs: %v", loadedWith)
	}
}

// With flush.messages=1, a duplicate of a recovered record is not acknowledged before that record
// is flushed.
func TestRecoveryHonoursFlushMessages(t *testing.T) {
	m := killed(t, 1, map[string]string{"flush.messages": "1"}, func() {})
	if l := m.Log(storage.TopicPartition{Topic: "t", Partition: 0}); l.RecoveryPoint() != 1 {
		t.Errorf("durable up to %d", l.RecoveryPoint())
	}
}

// If a recovered segment is appended to and rolled during its flush, the new records do not count
// as durable.
func TestRollDuringFlushOfRecovered(t *testing.T) {
	var meanwhile func()
	m := killed(t, 1, map[string]string{"internal.segment.bytes": "1000"}, func() {
		if fn := meanwhile; fn != nil {
			meanwhile = nil
			fn()
		}
	})
	m.do(func() {
		l := m.Log(storage.TopicPartition{Topic: "t", Partition: 0})
		meanwhile = func() {
			for i := 0; len(l.Segments()) == 1; i++ {
				_, err := l.AppendAsLeader(someBatch(t, fmt.Append(nil, i)), 0, storage.AppendOptions{ProduceVersion: 9})
				m.must(err)
			}
		}
		m.must(l.Flush())
		if p := l.CheckpointRecoveryPoint(); p != 0 || len(l.Segments()) != 2 {
			t.Errorf("%d segments, and recovery would begin at %d", len(l.Segments()), p)
		}
	})
}
