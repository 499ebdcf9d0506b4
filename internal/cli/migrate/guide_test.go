package migrate

import (
	"strings"
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/pages"
)

func TestGuideOutputOfTheChecks(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.Topic("orders", 1), ottlatest.Setting("min.insync.replicas", "2"),
		ottlatest.Setting("num.network.threads", "8"))
	for _, page := range []string{"migrate-in-place.md", "go-back-to-kafka.md"} {
		block := pages.Read(t, "../../../docs/guide/"+page)[0]
		var flags []string
		if strings.Contains(block.Text, "--to-kafka") {
			flags = []string{"--to-kafka"}
		}
		if out := expect(t, c, "", "", 0, "Nothing blocks", flags...); !block.Output.Matches(out) {
			t.Errorf("%sprints:\n%s\nbut the page shows:\n%s", block.Text, out, block.Output)
		}
	}
}
