package storage

import (
	"testing"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// segment.jitter.ms spreads the rolls of logs that started together over the jitter before
// segment.ms. Each log's roll time is stable.
func TestJitterSpreadsRolls(t *testing.T) {
	cfg := &LogConfig{SegmentMs: 10_000, SegmentJitterMs: 4_000}
	times := map[int64]int{}
	for i := range int32(100) {
		l := &Log{tp: TopicPartition{Topic: "t", Partition: i}}
		s := segment.New(filecache.New(nil, 1), "", 0, 1_700_000_000_000)
		jitter := l.jitter(s, cfg)
		if jitter < 0 || jitter >= 4_000 || jitter != l.jitter(s, cfg) {
			t.Fatalf("jitter %d", jitter)
		}
		times[jitter/1000]++
		old := func(age int64) bool { return l.tooOld(s, record.Batch(nil), 1_700_000_000_000+age, cfg) }
		if old(10_000-jitter) || !old(10_001-jitter) {
			t.Errorf("partition %d with jitter %d does not roll after %d ms", i, jitter, 10_000-jitter)
		}
	}
	if len(times) < 4 {
		t.Errorf("100 logs roll in these seconds: %v", times)
	}
}
