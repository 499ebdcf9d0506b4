package storage_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestRecentBatchesDoNotOutliveAChangeOfTheLog(t *testing.T) {
	for name, change := range map[string]func(*storage.Log) error{
		"truncation":      func(l *storage.Log) error { return l.TruncateTo(0) },
		"full truncation": func(l *storage.Log) error { return l.TruncateFullyAndStartAt(0) },
		"leader change":   func(l *storage.Log) error { return l.AssignEpochStart(1, 1) },
		"failure":         func(l *storage.Log) error { l.Fail(errors.New("disk")); return nil },
		"close":           (*storage.Log).Close,
	} {
		t.Run(name, func(t *testing.T) {
			m := openManager(t, t.TempDir())
			defer m.Abandon()
			l, err := m.Open(storage.TopicPartition{Topic: "t"}, uuid.UUID{1}, uuid.Zero,
				config.Topic{Layers: config.Layers{Node: storagetest.NodeSettings(t)}})
			if err != nil {
				t.Fatal(err)
			}
			builder := record.NewBuilder(0, record.None)
			builder.Append(l.Env().Now().UnixMilli(), nil, []byte("value"))
			batch, err := builder.Build()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9}); err != nil {
				t.Fatal(err)
			}
			held, ok := l.ReadRecent(0, len(batch), 1)
			if !ok {
				t.Fatal("the batch is not in memory")
			}
			defer held.Release()
			if err := change(l); err != nil {
				t.Fatal(err)
			}
			if _, ok := l.ReadRecent(0, len(batch), 1); ok {
				t.Error("the batch is still read from memory")
			}
			if !bytes.Equal(held.Data, batch) {
				t.Error("the earlier reader's bytes differ from the batch")
			}
		})
	}
}
