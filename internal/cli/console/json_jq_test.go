//go:build interop

package console

import (
	"os/exec"
	"strings"
	"testing"
)

func TestAnyRecordSurvivesJq(t *testing.T) {
	checkRoundTrip(t, func(lines string) string {
		jq := exec.Command("jq", "-c", ".")
		jq.Stdin = strings.NewReader(lines)
		out, err := jq.Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	})
}
