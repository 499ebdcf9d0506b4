package backup

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/backup/archive"
)

// warningsOf logs a checkpoint for each character: x lacks a topic or the groups, and . is complete.
// The result has a W for each checkpoint that got a warning.
func warningsOf(checkpoints string, lacksGroups bool) (warnings string) {
	var log strings.Builder
	w := &writer{logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})), last: new(archive.Checkpoint)}
	var previous *archive.Topic
	for _, state := range checkpoints {
		t := &topic{Topic: new(archive.Topic), name: "t", previous: previous}
		r := &round{writer: w, checkpoint: new(archive.Checkpoint), topics: []*topic{t}}
		if state == 'x' && lacksGroups {
			r.checkpoint.Stale = map[archive.Section]string{archive.Groups: "the coordinator has moved"}
		} else if state == 'x' {
			t.Lacks = "the leader has moved"
			t.err = errors.New(t.Lacks)
		}
		log.Reset()
		r.logChanges(w.last)
		if log.Len() > 0 {
			warnings += "W"
		} else {
			warnings += "."
		}
		w.last = r.checkpoint
		w.status.Checkpoints++
		previous = t.Topic
	}
	return warnings
}

func TestOneIncompleteCheckpointGetsNoWarning(t *testing.T) {
	for checkpoints, want := range map[string]string{".x.x.": ".....", ".xxxx": "..W..", ".xx.xx": "..W..W", "xxx.": "W..."} {
		for _, lacksGroups := range []bool{false, true} {
			if got := warningsOf(checkpoints, lacksGroups); got != want {
				t.Errorf("checkpoints %s with lacksGroups=%t give the warnings %s, want %s", checkpoints, lacksGroups, got, want)
			}
		}
	}
}
