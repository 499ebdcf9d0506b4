package raft

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/uuid"
)

// recorder records the calls that a listener receives.
type recorder struct {
	lines   []string
	onOwn   func(LeaderAndEpoch)
	node    int32
	records int
}

func (w *recorder) HandleCommit(batches []Batch) {
	for _, b := range batches {
		w.records += len(b.Records)
		w.lines = append(w.lines, fmt.Sprintf("commit %d..%d epoch=%d records=%d",
			b.BaseOffset, b.LastOffset, b.Epoch, len(b.Records)))
	}
}

func (w *recorder) HandleLoadSnapshot(r *SnapshotReader) {
	n := 0
	for {
		b, ok, err := r.Next()
		if err != nil {
			panic(err)
		}
		if !ok {
			break
		}
		n += len(b.Records)
	}
	w.lines = append(w.lines, fmt.Sprintf("snapshot %s records=%d", r.ID(), n))
}

func (w *recorder) HandleLoadBootstrap(records []metadata.Versioned) {
	w.lines = append(w.lines, fmt.Sprintf("bootstrap records=%d", len(records)))
}

func (w *recorder) HandleLeaderChange(l LeaderAndEpoch) {
	w.lines = append(w.lines, fmt.Sprintf("leader=%d epoch=%d", l.LeaderID, l.Epoch))
	if l.LeaderID == w.node && w.onOwn != nil {
		w.onOwn(l)
	}
}

func (w *recorder) take() string {
	s := strings.Join(w.lines, "\n")
	w.lines = nil
	return s
}

// standalone returns a machine formatted as a standalone controller.
func standalone(t *testing.T) (*sim.World, *sim.Node, Config) {
	t.Helper()
	return standaloneIn(t, sim.NewWorld(1, sim.Options{}))
}

func standaloneIn(t *testing.T, w *sim.World) (*sim.World, *sim.Node, Config) {
	t.Helper()
	n := w.NewNode("n1")
	cfg := DefaultConfig()
	cfg.NodeID, cfg.Voter, cfg.ClusterID, cfg.MetadataDir, cfg.ListenerName = 1, true, "Zm9ybWF0LWZhY3RzLTAwMQ", "/d", "CONTROLLER"
	cfg.Listeners = []Endpoint{{Name: "CONTROLLER", Host: "localhost", Port: 39093}}
	dir, err := uuid.Parse("BJeb8PwhT26mFrRo0Xnvrg")
	if err != nil {
		t.Fatal(err)
	}
	cfg.DirectoryID = dir
	if err := n.FS().MkdirAll(cfg.LogDir(), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"/", cfg.MetadataDir} {
		if err := n.FS().SyncDir(dir); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Disk().WriteFile(snapshot.Path(cfg.LogDir(), snapshot.BootstrapID), goldenBootstrap(t), 0o400); err != nil {
		t.Fatal(err)
	}
	return w, n, cfg
}

func noOps(n int) []metadata.Versioned {
	out := make([]metadata.Versioned, n)
	for i := range out {
		out[i] = metadata.Versioned{Record: &metadata.NoOpRecord{}}
	}
	return out
}

func mustOpen(t *testing.T, e *sim.Node, cfg Config, s raftlog.Segments) *Quorum {
	t.Helper()
	q, err := open(e, cfg, s)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// A standalone controller leads at once. Its listener learns of that after the bootstrap records
// and the first batch. An append to the idle log is one write and one sync.
func TestStandalone(t *testing.T) {
	w, n, cfg := standalone(t)
	m := &memorySegments{}
	q := mustOpen(t, n, cfg, m)
	l := &recorder{node: 1}
	q.Register(l)
	q.Start()
	w.RunFor(10 * time.Millisecond)
	if diff := cmp.Diff("leader=-1 epoch=1\nbootstrap records=6\ncommit 0..2 epoch=1 records=0\nleader=1 epoch=1",
		l.take()); diff != "" {
		t.Error(diff)
	}
	state, err := n.Disk().ReadFile("/d/__cluster_metadata-0/quorum-state")
	if err != nil {
		t.Fatal(err)
	}
	if got := string(state); got != `{"leaderId":1,"leaderEpoch":1,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}` {
		t.Error(got)
	}

	m.syncs, m.writes = 0, 0
	if last, err := q.PrepareAppend(1, noOps(2)); last != 4 || err != nil {
		t.Fatal(last, err)
	}
	q.SchedulePreparedAppend()
	w.RunFor(time.Millisecond)
	if diff := cmp.Diff("commit 3..4 epoch=1 records=2", l.take()); diff != "" {
		t.Error(diff)
	}
	if m.syncs != 1 || m.writes != 1 {
		t.Errorf("%d writes, %d syncs", m.writes, m.syncs)
	}
	if q.HighWatermark() != 5 || q.LogEndOffset() != 5 || q.LeaderAndEpoch() != (LeaderAndEpoch{1, 1}) || q.KRaftVersion() != 1 {
		t.Error(q.HighWatermark(), q.LogEndOffset(), q.LeaderAndEpoch())
	}

	// Appends that arrive while the queue is busy share a batch and a sync.
	for range 3 {
		if _, err := q.PrepareAppend(1, noOps(1)); err != nil {
			t.Fatal(err)
		}
		q.SchedulePreparedAppend()
	}
	w.RunFor(time.Millisecond)
	if diff := cmp.Diff("commit 5..7 epoch=1 records=3", l.take()); diff != "" {
		t.Error(diff)
	}

	// A restart begins the next epoch, and a new listener receives everything.
	n = n.Restart()
	m.crash()
	q = mustOpen(t, n, cfg, m)
	l = &recorder{node: 1}
	q.Register(l)
	q.Start()
	w.RunFor(10 * time.Millisecond)
	if diff := cmp.Diff("leader=-1 epoch=1\nleader=-1 epoch=2\nbootstrap records=6\n"+
		"commit 0..2 epoch=1 records=0\ncommit 3..4 epoch=1 records=2\ncommit 5..7 epoch=1 records=3\n"+
		"commit 8..8 epoch=2 records=0\nleader=1 epoch=2", l.take()); diff != "" {
		t.Error(diff)
	}
}

// Only the epoch's leader may append, and a batch has a maximum size.
func TestPrepareAppendErrors(t *testing.T) {
	w, n, cfg := standalone(t)
	cfg.MaxBatchBytes = 200
	q := mustOpen(t, n, cfg, &memorySegments{})
	if _, err := q.PrepareAppend(0, noOps(1)); !errors.Is(err, ErrNotLeader) {
		t.Error(err)
	}
	q.Start()
	w.RunFor(time.Millisecond)
	if _, err := q.PrepareAppend(0, noOps(1)); !errors.Is(err, ErrEpochFenced) {
		t.Error(err)
	}
	if _, err := q.PrepareAppend(2, noOps(1)); !errors.Is(err, ErrNotLeader) {
		t.Error(err)
	}
	if _, err := q.PrepareAppend(1, noOps(20)); err == nil || !strings.Contains(err.Error(), ErrBatchTooLarge.Error()) {
		t.Error(err)
	}
	// Appends that do not fit one batch go into two, and neither is split.
	for range 4 {
		if _, err := q.PrepareAppend(1, noOps(5)); err != nil {
			t.Fatal(err)
		}
	}
	l := &recorder{}
	q.Register(l)
	q.SchedulePreparedAppend()
	w.RunFor(time.Millisecond)
	if diff := cmp.Diff("bootstrap records=6\ncommit 0..2 epoch=1 records=0\nleader=1 epoch=1\n"+
		"commit 3..12 epoch=1 records=10\ncommit 13..22 epoch=1 records=10", l.take()); diff != "" {
		t.Error(diff)
	}
}

// A sole voter that resigns leads a later epoch after its election timeout. Appends for the old
// epoch are rejected.
func TestResignAlone(t *testing.T) {
	w, n, cfg := standalone(t)
	q := mustOpen(t, n, cfg, &memorySegments{})
	l := &recorder{node: 1}
	q.Register(l)
	q.Start()
	w.RunFor(time.Millisecond)
	l.take()
	if _, err := q.PrepareAppend(1, noOps(1)); err != nil {
		t.Fatal(err)
	}
	q.Resign(1)
	w.RunFor(3 * time.Second)
	if diff := cmp.Diff("leader=-1 epoch=1\nleader=-1 epoch=2\nleader=-1 epoch=3\ncommit 3..3 epoch=3 records=0\n"+
		"leader=1 epoch=3", l.take()); diff != "" {
		t.Error(diff)
	}
	if _, err := q.PrepareAppend(1, noOps(1)); !errors.Is(err, ErrEpochFenced) {
		t.Error(err)
	}
}

// When log and snapshots together exceed the size limit, the log starts at the second-oldest
// snapshot.
func TestSnapshotAndClean(t *testing.T) {
	w, n, cfg := standalone(t)
	cfg.RetentionBytes = 2500
	m := &memorySegments{}
	q := mustOpen(t, n, cfg, m)
	q.Start()
	w.RunFor(time.Millisecond)
	for range 3 {
		if _, err := q.PrepareAppend(1, noOps(20)); err != nil {
			t.Fatal(err)
		}
		q.SchedulePreparedAppend()
		w.RunFor(time.Millisecond)
		sw, err := q.CreateSnapshot(SnapshotID{EndOffset: q.HighWatermark(), Epoch: 1}, n.Now().UnixMilli())
		if err != nil {
			t.Fatal(err)
		}
		if err := sw.Append(noOps(40)); err != nil {
			t.Fatal(err)
		}
		if err := sw.Freeze(); err != nil {
			t.Fatal(err)
		}
		if err := sw.Close(); err != nil {
			t.Fatal(err)
		}
		w.RunFor(time.Millisecond)
	}
	if sw, err := q.CreateSnapshot(SnapshotID{EndOffset: 63, Epoch: 1}, 77); sw != nil || err != nil {
		t.Error("a snapshot that exists", sw, err)
	}
	for _, id := range []SnapshotID{
		{EndOffset: 64, Epoch: 1}, {EndOffset: 50, Epoch: 1}, {EndOffset: 63, Epoch: 2}, {EndOffset: 62, Epoch: 0},
	} {
		if sw, err := q.CreateSnapshot(id, 77); sw != nil || err == nil {
			t.Error("bad snapshot", id, sw, err)
		}
	}
	if m.start != 43 {
		t.Errorf("log start %d", m.start)
	}
	l := &recorder{}
	q.Register(l)
	w.RunFor(2 * time.Minute)
	if diff := cmp.Diff("snapshot 00000000000000000063-0000000001 records=40\nleader=1 epoch=1", l.take()); diff != "" {
		t.Error(diff)
	}
	var names []string
	for _, name := range n.Disk().Files() {
		names = append(names, strings.TrimPrefix(name, "/d/__cluster_metadata-0/"))
	}
	if diff := cmp.Diff([]string{"00000000000000000043-0000000001.checkpoint",
		"00000000000000000063-0000000001.checkpoint", "ottla-high-watermark", "quorum-state"}, names); diff != "" {
		t.Error(diff)
	}
}

// goldenBootstrap returns a bootstrap snapshot that Kafka's format tool wrote.
func goldenBootstrap(t *testing.T) []byte {
	t.Helper()
	b, err := os.ReadFile("../record/testdata/bootstrap.checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	return b
}
