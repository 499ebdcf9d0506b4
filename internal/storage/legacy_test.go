package storage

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
func (m *managed) readBytes(l *Log, offset int64, maxBytes int) record.Batch {
	m.t.Helper()
	s, err := l.Read(offset, maxBytes, true, math.MaxInt64)
	m.must(err)
	defer s.Release()
	b, err := s.Bytes()
	m.must(err)
	return b
}

// checkLegacyLog reads every offset of the fixture and looks up its timestamps.
func (m *managed) checkLegacyLog(l *Log, want []byte) {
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
	segment, tp := legacyFile(t, offsetName(0, logSuffix)), TopicPartition{"t", 0}
	for _, segmentBytes := range []string{"200", "1000", "100000"} {
		m := newManaged(t, nil)
		check := func() { m.checkLegacyLog(m.Log(tp), segment) }
		m.do(func() {
			settings := indexedSettings(t)
			settings.Own["internal.segment.bytes"] = segmentBytes
			l, err := m.Open(tp, uuid.UUID{1}, uuid.UUID{1}, settings)
			m.must(err)
			m.must(l.AppendAsFollower(segment))
			m.must(l.Flush())
			check()
		})
		m.again()
		m.do(check)
		m.restart(func() {
			m.must(WriteMetaProperties(m.fsys, "/a", MetaProperties{Version: 1, ClusterID: "c", NodeID: 1, DirectoryID: uuid.UUID{1}}, m.node.Now()))
			checked, err := CheckDirectory(m.fsys, "/a", CheckOptions{Found: func(f Finding) { t.Errorf("check: %+v", f) }})
			if err != nil || checked.Records != legacyRecords {
				t.Errorf("check: %+v, %v", checked, err)
			}
		})
		m.do(func() {
			check()
			if err := m.Log(tp).TruncateTo(26); err != nil || m.Log(tp).EndOffset() != 24 {
				t.Errorf("a truncation inside the wrapper of 24 to 27 ends the log at %d: %v", m.Log(tp).EndOffset(), err)
			}
		})
	}
}

// describeBatches lists headers and records without what depends on the clock or the compressor.
func describeBatches(b record.Batch) (lines []string) {
	for ; len(b) > 0; b = b[b.Length():] {
		lines = append(lines, fmt.Sprint(b.BaseOffset(), b.LastOffset(), b.Magic(), b.Attributes(), b.MaxTimestamp(), b.LeaderEpoch(), b.ProducerID()))
		var r record.Record
		for it := b[:b.Length()].Iter(nil); it.Next(&r); {
			lines = append(lines, fmt.Sprintf("| %d %d %q %q", r.Offset, r.Timestamp, r.Key, r.Value))
		}
	}
	return lines
}

func TestOldFormatsAreCompactedAsKafkaDoes(t *testing.T) {
	c := newCleaned(t, map[string]string{"internal.segment.bytes": "100000"}, nil)
	l := c.log("t")
	m := &managed{t: t}
	c.do(func() {
		m.must(l.AppendAsFollower(legacyFile(t, offsetName(0, logSuffix))))
		m.must(l.roll(legacyRecords, 0, l.cfg.Load()))
		l.SetHighWatermark(legacyRecords)
	})
	c.w.RunFor(time.Minute)
	c.do(func() {
		if diff := cmp.Diff(describeBatches(legacyFile(t, "compacted.log")), describeBatches(m.readBytes(l, 0, 1<<20))); diff != "" {
			t.Errorf("(-Kafka +Ottla)\n%s", diff)
		}
	})
}

// Whichever batch has an unknown magic, the bytes of the segment survive an attempt to open the log.
func TestAnUnknownFormatIsNeverLost(t *testing.T) {
	segment := legacyFile(t, offsetName(0, logSuffix))
	for position := 0; position < len(segment); position += record.Batch(segment[position:]).Length() {
		for _, clean := range []bool{false, true} {
			m := newManaged(t, nil)
			m.do(func() {
				want, path := slices.Clone(segment), "/a/t-0/"+offsetName(0, logSuffix)
				want[position+16] = 3
				m.must(m.fsys.Mkdir("/a/t-0", 0o755))
				m.must(env.WriteFileAtomic(m.fsys, path, want, 0o644))
				saved := fmt.Sprintf("%s.%d%s", path, m.node.Now().UnixMilli(), savedSuffix)
				_, err := OpenLog(m.node, LogOptions{Dir: "/a/t-0", Config: LogConfigFrom(indexedSettings(t), 0), Clean: clean})
				// The CRC of an old message does not match under another magic, and a wrapper has its last offset.
				if b := record.Batch(segment[position:]); !clean && b.IsLegacy() && (b.Count() > 1 || mayHaveTornOffset(int64(position))) {
					path = saved
				} else if !bytes.Contains(fmt.Append(nil, err), []byte("unknown magic 3")) {
					t.Errorf("position %d, clean %t: %v", position, clean, err)
				}
				if got, err := env.ReadFile(m.fsys, path); !bytes.Equal(got, want) {
					t.Errorf("position %d, clean %t: %d of %d bytes are left: %v", position, clean, len(got), len(want), err)
				}
			})
		}
	}
}
