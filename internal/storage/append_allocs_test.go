package storage_test

import (
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Neither a leader's nor a follower's append allocates, however many records it has.
func TestAppendsDoNotAllocate(t *testing.T) {
	m := openManager(t, t.TempDir())
	defer m.Abandon()
	l, err := m.Open(storage.TopicPartition{Topic: "t"}, uuid.UUID{1}, uuid.Zero,
		config.Topic{Layers: config.Layers{Node: storagetest.NodeSettings(t)}})
	if err != nil {
		t.Fatal(err)
	}
	builder := record.NewBuilder(0, record.None)
	for range 100 {
		builder.Append(l.Env().Now().UnixMilli(), []byte("key"), make([]byte, 100))
	}
	batch, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	for name, appendOnce := range map[string]func() error{
		"leader": func() error {
			batch.SetBaseOffset(0)
			_, err := l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
			return err
		},
		"follower": func() error {
			batch.SetBaseOffset(l.EndOffset())
			return l.AppendAsFollower(batch)
		},
	} {
		allocs := testing.AllocsPerRun(200, func() {
			if err := appendOnce(); err != nil {
				t.Fatal(err)
			}
		})
		if allocs != 0 {
			t.Errorf("%s: %v allocations for an append", name, allocs)
		}
	}
}
