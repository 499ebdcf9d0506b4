package storage_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// compactingNode is a node with compacted logs.
type compactingNode struct {
	t    *testing.T
	w    *sim.World
	node *sim.Node
	m    *logdir.Manager
	own  map[string]string
	cfg  *config.Node
}

func newCompactingNode(t *testing.T, own map[string]string, change func(*logdir.ManagerOptions)) *compactingNode {
	t.Helper()
	w := sim.NewWorld(1, sim.Options{})
	c := &compactingNode{t: t, w: w, node: w.NewNode("n1"), cfg: storagetest.NodeSettings(t), own: map[string]string{
		"cleanup.policy": "compact", "internal.segment.bytes": "500", "min.cleanable.dirty.ratio": "0.01", "file.delete.delay.ms": "0",
	}}
	maps.Copy(c.own, own)
	c.open(change)
	return c
}

func (c *compactingNode) open(change func(*logdir.ManagerOptions)) {
	c.t.Helper()
	o := logdir.ManagerOptionsFrom(c.cfg)
	o.Directories, o.Settings = []logdir.DirectoryOptions{{Path: "/logs", ID: uuid.UUID{1}}}, storagetest.TopicSettings(c.cfg)
	o.Cleaner.Backoff = time.Second
	if change != nil {
		change(&o)
	}
	c.do(func() {
		err := c.node.FS().MkdirAll("/logs", 0o755)
		if err == nil {
			c.m, err = logdir.OpenManager(c.node, o)
		}
		if err != nil {
			c.t.Fatal(err)
		}
		c.m.Load(func(err error) {
			if err != nil {
				c.t.Error(err)
			}
		})
	})
	c.w.RunFor(time.Millisecond)
}

// reopen restarts the node after a clean shutdown.
func (c *compactingNode) reopen() {
	c.do(func() {
		if err := c.m.Shutdown(1); err != nil {
			c.t.Fatal(err)
		}
	})
	c.node.Kill()
	c.node = c.node.Restart()
	c.open(nil)
}

func (c *compactingNode) do(fn func()) {
	done := false
	c.node.Do("test", func() { fn(); done = true })
	c.w.RunUntil(time.Second, func() bool { return done })
}

// log opens a log with its topic's settings, as a new replica does.
func (c *compactingNode) log(topic string) *storage.Log {
	c.t.Helper()
	var l *storage.Log
	c.do(func() {
		var err error
		l, err = c.m.Open(storage.TopicPartition{Topic: topic}, uuid.UUID{9}, uuid.Zero,
			config.Topic{Layers: config.Layers{Node: c.cfg}, Own: c.own})
		if err != nil {
			c.t.Fatal(err)
		}
	})
	return l
}

// fill appends and commits n rounds of the same three keys.
func (c *compactingNode) fill(l *storage.Log, n int) {
	c.t.Helper()
	c.do(func() {
		for range n {
			for key := range 3 {
				b := record.NewBuilder(0, record.None)
				b.Append(c.node.Now().UnixMilli(), []byte{byte('a' + key)}, []byte("value"))
				batch, err := b.Build()
				if err == nil {
					_, err = l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
				}
				if err != nil {
					c.t.Fatal(err)
				}
			}
		}
		l.SetHighWatermark(l.EndOffset())
	})
}

// offsets returns the offsets of a log's records.
func (c *compactingNode) offsets(l *storage.Log) []int64 {
	c.t.Helper()
	var out []int64
	c.do(func() {
		for offset := l.StartOffset(); offset < l.EndOffset(); {
			s, err := l.Read(offset, 1<<20, true, math.MaxInt64)
			if err != nil {
				c.t.Fatal(err)
			}
			b, err := s.Bytes()
			s.Release()
			if err != nil {
				c.t.Fatal(err)
			}
			if len(b) == 0 {
				return
			}
			for rest := record.Batch(b); len(rest) > 0; rest = rest[rest.Length():] {
				var r record.Record
				it := rest[:rest.Length()].Iter(nil)
				for it.Next(&r) {
					out = append(out, r.Offset)
				}
				offset = rest.NextOffset()
			}
		}
	})
	return out
}

func (c *compactingNode) checkpoint() string {
	b, err := c.node.Disk().ReadFile("/logs/" + layout.CleanerCheckpoint)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.t.Fatal(err)
	}
	return string(b)
}

// The sealed segments are compacted once. The checkpoint records how far, and a restart continues
// there.
func TestCleanerWhileRunning(t *testing.T) {
	c := newCompactingNode(t, nil, nil)
	l := c.log("t")
	c.fill(l, 20)
	active := l.Active().Base
	if active < 10 || len(l.Segments()) < 5 {
		t.Fatalf("segments: %v", l.Segments())
	}
	c.w.RunFor(3 * time.Second)
	want := []int64{active - 3, active - 2, active - 1}
	for o := active; o < 60; o++ {
		want = append(want, o)
	}
	if got := c.offsets(l); !slices.Equal(got, want) {
		t.Fatalf("left are %v, not %v", got, want)
	}
	if got, want := c.checkpoint(), fmt.Sprintf("0\n1\nt 0 %d\n", active); got != want {
		t.Errorf("the checkpoint is %q, not %q", got, want)
	}
	first := l.Segments()[0]
	c.w.RunFor(time.Minute)
	if l.Segments()[0] != first {
		t.Error("a clean log was cleaned")
	}
	c.reopen()
	l = c.log("t")
	if got := l.CleanedOffset(); got != active {
		t.Errorf("the next life begins at %d, not at %d", got, active)
	}
	if got := c.offsets(l); !slices.Equal(got, want) {
		t.Fatalf("in the next life there are %v, not %v", got, want)
	}
	c.fill(l, 20)
	c.w.RunFor(3 * time.Second)
	if got := c.offsets(l); got[0] < l.Active().Base-3 {
		t.Errorf("what was clean before is not compacted with the rest: %v, active from %d on", got, l.Active().Base)
	}
	if n := len(l.Segments()); n > 12 {
		t.Errorf("segments that had become small are not put together: %v", l.Segments())
	}
}

// A loaded log is not compacted until its topic's settings are known.
func TestCleanerWaitsForSettings(t *testing.T) {
	c := newCompactingNode(t, nil, nil)
	c.fill(c.log("t"), 20)
	c.own["cleanup.policy"] = "delete"
	c.reopen()
	l := c.m.Log(storage.TopicPartition{Topic: "t"})
	cfg := *l.Config()
	cfg.Compact = true // as with log.cleanup.policy=compact
	l.Configure(cfg)
	before := c.offsets(l)
	c.w.RunFor(10 * time.Second)
	if got := c.offsets(l); !slices.Equal(got, before) {
		t.Errorf("it was compacted: %v", got)
	}
}

// The dirtiest log comes first, and one thread compacts the logs one at a time.
func TestCleanerTakesTheDirtiest(t *testing.T) {
	c := newCompactingNode(t, nil, func(o *logdir.ManagerOptions) { o.Cleaner.MaxBytesPerSecond = 5000 })
	clean, dirty := c.log("clean"), c.log("dirty")
	c.fill(clean, 20)
	c.w.RunFor(20 * time.Second)
	c.fill(clean, 3)
	c.fill(dirty, 20)
	c.w.RunUntil(time.Minute, func() bool { return dirty.CleanedOffset() > 0 })
	if got := clean.CleanedOffset(); got == clean.Active().Base {
		t.Errorf("the other one was cleaned before, up to %d", got)
	}
}

// A damaged log is left as it is and not retried. Other logs are still compacted.
func TestCleanerLeavesDamage(t *testing.T) {
	c := newCompactingNode(t, nil, nil)
	bad, good := c.log("bad"), c.log("good")
	c.fill(bad, 20)
	c.fill(good, 10)
	c.do(func() {
		err := bad.Segments()[1].Log.Use(func(f *filecache.Handle) error {
			_, err := f.WriteAt([]byte{0xff}, record.BatchHeaderSize+3)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
	segments := bad.Segments()
	c.w.RunFor(20 * time.Second)
	if got := c.m.Uncleanable(); !slices.Equal(got, []storage.TopicPartition{{Topic: "bad"}}) {
		t.Errorf("uncleanable are %v", got)
	}
	if !slices.Equal(bad.Segments(), segments) {
		t.Errorf("segments were replaced: %v", bad.Segments())
	}
	if good.CleanedOffset() < 0 {
		t.Error("the other log is not clean")
	}
	if c.m.DirectoryIDs() == nil {
		t.Error("the directory is offline")
	}
	c.do(func() {
		if err := c.m.Delete(storage.TopicPartition{Topic: "bad"}); err != nil {
			t.Fatal(err)
		}
	})
	c.w.RunFor(5 * time.Second)
	if got := c.m.Uncleanable(); len(got) > 0 {
		t.Errorf("uncleanable are %v, and they are deleted", got)
	}
}

// A pass is aborted if its log is truncated below the high watermark, because the superseding
// records are gone. It is also aborted if the log is deleted or fully truncated.
func TestCleaningIsAborted(t *testing.T) {
	const later = 30
	for name, change := range map[string]func(c *compactingNode, l *storage.Log) error{
		"cut off behind what is next": func(_ *compactingNode, l *storage.Log) error { return l.TruncateTo(later) },
		"cut off":                     func(_ *compactingNode, l *storage.Log) error { return l.TruncateTo(4) },
		"emptied":                     func(_ *compactingNode, l *storage.Log) error { return l.TruncateFullyAndStartAt(4) },
		"deleted":                     func(c *compactingNode, l *storage.Log) error { return c.m.Delete(l.TopicPartition()) },
		"shut down":                   func(c *compactingNode, l *storage.Log) error { return c.m.Shutdown(1) },
		"old segments deleted": func(_ *compactingNode, l *storage.Log) error {
			return errors.Join(l.AdvanceStart(30), l.DeleteOldSegments(0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompactingNode(t, map[string]string{"file.delete.delay.ms": "1000000"}, func(o *logdir.ManagerOptions) {
				o.Cleaner.MaxBytesPerSecond, o.Cleaner.Backoff = 2000, time.Hour
				o.DeleteDelay = time.Hour
			})
			l := c.log("t")
			c.fill(l, 20)
			c.w.RunFor(time.Hour + time.Second) // the first search found nothing
			if !l.BeingCleaned() {
				t.Fatal("the log is not being cleaned")
			}
			c.w.RunUntil(time.Minute, func() bool { return l.HasCleanedFile() })
			before, bound := l.Segments(), int64(4)
			if name == "cut off behind what is next" {
				bound = later
			}
			c.do(func() {
				if err := change(c, l); err != nil {
					t.Fatal(err)
				}
			})
			c.w.RunFor(time.Minute)
			if l.CleanedOffset() >= 0 {
				t.Errorf("it counts as clean up to %d", l.CleanedOffset())
			}
			for _, s := range l.Segments() {
				if s.Base < bound && !slices.Contains(before, s) {
					t.Errorf("%v is new", s)
				}
			}
			c.do(func() {
				dirs, err := c.node.FS().ReadDir("/logs")
				if err != nil {
					t.Fatal(err)
				}
				for _, d := range dirs {
					files, _ := c.node.FS().ReadDir("/logs/" + d.Name())
					for _, f := range files {
						if strings.HasSuffix(f.Name(), layout.CleanedSuffix) || strings.HasSuffix(f.Name(), layout.SwapSuffix) {
							t.Errorf("%s is left in %s", f.Name(), d.Name())
						}
					}
				}
			})
		})
	}
}

// The cleaner checkpoint never exceeds the log end offset.
func TestCleanerCheckpointGoesBack(t *testing.T) {
	c := newCompactingNode(t, nil, nil)
	l := c.log("t")
	c.fill(l, 20)
	c.w.RunFor(3 * time.Second)
	c.do(func() {
		if err := l.TruncateTo(3); err != nil {
			t.Fatal(err)
		}
	})
	if got := c.checkpoint(); got != fmt.Sprintf("0\n1\nt 0 %d\n", l.EndOffset()) {
		t.Errorf("after it was cut off at %d: %q", l.EndOffset(), got)
	}
	c.do(func() {
		if err := c.m.Delete(l.TopicPartition()); err != nil {
			t.Fatal(err)
		}
	})
	c.w.RunFor(2 * time.Second)
	if got := c.checkpoint(); got != "0\n0\n" {
		t.Errorf("after it was deleted: %q", got)
	}
}

// An entry above the log end describes another log, such as the one that an older copy has replaced. It must be
// gone before the log grows past it, even if the cleaner does not run.
func TestALoadCorrectsTheCleanerCheckpoint(t *testing.T) {
	tp := storage.TopicPartition{Topic: "t"}
	m := newManaged(t, nil)
	m.do(func() {
		m.fill(m.create(tp, 1, 1), 10)
		m.must(m.Log(tp).Flush())
		m.must(m.node.Disk().WriteFile("/a/"+layout.CleanerCheckpoint, []byte("0\n1\nt 0 30\n"), 0o644))
	})
	m.again()
	m.do(func() {
		m.fill(m.Log(tp), 40)
		m.must(m.Log(tp).Flush())
	})
	m.again()
	if l := m.Log(tp); l.EndOffset() != 50 || l.CleanedOffset() != 0 || l.CompactionHistory().RemovedTo != 10 {
		t.Errorf("the log ends at %d, is compacted to %d, and has the history %+v", l.EndOffset(), l.CleanedOffset(), l.CompactionHistory())
	}
}

// Only the checkpoint says how far Kafka has compacted a log, and that must outlast the lower entry that a load writes.
func TestALoadKeepsWhatKafkaRemoved(t *testing.T) {
	tp := storage.TopicPartition{Topic: "t"}
	m := newManaged(t, nil)
	m.do(func() {
		m.fill(m.create(tp, 1, 1), 40)
		m.must(m.Log(tp).Flush())
		m.must(m.node.Disk().WriteFile("/a/"+layout.CleanerCheckpoint, []byte("0\n1\nt 0 30\n"), 0o644))
	})
	m.again()
	m.again()
	if l := m.Log(tp); l.CleanedOffset() != 0 || l.CompactionHistory().RemovedTo != 30 {
		t.Errorf("the log is compacted to %d, and has the history %+v", l.CleanedOffset(), l.CompactionHistory())
	}
}

// With cleanup.policy=compact,delete, retention applies too.
func TestCompactAndDelete(t *testing.T) {
	c := newCompactingNode(t, map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "600000"},
		func(o *logdir.ManagerOptions) { o.RetentionCheck = time.Minute })
	l := c.log("t")
	c.fill(l, 20)
	c.w.RunFor(5 * time.Second)
	if got := c.offsets(l); len(got) > 20 {
		t.Fatalf("nothing was compacted: %v", got)
	}
	c.w.RunFor(15 * time.Minute)
	if got := c.offsets(l); len(got) > 0 || l.StartOffset() != 60 {
		t.Errorf("left are %v, from %d on", got, l.StartOffset())
	}
}

// The cleaner's settings and the producer expiry change at run time (KIP-226). Threads start at
// once, and stop after their pass.
func TestNodeIsConfigured(t *testing.T) {
	c := newCompactingNode(t, nil, nil)
	for _, threads := range []int{3, 1, 2} {
		dynamic := map[string]string{"log.cleaner.threads": fmt.Sprint(threads), "log.cleaner.backoff.ms": "1000",
			"log.cleaner.io.max.bytes.per.second": "5000", "producer.id.expiration.ms": "60000"}
		c.do(func() { c.m.ConfigureNode(config.Layers{Node: c.cfg, Cluster: dynamic}.Effective()) })
		c.w.RunFor(2 * time.Second)
		if got := c.m.CleanerThreads(); got != threads {
			t.Errorf("%d threads, not %d", got, threads)
		}
	}
	l := c.log("t")
	if got := l.Config().ProducerExpiry; got != time.Minute {
		t.Errorf("producers are remembered for %v", got)
	}
	c.fill(l, 50)
	begin := c.node.Monotonic()
	c.w.RunUntil(time.Minute, func() bool { return l.CleanedOffset() > 0 })
	if took := c.node.Monotonic() - begin; took < time.Second || took > 10*time.Second {
		t.Errorf("some ten thousand bytes took %v", took)
	}
}

// Loading handles every state that an interrupted swap of Kafka or Ottla can leave.
func TestFinishSwaps(t *testing.T) {
	batch := func(base, last int64) []byte {
		b := record.NewBuilder(base, record.None)
		b.AppendAt(last, 0, []byte("k"), []byte("v"))
		out, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	name := layout.OffsetName
	for what, c := range map[string]struct{ before, after []string }{
		"nothing": {[]string{name(0, ".log"), name(0, ".index")},
			[]string{name(0, ".log"), name(0, ".index")}},
		"cleaned only": {[]string{name(0, ".log"), name(0, ".log.cleaned"), name(0, ".index.cleaned")},
			[]string{name(0, ".log")}},
		"not all are .swap": {[]string{name(0, ".log"), name(0, ".log.swap"), name(0, ".index.cleaned")},
			[]string{name(0, ".log")}},
		"a split that was not decided": {[]string{name(0, ".log"), name(0, ".log.cleaned"), name(5, ".log.swap")},
			[]string{name(0, ".log")}},
		"nothing is deleted yet": {
			[]string{name(0, ".log"), name(0, ".index"), name(0, ".txnindex"), name(5, ".log"),
				name(5, ".txnindex"), name(10, ".log"), name(0, ".log.swap"), name(0, ".index.swap")},
			[]string{name(0, ".log"), name(0, ".index"), name(10, ".log")},
		},
		"some are deleted": {[]string{name(5, ".log"), name(10, ".log"), name(0, ".log.swap"),
			name(0, ".index.swap"), name(0, ".txnindex.swap")}, []string{name(0, ".log"), name(0,
			".index"), name(0, ".txnindex"), name(10, ".log")}},
		"the records are renamed": {[]string{name(0, ".log"), name(10, ".log"), name(0, ".index.swap")},
			[]string{name(0, ".log"), name(0, ".index"), name(10, ".log")}},
	} {
		w := sim.NewWorld(1, sim.Options{})
		n := w.NewNode("n")
		n.Do("test", func() {
			err := n.FS().Mkdir("/l", 0o755)
			for _, f := range c.before {
				content := []byte(f)
				if base, suffix, ok := storage.ParseSegmentFile(f, layout.SwapSuffix); ok && suffix == layout.LogSuffix {
					content = batch(base, base+9)
				}
				err = errors.Join(err, env.WriteFileAtomic(n.FS(), "/l/"+f, content, 0o644))
			}
			entries, err2 := storage.FinishSwaps(n, "/l")
			if err := errors.Join(err, err2); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, e := range entries {
				got = append(got, e.Name())
			}
			slices.Sort(c.after)
			if !slices.Equal(got, c.after) {
				t.Errorf("%s: %v, not %v", what, got, c.after)
			}
			for _, f := range got {
				b, err := env.ReadFile(n.FS(), "/l/"+f)
				if swapped := slices.Contains(c.before, f+layout.SwapSuffix) &&
					what != "not all are .swap"; err != nil || swapped == (string(b) == f) {
					t.Errorf("%s: %s has %q", what, f, b)
				}
			}
		})
		w.RunFor(time.Second)
	}
}
