package raftlog

import (
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
)

// The log ends at offset 10 in epoch 1. If it lacks the snapshot's last epoch, it has diverged, however long it is.
func TestWhichSnapshotsReplaceTheLog(t *testing.T) {
	e := real.New(real.Options{})
	for id, wantEnd := range map[snapshot.ID]int64{
		{Epoch: 1, EndOffset: 8}: 10, {Epoch: 1, EndOffset: 10}: 10, {Epoch: 1, EndOffset: 11}: 11,
		{Epoch: 2, EndOffset: 8}: 8, {Epoch: 2, EndOffset: 10}: 10, {Epoch: 2, EndOffset: 11}: 11,
	} {
		dir := idleLog(t, e, 10)
		segments, err := OpenSegments(e, dir, SegmentOptions{SegmentBytes: 1 << 30, SegmentMs: 1 << 40})
		must(t, err)
		l, err := Load(e, dir, segments)
		must(t, err)
		l.AddSnapshot(id)
		_, _, err = l.TruncateToLatestSnapshot()
		must(t, err)
		if want := (OffsetAndEpoch{id.Epoch, wantEnd}); l.End() != want {
			t.Errorf("after snapshot %v, the log ends at %v, want %v", id, l.End(), want)
		}
		must(t, l.Close())
	}
}
