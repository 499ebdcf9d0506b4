package eventlog

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/image"
)

func TestOneLineCoversAllPartitions(t *testing.T) {
	var s Summary
	for i, leader := range []int32{1, 3, 1, 2, -1} {
		c := image.LocalPartition{Topic: &image.Topic{Name: "t"}, ID: int32(i), Partition: &image.Partition{Leader: leader}}
		s.AddApplied(1, c, image.Empty, image.Empty)
	}
	var out strings.Builder
	s.Log(slog.New(slog.NewTextHandler(&out, nil)))
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	for i, want := range []string{`"Became leader" count=2`, `"Became follower" count=2`, `waiting for a leader" count=1`} {
		if len(lines) != 3 || !strings.Contains(lines[i], want) {
			t.Errorf("line %d of %q lacks %s", i, lines, want)
		}
	}
}
