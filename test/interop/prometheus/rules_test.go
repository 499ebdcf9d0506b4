//go:build interop

package prometheus

import (
	"os/exec"
	"testing"
)

func TestAlertsFireForEventsBeforeTheFirstScrape(t *testing.T) {
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", "testdata/alerts_test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
