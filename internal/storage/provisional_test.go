package storage

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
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
	kept, expiring, stray := TopicPartition{"kept", 0}, TopicPartition{"expiring", 0}, TopicPartition{"stray", 0}
	defaults := topicSettings(nodeSettings(t))("")
	m := newManaged(t, nil)
	write := func(l *Log) {
		b := record.NewBuilder(0, record.None)
		b.SetProducer(7, 0, 0)
		b.Append(m.node.Now().Add(-8*24*time.Hour).UnixMilli(), []byte("key"), []byte("value"))
		batch, err := b.Build()
		m.must(err)
		m.must(l.AppendAsFollower(batch))
		l.SetHighWatermark(1)
	}
	m.do(func() {
		for _, tp := range []TopicPartition{kept, expiring, stray} {
			write(m.create(tp, 1, 1))
			future, err := m.OpenFuture(tp, "/b", defaults)
			m.must(err)
			write(future)
		}
		m.must(m.NoteHighWatermarks())
	})
	m.restart(nil)
	expect := func(tp TopicPartition, start int64, producers int) {
		t.Helper()
		for _, l := range []*Log{m.Log(tp), m.Future(tp)} {
			if l.StartOffset() != start || len(l.Producers()) != producers {
				t.Errorf("%s starts at %d with %d producers, want %d with %d", l.dir, l.StartOffset(), len(l.Producers()), start, producers)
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
		m.Configure(stray.Topic, defaults)
	})
	m.w.RunFor(time.Hour)
	expect(kept, 0, 0)
	expect(expiring, 1, 0)
	expect(stray, 0, 1)
}

// The leader epochs below the first local segment may describe records in remote storage.
func TestAnUnclaimedLogKeepsItsLeaderEpochs(t *testing.T) {
	const path, epochs = "/a/t-0/" + LeaderEpochFile, "0\n2\n0 0\n1 50\n"
	m := newManaged(t, nil)
	m.restart(func() {
		batch := record.Batch(someBatch(t, nil))
		batch.SetBaseOffset(100)
		batch.SetLeaderEpoch(1)
		m.must(m.fsys.Mkdir("/a/t-0", 0o755))
		m.must(env.WriteFileAtomic(m.fsys, "/a/t-0/"+offsetName(100, logSuffix), batch, 0o644))
		m.must(env.WriteFileAtomic(m.fsys, path, []byte(epochs), 0o644))
	})
	m.w.RunFor(time.Hour)
	m.restart(func() {
		if got, err := env.ReadFile(m.fsys, path); string(got) != epochs {
			t.Errorf("the checkpoint is %q, %v", got, err)
		}
	})
}

func TestAnUnusualRetentionIsNeverZero(t *testing.T) {
	for text, want := range map[string]int64{"-1 ": -1, " 5000": 5000, "": -1, "7d": -1} {
		settings := indexedSettings(t)
		settings.Own["retention.ms"], settings.Own["retention.bytes"] = text, text
		if c := LogConfigFrom(settings, 0); c.RetentionMs != want || c.RetentionBytes != want {
			t.Errorf("%q: %d ms, %d bytes", text, c.RetentionMs, c.RetentionBytes)
		}
	}
}
