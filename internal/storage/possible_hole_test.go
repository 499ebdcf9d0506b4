package storage

import (
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

func expectHoles(t *testing.T, l *Log, note, mayLackBelow int64) {
	t.Helper()
	if got, _ := l.PossibleHole(); got != note || l.MayLackBelow() != mayLackBelow {
		t.Errorf("the note is at %d and the holes end at %d; want %d and %d", got, l.MayLackBelow(), note, mayLackBelow)
	}
}

func TestRecoveryNotesOnlyGapsAfterUnflushedSegments(t *testing.T) {
	for name, c := range map[string]struct {
		options            LogOptions
		note, mayLackBelow int64
	}{
		"nothing was flushed":            {LogOptions{}, 2, 9},
		"the first gap is durable":       {LogOptions{RecoveryPoint: 5}, 6, 9},
		"both gaps are durable":          {LogOptions{RecoveryPoint: 9}, checkpoint.NoHole, 0},
		"the first gap is deleted":       {LogOptions{StartOffset: 5}, 6, 9},
		"a part of the first is deleted": {LogOptions{StartOffset: 4}, 2, 9},
		"the shutdown was clean":         {LogOptions{Clean: true}, checkpoint.NoHole, 0},
	} {
		t.Run(name, func(t *testing.T) {
			_, load := logOfSegments(t, 0, 1, 5, 9, 10)
			expectHoles(t, load(c.options), c.note, c.mayLackBelow)
			l := load(LogOptions{Clean: true})
			expectHoles(t, l, c.note, c.mayLackBelow)
			if l.EndOffset() != 11 {
				t.Errorf("the log ends at %d", l.EndOffset())
			}
		})
	}
}

func TestSettledHolesAfterARestart(t *testing.T) {
	for name, c := range map[string]struct {
		change             func(*Log) error
		note, mayLackBelow int64
	}{
		"kept":                        {(*Log).KeepPossibleHole, checkpoint.NoHole, 9},
		"truncated":                   {(*Log).TruncateAtHole, checkpoint.NoHole, 0},
		"truncated above the first":   {func(l *Log) error { return l.TruncateTo(6) }, 2, 6},
		"restarted above all":         {func(l *Log) error { return l.TruncateFullyAndStartAt(20) }, checkpoint.NoHole, 0},
		"noted by an earlier release": {func(l *Log) error { return l.fsys.Remove(l.path(layout.PossibleHolesFile)) }, 2, 11},
		"with an unreadable span": {func(l *Log) error {
			return env.WriteFileAtomic(l.fsys, l.path(layout.PossibleHolesFile), []byte("0\n1\n9 2\n"), 0o644)
		}, 2, 11},
	} {
		t.Run(name, func(t *testing.T) {
			_, load := logOfSegments(t, 0, 1, 5, 9, 10)
			if err := c.change(load(LogOptions{})); err != nil {
				t.Fatal(err)
			}
			expectHoles(t, load(LogOptions{Clean: true}), c.note, c.mayLackBelow)
		})
	}
}
