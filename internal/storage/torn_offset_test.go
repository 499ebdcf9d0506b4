package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A follower copies a compacted log with gaps, and a crash tears the offset of the last batch. The
// durable batch before it stays, although the torn offset conflicts with it.
func TestTornOffsetAfterDurableBatch(t *testing.T) {
	dir := t.TempDir()
	m := openManager(t, dir)
	l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 0}, uuid.UUID{1}, uuid.Zero,
		storagetest.TopicSettings(storagetest.NodeSettings(t))(""))
	if err != nil {
		t.Fatal(err)
	}
	add := func(offset int64, value []byte) {
		t.Helper()
		b := record.Batch(someBatch(t, value))
		b.SetBaseOffset(offset)
		if err := l.AppendAsFollower(b); err != nil {
			t.Fatal(err)
		}
	}
	value := []byte("value")
	for len(someBatch(t, value)) != 512-7 { // the next batch starts 7 bytes before a sector boundary
		value = append(value, '.')
	}
	add(300, value)
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	size := l.Size()
	add(301, value)
	m.Abandon()
	f, err := os.OpenFile(filepath.Join(dir, "t-0", layout.OffsetName(0, layout.LogSuffix)), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, 7), size); err != nil { // that sector was not written: of 0x12d only 0x2d is left
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, dir)
	defer m.Abandon()
	if end := m.Log(storage.TopicPartition{Topic: "t", Partition: 0}).EndOffset(); end != 301 {
		t.Errorf("the log ends at %d, though it was durable up to 301", end)
	}
}

// The CRC does not cover a batch's offset, so a crash can raise it. Recovery must not take that for a gap of compaction.
func TestRaisedOffsetOfTheLastWholeBatch(t *testing.T) {
	value := []byte("value")
	for len(someBatch(t, value)) != 512-8 { // the offset of the second batch ends a sector
		value = append(value, '.')
	}
	at := func(offset int64, value []byte) []byte {
		b := record.Batch(someBatch(t, value))
		b.SetBaseOffset(offset)
		return b
	}
	short := []byte("value")
	for name, c := range map[string]struct {
		rest    []byte // follows a batch at 0 and one that claims 700
		gapless bool
		rolled  bool // a segment follows at offset 3
		far     bool // the second batch claims an offset that no segment can hold
		wantEnd int64
	}{
		"half a batch contradicts it":   {rest: at(2, value)[:200], wantEnd: 1},
		"half a header contradicts it":  {rest: at(2, value)[:20], wantEnd: 1},
		"the log has no gaps":           {gapless: true, wantEnd: 1},
		"half a batch confirms the gap": {rest: at(701, value)[:200], wantEnd: 701},
		"zeros do not refute the gap":   {rest: make([]byte, 200), wantEnd: 701},
		"nothing is there to refute it": {wantEnd: 701},
		"the next segment refutes it":   {rest: make([]byte, 200), rolled: true, wantEnd: 1},
		"the segment cannot hold it":    {far: true, wantEnd: 1},
		// An earlier release has accepted the offset, and has committed metadata after it.
		"later metadata confirms it": {rest: at(701, value), gapless: true, wantEnd: 702},
	} {
		t.Run(name, func(t *testing.T) {
			node := sim.NewWorld(1, sim.Options{}).NewNode("n")
			raised := at(700, short)
			if c.far {
				raised = at(1<<31, short)
			}
			data := slices.Concat(at(0, value), raised, c.rest)
			err := errors.Join(node.FS().MkdirAll("/t-0", 0o755),
				node.Disk().WriteFile("/t-0/"+layout.OffsetName(0, layout.LogSuffix), data, 0o644))
			if c.rolled {
				err = errors.Join(err, node.Disk().WriteFile("/t-0/"+layout.OffsetName(3, layout.LogSuffix), at(3, short), 0o644))
			}
			if err != nil {
				t.Fatal(err)
			}
			l, err := storage.OpenLog(node, storage.LogOptions{Dir: "/t-0", Gapless: c.gapless, Config: storage.LogConfig{
				SegmentBytes: 1 << 20, IndexBytes: 64, IndexInterval: 4096,
			}})
			if err != nil {
				t.Fatal(err)
			}
			if end := l.EndOffset(); end != c.wantEnd {
				t.Errorf("the log ends at %d, want %d", end, c.wantEnd)
			}
		})
	}
}
