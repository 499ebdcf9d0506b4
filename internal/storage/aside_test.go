package storage_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// cutLog had the offsets 0 to 11 of epoch 1 in four segments, until a power cut damaged the one at offset 3.
type cutLog struct {
	*managed
	conditions *condition.Set
}

var cutPartition = storage.TopicPartition{Topic: "t"}

const (
	lostSegment = "/a/t-0/00000000000000000003.log"
	lastSegment = "/a/t-0/00000000000000000009.log"
)

func emptied([]byte) []byte { return nil }

// newCutLog changes each file in the map as the power cut does.
func newCutLog(t *testing.T, cuts map[string]func([]byte) []byte) *cutLog {
	c := &cutLog{managed: newManaged(t, nil)}
	c.node.HoldJobs("flush-log")
	c.do(func() {
		l := c.create(cutPartition, 1, 1)
		cfg := *l.Config()
		cfg.SegmentBytes = 3 * len(someBatch(t, []byte("value")))
		l.Configure(cfg)
		c.copyUpTo(12, 1)
	})
	c.node.Kill()
	for name, cut := range cuts {
		data, err := c.node.Disk().ReadFile(name)
		c.must(errors.Join(err, c.node.Disk().WriteFile(name, cut(data), 0o644)))
	}
	c.restart()
	return c
}

func (c *cutLog) restart() {
	c.node.Kill()
	c.node = c.node.Restart()
	c.conditions = condition.NewSet(c.node.Now)
	c.open(func(o *logdir.ManagerOptions) { o.Conditions = c.conditions })
}

// copyUpTo appends batches as a follower does, and commits them. Each epoch has other values.
func (c *cutLog) copyUpTo(end int64, epoch int32) {
	c.copyValueUpTo(fmt.Sprint("val ", epoch), end, epoch)
}

func (c *cutLog) copyValueUpTo(value string, end int64, epoch int32) {
	l := c.Log(cutPartition)
	for l.EndOffset() < end {
		b := record.Batch(someBatch(c.t, []byte(value)))
		b.SetBaseOffset(l.EndOffset())
		b.SetLeaderEpoch(epoch)
		c.must(l.AppendUnflushed(b))
	}
	l.SetHighWatermark(end)
}

func (c *cutLog) files() []string {
	return slices.DeleteFunc(c.node.Disk().Files(), func(name string) bool { return !strings.HasSuffix(name, layout.AsideSuffix) })
}

// expect waits for the next check.
func (c *cutLog) expect(files int, detail string) {
	c.t.Helper()
	c.w.RunFor(10 * time.Second)
	conditions := c.conditions.All()
	isNamed := len(conditions) == 1 && conditions[0].Kind == condition.SegmentsSetAside && strings.Contains(conditions[0].Detail, detail)
	if len(c.files()) != files || isNamed != (files > 0) {
		c.t.Fatalf("the files %v are set aside, with the conditions %v", c.files(), conditions)
	}
}

func TestSegmentsBehindAHoleGoOnceTheLogHasThemAgain(t *testing.T) {
	for name, cuts := range map[string]map[string]func([]byte) []byte{
		"an empty segment": {lostSegment: emptied},
		"a torn segment":   {lostSegment: func(b []byte) []byte { return b[:20] }},
		"a torn last batch": {lostSegment: emptied, lastSegment: func(b []byte) []byte {
			return append(b, b[:30]...)
		}},
		"zeros at the end": {lostSegment: emptied, lastSegment: func(b []byte) []byte {
			return slices.Concat(b, b[:30], make([]byte, 5000))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCutLog(t, cuts)
			if end := c.Log(cutPartition).EndOffset(); end != 3 {
				t.Fatalf("the log ends at %d", end)
			}
			c.expect(2, "has committed only the offsets below")
			c.restart()
			c.do(func() {
				c.copyUpTo(12, 1)
				c.Log(cutPartition).SetHighWatermark(11)
			})
			c.expect(1, "00000000000000000009.log")
			c.Log(cutPartition).SetHighWatermark(12)
			c.expect(0, "")
			c.again()
			if end := c.Log(cutPartition).EndOffset(); end != 12 {
				t.Errorf("after the next power cut, the log ends at %d", end)
			}
		})
	}
}

func TestSegmentsBehindAHoleStayIfTheLogMayNotHaveHadThem(t *testing.T) {
	const differs = "does not have its records from offset"
	for name, c := range map[string]struct {
		then   func(*cutLog, *storage.Log)
		files  int
		detail string
	}{
		"a new leader has written other records": {func(c *cutLog, _ *storage.Log) { c.copyUpTo(12, 2) }, 2, differs + " 6"},
		"a mirror has copied them again":         {func(c *cutLog, _ *storage.Log) { c.copyValueUpTo("val 1", 12, 2) }, 0, ""},
		"only the last record differs": {func(c *cutLog, _ *storage.Log) {
			c.copyUpTo(11, 1)
			c.copyUpTo(12, 2)
		}, 1, differs + " 11"},
		"other records were deleted": {func(c *cutLog, l *storage.Log) {
			c.copyUpTo(20, 2)
			c.must(l.AdvanceStart(15))
		}, 2, differs},
		"the same records were deleted": {func(c *cutLog, l *storage.Log) {
			c.copyUpTo(20, 1)
			c.must(l.AdvanceStart(15))
		}, 0, ""},
		"the leader has lost them too": {func(c *cutLog, _ *storage.Log) { c.skipTo(12, 1) }, 2, differs + " 6"},
		"the leader has compacted them": {func(c *cutLog, l *storage.Log) {
			c.must(l.ExtendCompactionHistory(storage.CompactionHistory{GapsTo: 12}))
			c.skipTo(12, 1)
		}, 0, ""},
		"a new leader has compacted other records": {func(c *cutLog, l *storage.Log) {
			c.must(l.ExtendCompactionHistory(storage.CompactionHistory{GapsTo: 12}))
			c.copyUpTo(4, 2)
			c.skipTo(12, 2)
		}, 2, differs + " 6"},
	} {
		t.Run(name, func(t *testing.T) {
			cut := newCutLog(t, map[string]func([]byte) []byte{lostSegment: emptied})
			cut.do(func() { c.then(cut, cut.Log(cutPartition)) })
			cut.expect(c.files, c.detail)
			for _, name := range cut.files() { // as the operator does
				cut.must(cut.node.Disk().RemoveFile(name))
			}
			cut.expect(0, "")
		})
	}
}

// skipTo appends and commits one batch after a gap.
func (c *cutLog) skipTo(offset int64, epoch int32) {
	b := record.Batch(someBatch(c.t, []byte("value")))
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(epoch)
	c.must(c.Log(cutPartition).AppendUnflushed(b))
	c.Log(cutPartition).SetHighWatermark(offset + 1)
}

func TestASegmentWithDataBehindDamageStaysAside(t *testing.T) {
	c := newCutLog(t, map[string]func([]byte) []byte{lostSegment: emptied, lastSegment: func(b []byte) []byte {
		b[30]++
		return b
	}})
	c.do(func() { c.copyUpTo(12, 1) })
	c.expect(1, "data behind an unreadable batch")
}

func TestSegmentsBehindAHoleGoOnlyWithTheirTopic(t *testing.T) {
	for name, c := range map[string]struct {
		remove func(*cutLog)
		files  int
	}{
		"deleted": {func(c *cutLog) {
			c.DeleteKeptFiles(cutPartition, uuid.UUID{1})
			c.must(c.Delete(cutPartition))
		}, 0},
		"reassigned": {func(c *cutLog) { c.must(c.Delete(cutPartition)) }, 2},
		"moved": {func(c *cutLog) {
			_, err := c.OpenFuture(cutPartition, "/b", storagetest.TopicSettings(storagetest.NodeSettings(c.t))("t"))
			c.must(err)
			_, err = c.Replace(cutPartition)
			c.must(err)
		}, 2},
		"copied again": {func(c *cutLog) {
			_, err := c.StartOver(cutPartition, 0, "test")
			c.must(err)
			c.DeleteSetAside(cutPartition, uuid.UUID{1}, "test")
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			cut := newCutLog(t, map[string]func([]byte) []byte{lostSegment: emptied})
			cut.do(func() { c.remove(cut) })
			cut.w.RunFor(2 * time.Minute)
			inStrays := slices.DeleteFunc(cut.node.Disk().Files(), func(name string) bool {
				return !strings.Contains(name, layout.StrayDirSuffix) || strings.HasSuffix(name, layout.PartitionMetadataFile)
			})
			if len(cut.files()) != c.files || !slices.Equal(inStrays, cut.files()) {
				t.Errorf("the files %v are set aside, and stray logs have %v", cut.files(), inStrays)
			}
		})
	}
}
