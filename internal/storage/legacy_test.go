package storage_test

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/check"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/uuid"
)

const legacyRecords = 64

func legacyFile(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/legacy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// readBytes returns the batches of one read.
func (m *managed) readBytes(l *storage.Log, offset int64, maxBytes int) record.Batch {
	m.t.Helper()
	s, err := l.Read(offset, maxBytes, true, math.MaxInt64)
	m.must(err)
	defer s.Release()
	b, err := s.Bytes()
	m.must(err)
	return b
}

// checkLegacyLog reads every offset of the fixture and looks up its timestamps.
func (m *managed) checkLegacyLog(l *storage.Log, want []byte) {
	m.t.Helper()
	var all []byte
	for offset := range int64(legacyRecords) {
		b := m.readBytes(l, offset, 1)
		if b.BaseOffset() > offset || b.LastOffset() < offset {
			m.t.Errorf("a read at %d returns offsets %d to %d", offset, b.BaseOffset(), b.LastOffset())
		}
		if b.BaseOffset() == offset {
			all = append(all, b...)
		}
	}
	if !bytes.Equal(all, want) || l.EndOffset() != legacyRecords {
		m.t.Errorf("the log ends at %d and serves %d of %d bytes", l.EndOffset(), len(all), len(want))
	}
	for ms, offset := range map[int64]int64{0: 16, 1018: 18, 1022: 22, 1025: 25, 1031: 31, 1037: 40, 1058: 58} {
		if found, _, err := l.OffsetForTimestamp(ms); err != nil || found.Offset != offset {
			m.t.Errorf("timestamp %d is at %+v, %v; want offset %d", ms, found, err, offset)
		}
	}
}

func TestOldFormatsAreReplicatedRecoveredAndServed(t *testing.T) {
	stored, tp := legacyFile(t, layout.OffsetName(0, layout.LogSuffix)), storage.TopicPartition{Topic: "t", Partition: 0}
	for _, segmentBytes := range []string{"200", "1000", "100000"} {
		m := newManaged(t, nil)
		verify := func() { m.checkLegacyLog(m.Log(tp), stored) }
		m.do(func() {
			settings := indexedSettings(t)
			settings.Own["internal.segment.bytes"] = segmentBytes
			l, err := m.Open(tp, uuid.UUID{1}, uuid.UUID{1}, settings)
			m.must(err)
			m.must(l.AppendAsFollower(stored))
			m.must(l.Flush())
			verify()
		})
		m.again()
		m.do(verify)
		m.restart(func() {
			m.must(checkpoint.WriteMetaProperties(m.node.FS(), "/a",
				checkpoint.MetaProperties{Version: 1, ClusterID: "c", NodeID: 1, DirectoryID: uuid.UUID{1}}, m.node.Now()))
			checked, err := check.Directory(m.node.FS(), "/a",
				check.Options{Found: func(f check.Finding) { t.Errorf("check: %+v", f) }})
			if err != nil || checked.Records != legacyRecords {
				t.Errorf("check: %+v, %v", checked, err)
			}
		})
		m.do(func() {
			verify()
			if err := m.Log(tp).TruncateTo(26); err != nil || m.Log(tp).EndOffset() != 24 {
				t.Errorf("a truncation inside the wrapper of 24 to 27 ends the log at %d: %v", m.Log(tp).EndOffset(), err)
			}
		})
	}
}

// describeBatches lists headers and records without what depends on the clock or the compressor.
func describeBatches(b record.Batch) (lines []string) {
	for ; len(b) > 0; b = b[b.Length():] {
		lines = append(lines, fmt.Sprint(b.BaseOffset(), b.LastOffset(), b.Magic(), b.Attributes(),
			b.MaxTimestamp(), b.LeaderEpoch(), b.ProducerID()))
		var r record.Record
		for it := b[:b.Length()].Iter(nil); it.Next(&r); {
			lines = append(lines, fmt.Sprintf("| %d %d %q %q", r.Offset, r.Timestamp, r.Key, r.Value))
		}
	}
	return lines
}

func TestOldFormatsAreCompactedAsKafkaDoes(t *testing.T) {
	c := newCompactingNode(t, map[string]string{"internal.segment.bytes": "100000"}, nil)
	l := c.log("t")
	m := &managed{t: t}
	c.do(func() {
		m.must(l.AppendAsFollower(legacyFile(t, layout.OffsetName(0, layout.LogSuffix))))
		m.must(l.RollAt(legacyRecords))
		l.SetHighWatermark(legacyRecords)
	})
	c.w.RunFor(time.Minute)
	c.do(func() {
		// Kafka 4.4 writes leader epoch -1, which a follower that runs Kafka 3.9 cannot copy.
		want := record.Batch(legacyFile(t, "compacted.log"))
		for b := want; len(b) > 0; b = b[b.Length():] {
			b.SetLeaderEpoch(max(b.LeaderEpoch(), 0))
		}
		if diff := cmp.Diff(describeBatches(want), describeBatches(m.readBytes(l, 0, 1<<20))); diff != "" {
			t.Errorf("(-Kafka +Ottla)\n%s", diff)
		}
	})
}

// Whichever batch has an unknown magic, the bytes of the segment survive an attempt to open the log.
func TestAnUnknownFormatIsNeverLost(t *testing.T) {
	stored := legacyFile(t, layout.OffsetName(0, layout.LogSuffix))
	for position := 0; position < len(stored); position += record.Batch(stored[position:]).Length() {
		for _, clean := range []bool{false, true} {
			m := newManaged(t, nil)
			m.do(func() {
				want, path := slices.Clone(stored), "/a/t-0/"+layout.OffsetName(0, layout.LogSuffix)
				want[position+16] = 3
				m.must(m.node.FS().Mkdir("/a/t-0", 0o755))
				m.must(env.WriteFileAtomic(m.node.FS(), path, want, 0o644))
				saved := fmt.Sprintf("%s.%d%s", path, m.node.Now().UnixMilli(), layout.SavedSuffix)
				_, err := storage.OpenLog(m.node,
					storage.LogOptions{Dir: "/a/t-0", Config: storage.LogConfigFrom(indexedSettings(t), 0), Clean: clean})
				// The CRC of an old message does not match under another magic, and a wrapper has
				// its last offset.
				if b := record.Batch(stored[position:]); !clean && b.IsLegacy() &&
					(b.Count() > 1 || segment.MayHaveTornOffset(int64(position))) {
					path = saved
				} else if !bytes.Contains(fmt.Append(nil, err), []byte("unknown magic 3")) {
					t.Errorf("position %d, clean %t: %v", position, clean, err)
				}
				if got, err := env.ReadFile(m.node.FS(), path); !bytes.Equal(got, want) {
					t.Errorf("position %d, clean %t: %d of %d bytes are left: %v", position, clean, len(got), len(want), err)
				}
			})
		}
	}
}
