package requests

import (
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/pages"
)

// The node has the feature levels of Kafka 3.9, as after a migration.
func TestGuideOutputOfAFeatureUpgrade(t *testing.T) {
	onlyOurs(t)
	c := servertest.New(t)
	c.FormatWith("--release-version", "3.9")
	n := run(t, c)
	for _, block := range pages.Read(t, "../../docs/guide/finish-a-migration.md")[:2] {
		args := append(strings.Fields(block.Text)[1:], "--bootstrap-server", n.Bootstrap)
		out, err := servertest.Ottla(t, args...)
		if err != nil || !block.Output.Matches(out) {
			t.Errorf("%sends with %v, and prints:\n%s\nbut the page shows:\n%s", block.Text, err, out, block.Output)
		}
		n.becomes(ofBroker, "", "min.insync.replicas", "2/3")
	}
}
