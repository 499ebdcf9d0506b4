package unmirrored

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newLog returns a log with one batch for each of the given leader epochs.
func newLog(t *testing.T, n *sim.Node, dir string, epochs ...int32) *storage.Log {
	t.Helper()
	must(t, n.FS().MkdirAll(dir, 0o755))
	settings := storagetest.TopicSettings(storagetest.NodeSettings(t))("t")
	log, err := storage.OpenLog(n, storage.LogOptions{
		Dir: dir, TopicPartition: storage.TopicPartition{Topic: "t"}, Config: storage.LogConfigFrom(settings, time.Hour),
	})
	must(t, err)
	for _, epoch := range epochs {
		b := record.NewBuilder(0, record.None)
		b.Append(n.Now().UnixMilli(), nil, []byte("value"))
		batch, err := b.Build()
		must(t, err)
		_, err = log.AppendAsLeader(batch, epoch, storage.AppendOptions{ProduceVersion: 9})
		must(t, err)
	}
	return log
}

const segmentFile = "/logs/t-0/00000000000000000000.log"

// newCopy returns a copy of the last two of three batches.
func newCopy(t *testing.T) (*sim.Node, *Copy) {
	n := sim.NewWorld(1, sim.Options{}).NewNode("n")
	return n, &Copy{Env: n, Log: newLog(t, n, "/logs/t-0", 0, 0, 0), From: 1, End: 3, Cause: Failback, IsCancelled: func() bool { return false }}
}

func TestACopyIsDurableAndHasOnlyItsRecords(t *testing.T) {
	n, c := newCopy(t)
	dir, err := c.Run()
	must(t, err)
	log, _ := n.Disk().ReadFile(segmentFile)
	saved, _ := n.Disk().ReadFile(dir + "/00000000000000000001.log")
	if !bytes.Equal(saved, log[len(log)/3:]) || Bytes(c.Log, 1) != int64(len(saved)) || !strings.HasPrefix(dir, "/logs/unmirrored.t-0.") {
		t.Errorf("%s has %d of the log's %d bytes, and Bytes returns %d", dir, len(saved), len(log), Bytes(c.Log, 1))
	}
	if unsynced := strings.Join(n.Disk().Unsynced(), " "); strings.Contains(unsynced, string(Failback)) {
		t.Errorf("a crash could lose %s", unsynced)
	}
	if again, err := c.Run(); err != nil || again == dir {
		t.Errorf("a second copy goes to %s: %v", again, err)
	}
}

func TestADamagedSegmentIsCopiedWhole(t *testing.T) {
	n, c := newCopy(t)
	must(t, n.Disk().Corrupt(segmentFile, c.Log.Size()-2, 1))
	dir, err := c.Run()
	must(t, err)
	log, _ := n.Disk().ReadFile(segmentFile)
	if saved, _ := n.Disk().ReadFile(dir + "/00000000000000000000.log"); !bytes.Equal(saved, log) {
		t.Errorf("the copy has %d of the segment's %d bytes", len(saved), len(log))
	}
}

func TestACancelledCopyLeavesNothing(t *testing.T) {
	n, c := newCopy(t)
	c.IsCancelled = func() bool { return true }
	_, err := c.Run()
	if entries, _ := n.FS().ReadDir("/logs"); !errors.Is(err, ErrCancelled) || len(entries) != 1 {
		t.Errorf("the copy ends with %v, and leaves %v", err, entries)
	}
}
