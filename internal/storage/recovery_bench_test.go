package storage_test

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

// BenchmarkRecovery opens a log of 64 MB in the page cache as after kill -9.
func BenchmarkRecovery(b *testing.B) {
	const logBytes = 64 << 20
	e := real.New(real.Options{Logger: slog.New(slog.DiscardHandler)})
	cfg := storage.LogConfigFrom(storagetest.TopicSettings(storagetest.NodeSettings(b))("t"), 1<<62)
	for _, size := range []int{500, 16_000, 1_000_000} {
		b.Run(fmt.Sprint("batch=", size), func(b *testing.B) {
			o := storage.LogOptions{Dir: b.TempDir(), TopicPartition: storage.TopicPartition{Topic: "t"}, Config: cfg}
			l, err := storage.OpenLog(e, o)
			for i := int32(0); err == nil && l.Size() < logBytes; i++ {
				builder := record.NewBuilder(0, record.None)
				builder.SetProducer(1, 0, i)
				builder.Append(e.Now().UnixMilli(), nil, make([]byte, size))
				batch, _ := builder.Build()
				_, err = l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
			}
			b.SetBytes(logBytes)
			for err == nil && b.Loop() {
				if err = l.CloseFiles(); err == nil {
					l, err = storage.OpenLog(e, o)
				}
			}
			if err != nil {
				b.Fatal(err)
			}
			_ = l.CloseFiles()
		})
	}
}
