package storage_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestFutureTimestampThatDelaysRetentionIsLoggedOnce(t *testing.T) {
	dir, written := t.TempDir(), time.UnixMilli(1_700_000_000_000) // the timestamp of someBatch
	withBatches(t, dir, 60)
	var out lineWriter
	m := openManagerTo(t, &out, dir, func(*logdir.ManagerOptions) {})
	defer m.Abandon()
	l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 0}, uuid.UUID{1}, uuid.Zero, indexedSettings(t))
	if err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(l.EndOffset())
	for _, check := range []struct {
		now      time.Time
		warnings int
	}{{written, 0}, {written.Add(-time.Minute), 0}, {written.Add(-time.Hour), 1}, {written.Add(-time.Hour / 2), 1}} {
		if err := l.DeleteOldSegments(check.now.UnixMilli()); err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(out.String(), "future timestamp"); got != check.warnings {
			t.Errorf("at %v: %d warnings, want %d", check.now, got, check.warnings)
		}
	}
}
