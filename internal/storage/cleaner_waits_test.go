package storage_test

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/storage/logdir"
)

func TestANewImageWakesWorkThatWaitsForSettings(t *testing.T) {
	isCurrent, questions := false, 0
	w := newWideTopic(t, map[string]string{"cleanup.policy": "compact,delete", "retention.bytes": "200"}, func(o *logdir.ManagerOptions) {
		o.SettingsCurrent = func() bool {
			questions++
			return isCurrent
		}
	})
	w.ApplyRetention()
	w.w.RunFor(20 * time.Second)
	w.do(w.OnMetadataApplied)
	w.w.RunFor(100 * time.Millisecond)
	if passes, start := w.CleanerStats().Passes, w.logs[0].StartOffset(); passes > 0 || start > 0 || questions > 30 {
		t.Fatalf("by outdated settings: %d passes, log start offset %d, and %d questions", passes, start, questions)
	}
	isCurrent = true
	w.do(w.OnMetadataApplied)
	w.w.RunFor(300 * time.Millisecond)
	if passes, start := w.CleanerStats().Passes, w.logs[0].StartOffset(); passes == 0 || start == 0 {
		t.Errorf("by current settings: %d passes, and log start offset %d", passes, start)
	}
}
