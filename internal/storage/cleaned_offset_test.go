package storage_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
)

const cleanedLogDir = "/logs/t-0/"

// copyOfLog returns the files of the log's directory, as a copy of a running broker's would have them.
func (c *compactingNode) copyOfLog() map[string][]byte {
	files := map[string][]byte{}
	for _, name := range c.node.Disk().Files() {
		if strings.HasPrefix(name, cleanedLogDir) {
			files[name], _ = c.node.Disk().ReadFile(name)
		}
	}
	return files
}

// restartWith replaces the log's directory while the node is down.
func (c *compactingNode) restartWith(files map[string][]byte) *storage.Log {
	c.node.Kill()
	for name := range c.copyOfLog() {
		if err := c.node.Disk().RemoveFile(name); err != nil {
			c.t.Fatal(err)
		}
	}
	for name, data := range files {
		if err := c.node.Disk().WriteFile(name, data, 0o644); err != nil {
			c.t.Fatal(err)
		}
	}
	c.node = c.node.Restart()
	c.open(nil)
	l := c.log("t")
	l.SetHighWatermark(l.EndOffset())
	return l
}

// put appends and commits a value or, with nil, a tombstone for each of ten keys.
func (c *compactingNode) put(l *storage.Log, prefix string, value []byte) {
	c.do(func() {
		for key := range 10 {
			b := record.NewBuilder(0, record.None)
			b.Append(c.node.Now().UnixMilli(), fmt.Append(nil, prefix, key), value)
			batch, err := b.Build()
			if err == nil {
				_, err = l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
			}
			if err != nil {
				c.t.Fatal(err)
			}
		}
		l.SetHighWatermark(l.EndOffset())
	})
}

// Whenever the copy was made, the checkpoint says later that its values and tombstones are compacted.
func TestAnOlderCopyOfALogIsCompactedAgain(t *testing.T) {
	for when, isTime := range map[string]func(*storage.Log) bool{
		"before the pass": func(*storage.Log) bool { return true },
		"during the pass": func(l *storage.Log) bool { return l.CompactionHistory().GapsTo > 0 },
	} {
		t.Run(when, func(t *testing.T) {
			c := newCompactingNode(t, map[string]string{"delete.retention.ms": "0"}, func(o *logdir.ManagerOptions) { o.Cleaner.MaxBytesPerSecond = 1000 })
			l := c.log("t")
			c.put(l, "deleted", []byte("secret"))
			c.put(l, "deleted", nil)
			c.put(l, "kept", []byte("value"))
			c.w.RunUntil(time.Minute, func() bool { return isTime(l) })
			copied := c.copyOfLog()
			if !c.w.RunUntil(time.Minute, func() bool { return strings.Contains(c.checkpoint(), "t 0 2") }) {
				t.Fatalf("the checkpoint is %q", c.checkpoint())
			}
			l = c.restartWith(copied)
			if l.CleanedOffset() != 0 || c.checkpoint() != "0\n1\nt 0 0\n" {
				t.Errorf("the log is compacted to %d, and the checkpoint is %q", l.CleanedOffset(), c.checkpoint())
			}
			for range 2 {
				c.put(l, "kept", []byte("value"))
				c.w.RunFor(5 * time.Second)
			}
			if first := c.offsets(l)[0]; first < 20 {
				t.Errorf("the log still has offset %d", first)
			}
		})
	}
}

func TestTheCheckpointCountsAsFarAsTheLogConfirmsIt(t *testing.T) {
	isMark := func(name string) bool { return layout.IsMark(strings.TrimPrefix(name, cleanedLogDir)) }
	for name, c := range map[string]struct {
		entry   string
		removes func(name string) bool
		// byEarlierRelease gives the log the history that such a release stores before each pass.
		byEarlierRelease bool
		want             int64 // -1 for the offset that the cleaner has reached
	}{
		"unchanged":                     {want: -1},
		"lowered by hand":               {entry: "0\n1\nt 0 7\n", want: 7},
		"removed by hand":               {entry: "0\n0\n", want: 0},
		"raised by hand":                {entry: "0\n1\nt 0 60\n", want: -1},
		"written by an earlier release": {removes: isMark, byEarlierRelease: true, want: -1},
		"copied after an earlier release's unfinished pass": {
			removes: func(name string) bool { return strings.Contains(name, "/ottla-cleaned-") }, byEarlierRelease: true, want: 0,
		},
		"loaded by Kafka":            {removes: isMark, want: 0},
		"compacted further by Kafka": {entry: "0\n1\nt 0 60\n", removes: isMark, byEarlierRelease: true, want: -1},
		"compacted only by Kafka":    {removes: func(name string) bool { return strings.Contains(name, "/ottla-") }, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			n := newCompactingNode(t, nil, nil)
			l := n.log("t")
			n.fill(l, 20)
			n.w.RunFor(3 * time.Second)
			want, files := c.want, n.copyOfLog()
			if want < 0 {
				want = l.CleanedOffset()
			}
			for name := range files {
				if c.removes != nil && c.removes(name) {
					delete(files, name)
				}
			}
			if c.byEarlierRelease {
				files[cleanedLogDir+layout.CompactionHistoryFile] = fmt.Appendf(nil, "0\n1\n0 %d %[1]d\n", l.CleanedOffset())
			}
			if c.entry != "" {
				files["/logs/"+layout.CleanerCheckpoint] = []byte(c.entry)
			}
			if got := n.restartWith(files).CleanedOffset(); got != want || l.CleanedOffset() < 50 {
				t.Errorf("the log was compacted to %d, and now to %d instead of %d", l.CleanedOffset(), got, want)
			}
		})
	}
}

// Until the checkpoint is rewritten, only the mark says that the log must be compacted again.
func TestALoweredCleanedOffsetSurvivesAPowerCut(t *testing.T) {
	c := newCompactingNode(t, nil, nil)
	l := c.log("t")
	c.fill(l, 20)
	c.w.RunFor(3 * time.Second)
	before := c.checkpoint()
	c.do(func() {
		if err := l.CompactAgainFrom(3); err != nil {
			t.Fatal(err)
		}
		if unsynced := c.node.Disk().Unsynced(); slices.Contains(unsynced, cleanedLogDir+layout.CleanedMark(3)) {
			t.Errorf("not durable: %v", unsynced)
		}
		c.node.Crash()
	})
	files := c.copyOfLog()
	files["/logs/"+layout.CleanerCheckpoint] = []byte(before)
	if got := c.restartWith(files).CleanedOffset(); got != 3 {
		t.Errorf("the log is compacted to %d", got)
	}
}
