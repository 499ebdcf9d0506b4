package storage_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

// Each of a topic's log settings takes effect when it changes at run time.
func TestSettingsChangeWhileRunning(t *testing.T) {
	tp := storage.TopicPartition{Topic: "t", Partition: 0}
	add := func(m *managed, l *storage.Log, batches int) { m.do(func() { m.fill(l, batches) }) } // of 74 bytes each
	expect := func(what string, got, want int64) string {
		if got != want {
			return fmt.Sprintf("%s: %d, expected %d", what, got, want)
		}
		return ""
	}
	segments := func(l *storage.Log) int64 { return int64(len(l.Segments())) }
	unlikely := strings.Repeat("x", 1000)
	for setting, check := range map[string]func(m *managed, l *storage.Log) string{
		"internal.segment.bytes=400": func(m *managed, l *storage.Log) string {
			add(m, l, 10)
			return expect("segments", segments(l), 3)
		},
		"segment.ms=60000": rollsAfterAMinute,
		"cleanup.policy=compact max.compaction.lag.ms=60000": rollsAfterAMinute,
		"segment.index.bytes=8 index.interval.bytes=0": func(m *managed, l *storage.Log) string {
			add(m, l, 1)
			m.must(l.RollAt(l.EndOffset())) // the index size applies from the next segment on
			add(m, l, 4)
			if n := segments(l); n < 4 {
				return fmt.Sprintf("%d segments", n)
			}
			return ""
		},
		"retention.ms=3600000": func(m *managed, l *storage.Log) string {
			m.w.RunFor(10 * time.Minute)
			return expect("start", l.StartOffset(), 10)
		},
		"retention.bytes=0": func(m *managed, l *storage.Log) string {
			m.w.RunFor(10 * time.Minute)
			return expect("start", l.StartOffset(), 10)
		},
		"flush.messages=3": func(m *managed, l *storage.Log) string {
			add(m, l, 2)
			before := l.RecoveryPoint()
			add(m, l, 1)
			return expect("durable before", before, 10) + expect("durable", l.RecoveryPoint(), 13)
		},
		"flush.ms=1000": func(m *managed, l *storage.Log) string {
			add(m, l, 2)
			before := l.RecoveryPoint()
			m.w.RunFor(5 * time.Second)
			return expect("durable before", before, 10) + expect("durable", l.RecoveryPoint(), 12)
		},
		"max.message.bytes=500": func(m *managed, l *storage.Log) string {
			return expectError(l, someBatch(m.t, []byte(unlikely)), kerr.MessageTooLarge)
		},
		"max.decompressed.message.bytes=500": func(m *managed, l *storage.Log) string {
			packed, err := record.Recompress(nil, someBatch(m.t, []byte(unlikely)), record.Gzip, record.DefaultLevel, nil)
			m.must(err)
			return expectError(l, packed, kerr.InvalidRecord) + expectError(l, someBatch(m.t, []byte(unlikely)), nil)
		},
		"compression.type=gzip": func(m *managed, l *storage.Log) string {
			add(m, l, 1)
			return expect("codec", int64(lastBatch(m, l).Compression()), int64(record.Gzip))
		},
		"message.timestamp.type=LogAppendTime": func(m *managed, l *storage.Log) string {
			add(m, l, 1)
			return expect("timestamp", lastBatch(m, l).MaxTimestamp(), m.node.Now().UnixMilli())
		},
		"message.timestamp.before.max.ms=1000": func(m *managed, l *storage.Log) string {
			return expectError(l, someBatch(m.t, []byte("x")), kerr.InvalidTimestamp)
		},
		"cleanup.policy= retention.bytes=0": func(m *managed, l *storage.Log) string { // only DeleteRecords deletes
			m.w.RunFor(10 * time.Minute)
			if !l.Deletable() {
				return "records cannot be deleted"
			}
			return expect("start", l.StartOffset(), 0)
		},
		"cleanup.policy=compact": func(m *managed, l *storage.Log) string {
			if l.Deletable() {
				return "records can be deleted"
			}
			return expectError(l, someBatch(m.t, []byte("x")), kerr.InvalidRecord) // it has no key
		},
	} {
		t.Run(setting, func(t *testing.T) {
			m := newManaged(t, func(o *logdir.ManagerOptions) { o.FlushCheck = time.Second })
			var l *storage.Log
			m.do(func() {
				l = m.create(tp, 1, 1)
				m.fill(l, 10)
				m.must(l.Flush())
				own := map[string]string{"retention.ms": "-1"}
				for _, one := range strings.Fields(setting) {
					key, value, _ := strings.Cut(one, "=")
					own[key] = value
				}
				m.Configure("t", 1, config.Topic{Layers: config.Layers{Node: storagetest.NodeSettings(t)}, Own: own})
			})
			if problem := check(m, l); problem != "" {
				t.Error(problem)
			}
		})
	}
}

// rollsAfterAMinute appends a record whose timestamp is a minute after the first one's. Record
// timestamps, not the clock, drive the roll.
func rollsAfterAMinute(m *managed, l *storage.Log) string {
	b := record.NewBuilder(0, record.None)
	b.Append(1_700_000_000_000+60_001, []byte("key"), nil)
	batch, err := b.Build()
	m.must(err)
	m.do(func() {
		_, err := l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
		m.must(err)
	})
	if n := len(l.Segments()); n != 2 {
		return fmt.Sprintf("%d segments, expected 2", n)
	}
	return ""
}

func expectError(l *storage.Log, batch []byte, want error) string {
	if _, err := l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9}); !errors.Is(err, want) {
		return fmt.Sprintf("append: %v, expected %v", err, want)
	}
	return ""
}

func lastBatch(m *managed, l *storage.Log) record.Batch {
	var b []byte
	m.do(func() {
		s, err := l.Read(l.EndOffset()-1, 1, true, math.MaxInt64)
		m.must(err)
		b, err = s.Bytes()
		m.must(err)
		s.Release()
	})
	return record.Batch(b)
}

// A segment fills up to segment.bytes or to a relative offset of the largest int32, whether batches
// arrive singly or together.
func TestSegmentsAreFilled(t *testing.T) {
	for name, c := range map[string]struct{ batches, segments []int64 }{
		"offsets": {[]int64{0, math.MaxInt32, math.MaxInt32 + 1, 3 * math.MaxInt32},
			[]int64{0, math.MaxInt32 + 1, 3 * math.MaxInt32}},
		"bytes": {[]int64{0, 1, 2, 3, 4, 5, 6, 7}, []int64{0, 3, 6}},
	} {
		var all []byte
		for _, base := range c.batches {
			b := record.Batch(someBatch(t, []byte("x")))
			b.SetBaseOffset(base)
			all = append(all, b...)
		}
		size := len(all) / len(c.batches)
		for way, atOnce := range map[string]int{"one by one": size, "at once": len(all)} {
			t.Run(name+" "+way, func(t *testing.T) {
				m := newManaged(t, nil)
				m.do(func() {
					l := m.create(storage.TopicPartition{Topic: "t", Partition: 0}, 1, 1)
					cfg := *l.Config()
					cfg.SegmentBytes = 4*size - 1
					l.Configure(cfg)
					for b := range slices.Chunk(all, atOnce) {
						m.must(l.AppendAsFollower(b))
					}
					var bases []int64
					for _, s := range l.Segments() {
						bases = append(bases, s.Base)
					}
					if !slices.Equal(bases, c.segments) {
						t.Errorf("segments %v, expected %v", bases, c.segments)
					}
				})
			})
		}
	}
}

// A rejected batch names its invalid records, with messages that clients display.
func TestInvalidRecordsAreReported(t *testing.T) {
	m := newManaged(t, nil)
	m.do(func() {
		l := m.create(storage.TopicPartition{Topic: "t", Partition: 3}, 1, 1)
		cfg := *l.Config()
		cfg.Compact = true
		l.Configure(cfg)
		_, err := l.AppendAsLeader(someBatch(t, []byte("x")), 0, storage.AppendOptions{ProduceVersion: 9})
		var refused *storage.RecordValidationError
		const one = "partition t-3 is compacted, so every record needs a key"
		const all = "the batch for t-3 was rejected for 1 invalid record(s); the first: " + one
		if !errors.As(err, &refused) || refused.Message != all || refused.Records[0].Message != one {
			t.Errorf("%v: %+v", err, refused)
		}
	})
}
