package replica

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestOnlyATruncationBelowTheHighWatermarkWaits(t *testing.T) {
	for name, truncate := range map[string]func(p *Partition, offset int64) error{
		"a diverging epoch":   func(p *Partition, offset int64) error { return p.TruncateDiverged(0, 0, offset) },
		"OFFSET_OUT_OF_RANGE": func(p *Partition, offset int64) error { return p.ResetOutOfRange(0, 0, offset) },
	} {
		t.Run(name, func(t *testing.T) {
			w, p := following(t)
			hasCopy := func() bool { return strings.Contains(strings.Join(w.node.Disk().Files(), " "), "truncated.") }
			must(t, p.AppendAsFollower(0, 0, answerOf(3, 0, leaderBatch(0, 0, 3))))
			must(t, p.AppendAsFollower(0, 3, answerOf(3, 0, leaderBatch(3, 0, 3))))
			must(t, truncate(p, 3))
			w.sim.RunFor(time.Second)
			if hasCopy() {
				t.Fatal("uncommitted records were set aside")
			}
			if err := truncate(p, 0); !errors.Is(err, ErrSettingAside) || p.Log().EndOffset() != 3 {
				t.Fatalf("got %v, and the log ends at %d", err, p.Log().EndOffset())
			}
			w.sim.RunFor(time.Second)
			must(t, truncate(p, 0))
			if !hasCopy() || p.Log().EndOffset() != 0 {
				t.Errorf("the log ends at %d, and the files are %v", p.Log().EndOffset(), w.node.Disk().Files())
			}
		})
	}
}
