package monitor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
)

func TestSelectGroups(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixMilli() }
	groups := []group.Summary{
		{ID: "abandoned", Offsets: 50, LastCommitMs: ago(48 * time.Hour)},
		{ID: "crashed", Offsets: 50, LastCommitMs: ago(time.Hour)},
		{ID: "manual", Offsets: 50, LastCommitMs: ago(time.Second)},
		{ID: "payments", Offsets: 50, LastCommitMs: ago(72 * time.Hour), HasMembers: true},
	}
	for limit, want := range map[int]string{
		0: "[] 0", 49: "[] 2", 50: "[payments] 1", 100: "[payments manual] 0",
		199: "[payments manual crashed] 0", 200: "[payments manual crashed abandoned] 0",
	} {
		if got := fmt.Sprint(selectGroups(slices.Clone(groups), limit, now)); got != want {
			t.Errorf("with a limit of %d: got %s, want %s", limit, got, want)
		}
	}
}
