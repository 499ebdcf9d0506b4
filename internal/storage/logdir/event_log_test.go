package logdir

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/storage"
)

// A burst of deletions gets a few lines of its own and one summary for each reason. No partition
// is left out of the count.
func TestEventLogSummarizesBursts(t *testing.T) {
	var out strings.Builder
	events := eventLog{env: real.New(real.Options{Logger: slog.New(slog.NewTextHandler(&out, nil))})}
	for i := range int32(1000) {
		events.log(logDeleted, storage.TopicPartition{Topic: "t", Partition: i}, "deleted")
	}
	events.removal(storage.Removal{
		TopicPartition: storage.TopicPartition{Topic: "u"}, Kind: storage.Truncation, From: 3, To: 5, Reason: "diverged",
	})
	events.flush()
	events.flush()
	events.flushTruncations()
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != linesPerWindow+2 {
		t.Fatalf("%d lines:\n%s", len(lines), &out)
	}
	for i, want := range map[int]string{
		0:                  `msg="Deleted log" partition=t-0 reason=deleted`,
		linesPerWindow:     `msg="Deleted log" count=995 partitions=[t-5,t-6,`,
		linesPerWindow + 1: `msg="Truncated log" count=1 partitions=[u-0] reason=diverged`,
	} {
		if !strings.Contains(lines[i], want) {
			t.Errorf("line %d is %s, want %s", i, lines[i], want)
		}
	}
}

// A fetch round logs its truncations without splitting the summary of a retention pass.
func TestEventLogFlushesTruncationsAlone(t *testing.T) {
	var out strings.Builder
	events := eventLog{env: real.New(real.Options{Logger: slog.New(slog.NewTextHandler(&out, nil))})}
	for i := range int32(linesPerWindow + 2) {
		events.log(segmentsDeleted, storage.TopicPartition{Topic: "t", Partition: i}, "old")
	}
	events.log(truncated, storage.TopicPartition{Topic: "u"}, "diverged")
	out.Reset()
	events.flushTruncations()
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"Truncated log" count=1`) {
		t.Errorf("flushTruncations logged %q", got)
	}
	out.Reset()
	events.flush()
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"Deleted log segments" count=2`) {
		t.Errorf("flush logged %q", got)
	}
}
