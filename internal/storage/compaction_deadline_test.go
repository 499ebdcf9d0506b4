package storage_test

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
)

// withDeadline has Kafka's defaults, but for the deadline and the tombstones' retention.
var withDeadline = map[string]string{
	"max.compaction.lag.ms": "30000", "delete.retention.ms": "600000",
	"internal.segment.bytes": "1073741824", "min.cleanable.dirty.ratio": "0.5", "file.delete.delay.ms": "60000",
}

func defaultBackoff(o *logdir.ManagerOptions) { o.Cleaner.Backoff = 15 * time.Second }

// putAhead appends and commits a record whose timestamp is so far ahead of the clock.
func (c *compactingNode) putAhead(l *storage.Log, key string, value []byte, ahead time.Duration) {
	c.t.Helper()
	c.do(func() {
		b := record.NewBuilder(0, record.None)
		b.Append(c.node.Now().Add(ahead).UnixMilli(), []byte(key), value)
		batch, err := b.Build()
		if err == nil {
			_, err = l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
		}
		if err != nil {
			c.t.Fatal(err)
		}
		l.SetHighWatermark(l.EndOffset())
	})
}

// filesHold reports whether any file below a directory has a text.
func (c *compactingNode) filesHold(dir, text string) (found bool) {
	entries, err := c.node.FS().ReadDir(dir)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.IsDir() {
			found = found || c.filesHold(name, text)
			continue
		}
		content, err := env.ReadFile(c.node.FS(), name)
		if err != nil {
			c.t.Fatal(err)
		}
		found = found || bytes.Contains(content, []byte(text))
	}
	return found
}

func (c *compactingNode) expectInFiles(when, text string, want bool) {
	c.t.Helper()
	c.do(func() {
		if got := c.filesHold("/logs", text); got != want {
			c.t.Errorf("%s: a file has %q: %v, want %v", when, text, got, want)
		}
	})
}

func TestAQuietLogErasesAValueAndThenItsKey(t *testing.T) {
	for name, v := range map[string]struct {
		ahead      time.Duration
		restarts   bool
		hasJournal bool
	}{
		"plain": {}, "old timestamps": {ahead: -24 * time.Hour}, "future timestamps": {ahead: 50 * time.Minute},
		"restarts": {ahead: 50 * time.Minute, restarts: true}, "journal": {hasJournal: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompactingNode(t, withDeadline, func(o *logdir.ManagerOptions) {
				defaultBackoff(o)
				if v.hasJournal {
					o.JournalBytes = 1 << 20
				}
			})
			if v.hasJournal {
				c.own["flush.messages"] = "1"
			}
			l := c.log("t")
			restart := func() {
				if v.restarts {
					c.reopen()
					l = c.log("t")
					c.do(func() { l.SetHighWatermark(l.EndOffset()) })
				}
			}
			c.putAhead(l, "other", bytes.Repeat([]byte("kept"), 1000), v.ahead)
			c.putAhead(l, "customer-42", []byte("address"), v.ahead)
			c.w.RunFor(5 * time.Minute)
			c.expectInFiles("before the tombstone", "address", true)
			c.putAhead(l, "customer-42", nil, v.ahead)
			restart()
			c.w.RunFor(2 * time.Minute)
			c.expectInFiles("after two minutes", "address", false)
			restart()
			passes := c.m.CleanerStats().Passes
			c.w.RunFor(8 * time.Minute)
			c.expectInFiles("within delete.retention.ms", "customer-42", true)
			c.w.RunFor(3 * time.Minute)
			c.expectInFiles("after delete.retention.ms", "customer-42", false)
			c.w.RunFor(time.Hour)
			c.expectInFiles("in the end", "kept", true)
			if stats := c.m.CleanerStats(); stats.Passes != passes+1 || stats.MaxDelay != 0 {
				t.Errorf("%d passes for the tombstone, and a delay of %v", stats.Passes-passes, stats.MaxDelay)
			}
		})
	}
}

func TestAValueFromBeforeTheDeadlineLeavesTheJournal(t *testing.T) {
	c := newCompactingNode(t, map[string]string{"flush.messages": "1"}, func(o *logdir.ManagerOptions) { o.JournalBytes = 1 << 20 })
	l := c.log("t")
	c.putAhead(l, "other", []byte("early"), 0)
	c.putAhead(l, "customer-42", []byte("first address"), 0)
	c.own = maps.Clone(c.own)
	c.own["max.compaction.lag.ms"] = "30000"
	c.do(func() { c.m.Configure("t", 1, config.Topic{Layers: config.Layers{Node: c.cfg}, Own: c.own}) })
	c.putAhead(l, "customer-42", []byte("address"), 0)
	if l.DurableEnd() != 3 {
		t.Errorf("the log is durable up to offset %d", l.DurableEnd())
	}
	c.putAhead(l, "customer-42", nil, 0)
	c.w.RunFor(2 * time.Minute)
	c.expectInFiles("after two minutes", "address", false)
}

func TestTheLargestTimestampIsThatOfARemainingRecord(t *testing.T) {
	c := newCompactingNode(t, withDeadline, defaultBackoff)
	l := c.log("t")
	for i, key := range []string{"a", "newest", "b"} {
		c.putAhead(l, key, []byte("v"), time.Duration(i%2)*time.Second)
	}
	c.putAhead(l, "erased", nil, time.Minute)
	c.w.RunFor(time.Hour)
	c.expectInFiles("after an hour", "erased", false)
	c.do(func() {
		if found, ok, err := l.MaxTimestamp(); !ok || err != nil || found.Offset != 1 {
			t.Errorf("found %+v, %v: %v", found, ok, err)
		}
	})
}

func TestWithoutADeadlineAQuietLogIsLeftAlone(t *testing.T) {
	c := newCompactingNode(t, nil, defaultBackoff)
	l := c.log("t")
	c.putAhead(l, "k", []byte("v"), 0)
	c.putAhead(l, "k", nil, 0)
	c.w.RunFor(25 * time.Hour)
	if segments, passes := len(l.Segments()), c.m.CleanerStats().Passes; segments != 1 || passes != 0 {
		t.Errorf("%d segments, and %d passes", segments, passes)
	}
}

func TestADeadlineRollsOncePerBackoff(t *testing.T) {
	c := newCompactingNode(t, map[string]string{"max.compaction.lag.ms": "1"}, defaultBackoff)
	l := c.log("t")
	for _, step := range []struct {
		wait time.Duration
		want int
	}{{time.Second, 2}, {time.Second, 2}, {time.Minute, 3}} {
		if l.Segments()[len(l.Segments())-1].Size.Load() == 0 {
			c.putAhead(l, "k", []byte("v"), 0)
		}
		c.do(l.PauseCleaning) // so that only this test rolls
		c.w.RunFor(step.wait)
		c.do(func() {
			if err := l.RollForDeadline(time.Minute); err != nil || len(l.Segments()) != step.want {
				t.Errorf("%d segments, want %d: %v", len(l.Segments()), step.want, err)
			}
		})
	}
}

func TestTheDelayOfALogThatCannotBeCompactedIsShown(t *testing.T) {
	c := newCompactingNode(t, withDeadline, defaultBackoff)
	l := c.log("t")
	c.putAhead(l, "k", []byte("v"), 0)
	c.do(l.PauseCleaning)
	c.w.RunFor(10 * time.Minute)
	if delay := c.m.CleanerStats().MaxDelay.Round(time.Second); delay != 570*time.Second {
		t.Errorf("the delay is %v", delay)
	}
}

func TestATombstoneThatIsHeldForAReplicaCostsNoPassesMeanwhile(t *testing.T) {
	c := newCompactingNode(t, withDeadline, defaultBackoff)
	l := c.log("t")
	c.putAhead(l, "customer-42", nil, 0)
	c.do(func() { l.Absences().SetAbsent([]int32{2}, c.node.Monotonic(), time.Hour, nil) })
	c.w.RunFor(59 * time.Minute)
	c.expectInFiles("while it is held", "customer-42", true)
	c.w.RunFor(3 * time.Minute)
	c.expectInFiles("after the hold", "customer-42", false)
	if passes := c.m.CleanerStats().Passes; passes != 3 { // one sets the horizon, one holds, and one removes
		t.Errorf("%d passes", passes)
	}
}

func TestATrickleOfDeletionsCostsTwoPassesForEachDeadline(t *testing.T) {
	c := newCompactingNode(t, map[string]string{
		"max.compaction.lag.ms": "3600000", "delete.retention.ms": "120000", "segment.ms": "30000",
		"internal.segment.bytes": "1073741824", "min.cleanable.dirty.ratio": "0.5",
	}, defaultBackoff)
	l := c.log("t")
	c.putAhead(l, "other", bytes.Repeat([]byte("kept"), 10_000), 0)
	c.putAhead(l, "first", nil, 0)
	trickle := func(minutes int) {
		for i := range minutes {
			c.w.RunFor(time.Minute)
			c.putAhead(l, fmt.Sprint("deleted-", i), nil, 0)
		}
	}
	trickle(5)
	c.expectInFiles("after the first pass and delete.retention.ms", "first", false)
	c.putAhead(l, "customer-42", []byte("address"), 0)
	c.putAhead(l, "customer-42", nil, 0)
	before := c.m.CleanerStats().Passes
	trickle(50)
	if passes := c.m.CleanerStats().Passes - before; passes != 0 {
		t.Errorf("%d passes before the deadline", passes)
	}
	trickle(11)
	c.expectInFiles("after the deadline", "address", false)
	trickle(3)
	c.expectInFiles("after the deadline and delete.retention.ms", "customer-42", false)
	trickle(30)
	if passes := c.m.CleanerStats().Passes - before; passes != 2 {
		t.Errorf("%d passes for one deadline", passes)
	}
}
