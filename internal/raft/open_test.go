package raft

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
)

// filled returns a cleanly stopped standalone voter whose log has many small segments.
func filled(t *testing.T, snapshotAt ...int64) (*sim.World, *sim.Node, Config) {
	t.Helper()
	w, n, cfg := standalone(t)
	cfg.SegmentBytes, cfg.RetentionBytes, cfg.Retention = 300, -1, -1
	var q *Quorum
	l := &recorder{node: 1}
	n.Do("start", func() {
		var err error
		if q, err = Open(n, cfg); err != nil {
			t.Error(err)
			return
		}
		q.Register(l)
		q.Start()
	})
	w.RunFor(10 * time.Millisecond)
	if t.Failed() {
		t.FailNow()
	}
	for range 30 {
		if _, err := q.PrepareAppend(1, noOps(1)); err != nil {
			t.Fatal(err)
		}
		q.SchedulePreparedAppend()
		w.RunFor(5 * time.Millisecond)
	}
	for _, at := range snapshotAt {
		takeSnapshot(t, w, n, q, SnapshotID{EndOffset: at, Epoch: 1})
	}
	stopped := false
	q.Shutdown(func() { stopped = true })
	w.RunFor(time.Second)
	if !stopped {
		t.Fatal("no end")
	}
	return w, n, cfg
}

func takeSnapshot(t *testing.T, w *sim.World, n *sim.Node, q *Quorum, id SnapshotID) {
	t.Helper()
	n.Do("snapshot", func() {
		sw, err := q.CreateSnapshot(id, n.Now().UnixMilli())
		if err == nil {
			err = errors.Join(sw.Append(noOps(1)), sw.Freeze(), sw.Close())
		}
		if err != nil {
			t.Errorf("snapshot %s: %v", id, err)
		}
	})
	w.RunFor(5 * time.Millisecond)
}

// segmentsOf returns the base names of the log's segments.
func segmentsOf(n *sim.Node, cfg Config) (names []string) {
	for _, name := range n.Disk().Files() {
		if base, ok := strings.CutSuffix(filepath.Base(name), ".log"); ok && filepath.Dir(name) == cfg.LogDir() {
			names = append(names, base)
		}
	}
	return names
}

// reopen restarts the node, and returns its log's start and end offsets.
func reopen(w *sim.World, n *sim.Node, cfg Config) (start, end int64, err error) {
	n = n.Restart()
	n.Do("open", func() {
		var q *Quorum
		if q, err = Open(n, cfg); err == nil {
			start, end = q.raftLog.StartOffset(), q.raftLog.EndOffset()
		}
	})
	w.RunFor(time.Second)
	return start, end, err
}

// A crash may lose segments in the middle of the log. If no snapshot covers the gap, the log ends
// there; otherwise the segments before the gap are dropped.
func TestMissingSegments(t *testing.T) {
	w, n, cfg := filled(t)
	all := segmentsOf(n, cfg)
	if len(all) < 6 {
		t.Fatal(all)
	}
	if start, end, err := reopen(w, n, cfg); start != 0 || end != 33 || err != nil {
		t.Errorf("nothing is missing: %d..%d, %v", start, end, err)
	}
	n = w.Node("n1")
	missing := all[3]
	if err := n.Disk().RemoveFile(filepath.Join(cfg.LogDir(), missing+".log")); err != nil {
		t.Fatal(err)
	}
	start, end, err := reopen(w, n, cfg)
	if got := offsetOf(t, missing); start != 0 || end != got || err != nil {
		t.Errorf("segment %s is missing: %d..%d, %v", missing, start, end, err)
	}
	if got := segmentsOf(n, cfg); !slices.Equal(got, all[:3]) {
		t.Errorf("segments left: %v of %v", got, all)
	}
}

func TestMissingSegmentsBelowSnapshot(t *testing.T) {
	w, n, cfg := filled(t, 20, 25)
	all := segmentsOf(n, cfg)
	for _, name := range []string{snapshot.Path(cfg.LogDir(), snapshot.BootstrapID),
		filepath.Join(cfg.LogDir(), all[1]+".log"), filepath.Join(cfg.LogDir(), all[2]+".log")} {
		if err := n.Disk().RemoveFile(name); err != nil {
			t.Fatal(err)
		}
	}
	if start, end, err := reopen(w, n, cfg); start != 20 || end != 33 || err != nil {
		t.Errorf("the log is %d..%d, %v", start, end, err)
	}
	if got := segmentsOf(n, cfg); slices.Contains(got, all[0]) || !slices.Contains(got, all[len(all)-1]) {
		t.Errorf("segments left: %v of %v", got, all)
	}
}

// The older snapshot may still exist, because segments are deleted first.
func TestMissingSegmentsBelowLastSnapshot(t *testing.T) {
	w, n, cfg := filled(t, 25)
	all := segmentsOf(n, cfg)
	if err := n.Disk().RemoveFile(filepath.Join(cfg.LogDir(), all[1]+".log")); err != nil {
		t.Fatal(err)
	}
	if start, end, err := reopen(w, n, cfg); start != 25 || end != 33 || err != nil {
		t.Errorf("the log is %d..%d, %v", start, end, err)
	}
}

func offsetOf(t *testing.T, base string) int64 {
	t.Helper()
	id, ok := snapshot.ParseName(base + "-0000000000" + snapshot.Suffix)
	if !ok {
		t.Fatal(base)
	}
	return id.EndOffset
}

// After retention, a restarted log starts at its first snapshot, although its first segment starts
// earlier.
func TestStartAfterCleaning(t *testing.T) {
	w, n, cfg := filled(t, 20, 25)
	if err := n.Disk().RemoveFile(snapshot.Path(cfg.LogDir(), snapshot.BootstrapID)); err != nil {
		t.Fatal(err)
	}
	if start, end, err := reopen(w, n, cfg); start != 20 || end != 33 || err != nil {
		t.Errorf("the log is %d..%d, %v", start, end, err)
	}
}

// A snapshot that is ahead of the log, as after a download, replaces the log.
func TestSnapshotAheadOfLog(t *testing.T) {
	w, n, cfg := filled(t)
	_, n2, _ := filled(t, 30)
	b, err := n2.Disk().ReadFile(snapshot.Path(cfg.LogDir(), SnapshotID{EndOffset: 30, Epoch: 1}))
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Disk().WriteFile(snapshot.Path(cfg.LogDir(), SnapshotID{EndOffset: 50, Epoch: 2}), b, 0o400); err != nil {
		t.Fatal(err)
	}
	if start, end, err := reopen(w, n, cfg); start != 50 || end != 50 || err != nil {
		t.Errorf("the log is %d..%d, %v", start, end, err)
	}
	if got := segmentsOf(n, cfg); !slices.Equal(got, []string{"00000000000000000050"}) {
		t.Errorf("segments left: %v", got)
	}
}

// A snapshot with a failed write has a gap, and never gets its final name.
func TestSnapshotAfterFailedWrite(t *testing.T) {
	_, n, cfg := standalone(t)
	sw, err := snapshot.Create(n.FS(), cfg.LogDir(), SnapshotID{EndOffset: 7, Epoch: 1}, snapshot.Header{},
		snapshot.WriterOptions{Tag: "x", MaxBatchBytes: 100, Clock: func() int64 { return 1 }})
	if err != nil {
		t.Fatal(err)
	}
	n.Disk().SetFaults(sim.DiskFaults{WriteError: 1})
	if err := sw.Append(noOps(50)); err == nil {
		t.Error("no error of a failed write")
	}
	n.Disk().SetFaults(sim.DiskFaults{})
	if err := sw.Freeze(); err == nil {
		t.Error("frozen after a failed write")
	}
	if err := sw.Close(); err != nil {
		t.Error(err)
	}
	for _, name := range n.Disk().Files() {
		if strings.Contains(name, "00000000000000000007") {
			t.Errorf("%s was left", name)
		}
	}
}
