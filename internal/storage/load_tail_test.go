package storage_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

func (m *managed) appendAt(l *storage.Log, timestamp int64) {
	m.t.Helper()
	b := record.NewBuilder(0, record.None)
	b.Append(timestamp, nil, []byte("v"))
	batch, err := b.Build()
	m.must(err)
	_, err = l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
	m.must(err)
	l.SetHighWatermark(l.EndOffset())
}

// reopenedWith writes 20 batches of 69 bytes with timestamps 1000, 1010 and so on, and changes one
// file of their segment after a clean shutdown.
func reopenedWith(t *testing.T, suffix string, change func([]byte) []byte) (*managed, *storage.Log) {
	t.Helper()
	m, tp := newManaged(t, nil), storage.TopicPartition{Topic: "t", Partition: 0}
	m.do(func() {
		l, err := m.Open(tp, uuid.UUID{1}, uuid.UUID{1}, indexedSettings(t))
		m.must(err)
		for i := range int64(20) {
			m.appendAt(l, 1000+10*i)
		}
	})
	m.restart(func() {
		path := "/a/t-0/" + layout.OffsetName(0, suffix)
		b, err := env.ReadFile(m.node.FS(), path)
		m.must(err)
		m.must(env.WriteFileAtomic(m.node.FS(), path, change(b), 0o644))
	})
	if m.Log(tp) == nil {
		t.Fatal("the directory is offline")
	}
	return m, m.Log(tp)
}

func TestALastSegmentOfTheWrongLengthIsRepaired(t *testing.T) {
	for delta, end := range map[int]int64{-20: 19, -60: 19, -69: 19, -150: 17, -20 * 69: 0, 5: 20, 4096: 20} {
		m, l := reopenedWith(t, layout.LogSuffix,
			func(b []byte) []byte { return append(b, make([]byte, 4096)...)[:len(b)+delta] })
		if m.LostRecords() != (end < 20) {
			t.Errorf("%+d bytes: LostRecords is %t", delta, m.LostRecords())
		}
		m.do(func() {
			m.appendAt(l, 5000)
			m.must(l.Flush())
		})
		m.again()
		m.do(func() {
			if got, err := readOn(m.Log(l.TopicPartition())); err != nil || int64(len(got)) != end+1 || got[end] != end {
				t.Errorf("%+d bytes: offsets %v, %v; want 0 to %d", delta, got, err, end)
			}
		})
	}
}

func TestADamagedTimeIndexGivesRightOffsets(t *testing.T) {
	entries := func(pairs ...int) (b []byte) {
		for ; len(pairs) > 0; pairs = pairs[2:] {
			b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, uint64(pairs[0])), uint32(pairs[1]))
		}
		return b
	}
	for name, index := range map[string][]byte{
		"empty": nil, "lost its end": entries(1010, 1, 1050, 5), "zeroed end": entries(1050, 5, 0, 0),
		"offset too high": entries(1020, 12, 1190, 19), "timestamp too low": entries(5, 12, 1190, 19),
		"last timestamp too low": entries(1100, 19), "last timestamp too high": entries(9000, 19),
		"offset past the end": entries(1190, 700),
	} {
		m, l := reopenedWith(t, layout.TimeIndexSuffix, func([]byte) []byte { return index })
		m.do(func() {
			for ms := int64(995); ms <= 1190; ms += 5 {
				if found, ok, err := l.OffsetForTimestamp(ms); !ok || found.Offset != (ms-995)/10 {
					t.Errorf("%s: timestamp %d is at %+v, %v", name, ms, found, err)
				}
			}
			if found, _, err := l.MaxTimestamp(); found.Offset != 19 {
				t.Errorf("%s: the largest timestamp is at %+v, %v", name, found, err)
			}
		})
	}
}

func TestRecordsWithoutTimestampsAgeFromTheLastAppend(t *testing.T) {
	m := newManaged(t, func(o *logdir.ManagerOptions) { o.RetentionCheck = time.Second })
	var l *storage.Log
	m.do(func() {
		l = m.create(storage.TopicPartition{Topic: "t", Partition: 0}, 1, 1)
		settings := indexedSettings(t)
		settings.Own["retention.ms"] = "8000"
		m.Configure("t", 1, settings)
	})
	for range 20 {
		m.do(func() { m.appendAt(l, record.NoTimestamp) })
		m.w.RunFor(time.Second)
	}
	for _, start := range []int64{0, 20} { // 6 and 11 s after the last append
		if m.w.RunFor(5 * time.Second); l.StartOffset() != start {
			t.Errorf("the log starts at %d, want %d", l.StartOffset(), start)
		}
	}
}

func TestFilesRemovedAfterACleanShutdownAreLostRecords(t *testing.T) {
	for path, lost := range map[string]bool{"": true, "/" + layout.OffsetName(0, layout.LogSuffix): true,
		"/" + layout.OffsetName(0, layout.TimeIndexSuffix): false} {
		m := newManaged(t, nil)
		m.do(func() {
			m.fill(m.create(storage.TopicPartition{Topic: "t", Partition: 0}, 1, 1), 3)
			m.fill(m.create(storage.TopicPartition{Topic: "deleted", Partition: 0}, 2, 1), 3)
			m.must(m.Delete(storage.TopicPartition{Topic: "deleted", Partition: 0}))
		})
		m.restart(func() { m.must(m.node.FS().RemoveAll("/a/t-0" + path)) })
		if m.LostRecords() != lost {
			t.Errorf("without t-0%s: LostRecords is %t", path, !lost)
		}
		if m.restart(nil); m.LostRecords() {
			t.Errorf("without t-0%s: the second start reports a loss too", path)
		}
	}
}

func TestASealedSegmentCutInsideABatchBlocksNeitherLookupsNorRetention(t *testing.T) {
	for _, cut := range []int{3, 20, 700} {
		m, tp := newManaged(t, nil), storage.TopicPartition{Topic: "t", Partition: 0}
		open := func() *storage.Log {
			l, err := m.Open(tp, uuid.UUID{1}, uuid.UUID{1}, indexedSettings(t))
			m.must(err)
			return l
		}
		m.do(func() {
			for l, i := open(), int64(0); i < 40; i++ { // two segments
				m.appendAt(l, 1000+i)
			}
		})
		m.restart(func() {
			path := "/a/t-0/" + layout.OffsetName(0, layout.LogSuffix)
			b, err := env.ReadFile(m.node.FS(), path)
			m.must(err)
			m.must(env.WriteFileAtomic(m.node.FS(), path, b[:len(b)-cut], 0o644))
		})
		m.do(func() {
			l := open()
			for _, offset := range []int64{5, 35} {
				if found, _, err := l.OffsetForTimestamp(1000 + offset); err != nil || found.Offset != offset {
					t.Errorf("%d bytes cut: offset %d is found at %+v, %v", cut, offset, found, err)
				}
			}
			for week, start := range []int64{0, 40} { // the file ages, not its readable records
				m.must(l.DeleteOldSegments(m.node.Now().AddDate(0, 0, 1+7*week).UnixMilli()))
				if l.StartOffset() != start {
					t.Errorf("%d bytes cut: in week %d the log starts at %d, want %d", cut, week, l.StartOffset(), start)
				}
			}
		})
	}
}
