package storage_test

import (
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

func TestABatchTooLargeToRebuildIsRefusedOnlyWhereItWouldBeRebuilt(t *testing.T) {
	b := record.NewBuilder(0, record.Zstd)
	b.Append(1000, []byte("key"), make([]byte, record.MaxBuffered))
	m := newManaged(t, nil)
	batch, err := b.Build()
	m.must(err)
	m.do(func() {
		l := m.create(storage.TopicPartition{Topic: "t", Partition: 0}, 1, 1)
		for _, c := range []struct {
			compact, recompress bool
			want                error
		}{{true, false, kerr.MessageTooLarge}, {false, true, kerr.MessageTooLarge}, {false, false, nil}} {
			cfg := *l.Config()
			cfg.Compact, cfg.Recompress = c.compact, c.recompress
			l.Configure(cfg)
			if problem := expectError(l, batch, c.want); problem != "" {
				t.Errorf("%+v: %s", c, problem)
			}
		}
		if _, ok, err := l.OffsetForTimestamp(1000); !ok {
			t.Errorf("timestamp lookup: %v", err)
		}
	})
}
