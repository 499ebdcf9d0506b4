package storage_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// restart shuts the manager down cleanly, runs between if it is not nil, and loads the logs again.
func (m *managed) restart(between func()) {
	m.t.Helper()
	m.do(func() {
		m.must(m.Shutdown(1))
		if between != nil {
			between()
		}
	})
	m.open(nil)
}

// A broker may wait for its quorum for any length of time. The default retention and producer expiry
// must not touch its logs meanwhile, nor a log that the metadata never claims.
func TestNothingExpiresBeforeTheMetadataClaimsALog(t *testing.T) {
	kept, expiring, stray := storage.TopicPartition{Topic: "kept",
		Partition: 0}, storage.TopicPartition{Topic: "expiring", Partition: 0}, storage.TopicPartition{Topic: "stray", Partition: 0}
	defaults := storagetest.TopicSettings(storagetest.NodeSettings(t))("")
	m := newManaged(t, nil)
	write := func(l *storage.Log) {
		b := record.NewBuilder(0, record.None)
		b.SetProducer(7, 0, 0)
		b.Append(m.node.Now().Add(-8*24*time.Hour).UnixMilli(), []byte("key"), []byte("value"))
		batch, err := b.Build()
		m.must(err)
		m.must(l.AppendAsFollower(batch))
		l.SetHighWatermark(1)
	}
	m.do(func() {
		for _, tp := range []storage.TopicPartition{kept, expiring, stray} {
			write(m.create(tp, 1, 1))
			future, err := m.OpenFuture(tp, "/b", defaults)
			m.must(err)
			write(future)
		}
		m.must(m.CheckpointHighWatermarks())
	})
	m.restart(nil)
	expect := func(tp storage.TopicPartition, start int64, producers int) {
		t.Helper()
		for _, l := range []*storage.Log{m.Log(tp), m.Future(tp)} {
			if l.StartOffset() != start || len(l.Producers()) != producers {
				t.Errorf("%s starts at %d with %d producers, want %d with %d",
					l.Dir(), l.StartOffset(), len(l.Producers()), start, producers)
			}
		}
	}
	m.w.RunFor(time.Hour)
	expect(kept, 0, 1)
	expect(expiring, 0, 1)

	m.do(func() {
		m.create(kept, 1, 1)
		_, err := m.Open(expiring, uuid.UUID{1}, uuid.UUID{1}, defaults)
		m.must(err)
		if _, err := m.Open(stray, uuid.UUID{2}, uuid.UUID{1}, defaults); !errors.Is(err, kerr.InconsistentTopicId) {
			t.Errorf("opening the log of another topic id: %v", err)
		}
		m.Configure(stray.Topic, int(stray.Partition)+1, defaults)
	})
	m.w.RunFor(time.Hour)
	expect(kept, 0, 0)
	expect(expiring, 1, 0)
	expect(stray, 0, 1)
}

// The leader epochs below the first local segment may describe records in remote storage.
func TestAnUnclaimedLogKeepsItsLeaderEpochs(t *testing.T) {
	const path, epochs = "/a/t-0/" + layout.LeaderEpochFile, "0\n2\n0 0\n1 50\n"
	m := newManaged(t, nil)
	m.restart(func() {
		batch := record.Batch(someBatch(t, nil))
		batch.SetBaseOffset(100)
		batch.SetLeaderEpoch(1)
		m.must(m.node.FS().Mkdir("/a/t-0", 0o755))
		m.must(env.WriteFileAtomic(m.node.FS(), "/a/t-0/"+layout.OffsetName(100, layout.LogSuffix), batch, 0o644))
		m.must(env.WriteFileAtomic(m.node.FS(), path, []byte(epochs), 0o644))
	})
	m.w.RunFor(time.Hour)
	m.restart(func() {
		if got, err := env.ReadFile(m.node.FS(), path); string(got) != epochs {
			t.Errorf("the checkpoint is %q, %v", got, err)
		}
	})
}

func TestAnUnusualRetentionIsNeverZero(t *testing.T) {
	for text, want := range map[string]int64{"-1 ": -1, " 5000": 5000, "": -1, "7d": -1} {
		settings := indexedSettings(t)
		settings.Own["retention.ms"], settings.Own["retention.bytes"] = text, text
		if c := storage.LogConfigFrom(settings, 0); c.RetentionMs != want || c.RetentionBytes != want {
			t.Errorf("%q: %d ms, %d bytes", text, c.RetentionMs, c.RetentionBytes)
		}
	}
}
