package storage_test

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/space"
	"github.com/ottla-io/ottla/internal/uuid"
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

// watchedEnv lets a monitor refuse writes, as a node does.
type watchedEnv struct {
	env.Env
	volumes *space.Monitor
}

func (e watchedEnv) FS() env.FS { return e.volumes.FS() }

// Producers are refused anyway, and any log's pass might be the one that frees space.
func TestOnAFullDiskALogWaitsOnlyAfterItsOwnFailure(t *testing.T) {
	const reserve = 1 << 20
	w := newWideTopic(t, compactPolicy, nil)
	w.settings.Own["internal.segment.bytes"] = "1000" // so that each pass must write a segment
	w.do(func() { w.must(w.Shutdown(1)) })
	w.node.Kill()
	w.node = w.node.Restart()
	var volumes *space.Monitor
	w.wrap = func(e env.Env) env.Env { return watchedEnv{e, volumes} }
	w.open(func(o *logdir.ManagerOptions) {
		volumes = space.NewMonitor(w.node, space.Options{Reserve: reserve})
		volumes.Add("/a", "/a")
		volumes.Add("/b", "/b")
		o.Space = volumes
	})
	faults := w.node.Disk().Faults()
	faults.Capacity = 1 << 40
	w.node.Disk().SetFaults(faults)
	total, free, err := w.node.FS().Usage("/a")
	w.must(err)
	faults.Capacity = total - free + reserve/8
	w.node.Disk().SetFaults(faults)
	w.do(func() {
		volumes.Start()
		for _, l := range w.logs {
			_, err := w.Open(l.TopicPartition(), uuid.UUID{1}, uuid.UUID{1}, w.settings)
			w.must(err)
		}
	})
	w.w.RunFor(20 * time.Second)
	first := w.CleanerStats()
	if keysOfAll := int64(widePartitions * (wideRecords - 1) * record.BatchHeaderSize); first.Passes > 0 || first.Bytes < keysOfAll {
		t.Fatalf("the cleaner has read %d bytes and ended %d passes, although each log should have failed once", first.Bytes, first.Passes)
	}
	w.w.RunFor(8 * time.Second)
	if now := w.CleanerStats(); now.Bytes != first.Bytes {
		t.Errorf("the cleaner has read %d more bytes without a rest", now.Bytes-first.Bytes)
	}
}
