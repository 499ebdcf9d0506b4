package applications

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestExportedOffsetsAreRestored(t *testing.T) {
	s := newShell(t)
	s.run("console-producer --topic t", "a\nb\nc\n", "")
	admin, file := kadm.NewClient(newClient(t, s.cluster)), filepath.Join(t.TempDir(), "offsets.csv")
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, 2, -1)
	const reset = "consumer-groups --reset-offsets --all-groups "
	groups := []string{"shop", "shop,v2", "x,t,0,0\nshop,t,0,0\ny"}
	for i, added := range groups {
		must(t, admin.CommitAllOffsets(within(t), added, offsets))
		must(t, os.WriteFile(file, []byte(s.run(reset+"--all-topics --to-current --dry-run --export", "", "")), 0o600))
		s.run(reset+"--all-topics --to-latest --execute", "", "")
		s.run(reset+"--execute --from-file "+file, "", "")
		for _, group := range groups[:i+1] {
			restored, err := admin.FetchOffsets(within(t), group)
			if at := restored["t"][0].At; err != nil || at != 2 {
				t.Errorf("of %d groups, %q is at offset %d: %v", i+1, group, at, err)
			}
		}
	}
}
