package fetcher

import (
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

// The simulator runs parallel jobs one after the other, so no seed can tell which partitions are applied side by side.
func TestTruncationsAtHolesRunSideBySide(t *testing.T) {
	for name, c := range map[string]struct {
		isAtHole bool
		code     int16
		want     bool
	}{
		"at a hole":     {true, 0, true},
		"at the end":    {false, 0, false},
		"with an error": {true, kerr.NotLeaderOrFollower.Code, false},
	} {
		p := fetched{
			state: &partitionState{position: replica.Position{IsAtHole: c.isAtHole}},
			data:  &protocol.FetchResponsePartitionData{ErrorCode: c.code},
		}
		if got := p.mayWaitForDisk(); got != c.want {
			t.Errorf("%s: applied side by side: %t", name, got)
		}
	}
}
