package quorum

import (
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/raft/recovery"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// A stopped node does not store its high watermark, so the report must not state one.
func TestRecoveryReport(t *testing.T) {
	young := &recovery.Survivor{Dir: "young", EndOffset: 120, LastAppend: -1, Voters: voterset.New()}
	old := &recovery.Survivor{Dir: "old", EndOffset: 90, LastAppend: -1, Snapshot: snapshot.ID{EndOffset: 70}}
	var out strings.Builder
	if err := printSurvivors(&out, &recovery.Plan{Node: young, LogSource: young}, []*recovery.Survivor{young, old}); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"LastAppend LastSnapshot Directory", "120 - - young", "90 - 70 old", "Kept: all of this log."} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q:\n%s", want, &out)
		}
	}
}
