package pages

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOutputBelongsToTheBlockAboveIt(t *testing.T) {
	page := strings.ReplaceAll("# Title\n'''sh\n# a comment\na\n'''\n\n'''text\nA\n'''\nThe log says:\n'''text\nlog\n'''\n"+
		"## Steps\n1. First\n\n   '''sh\n   b\n     c\n   '''\n", "'", "`")
	want := []Block{{"Title", 0, "# a comment\na\n", "A\n"}, {"Title", 1, "log\n", ""}, {"Steps", 0, "b\n  c\n", ""}}
	if diff := cmp.Diff(want, parse(page)); diff != "" {
		t.Error(diff)
	}
}

func TestASampleMatchesOnlyItsOutput(t *testing.T) {
	const sample Sample = "Leader  1 of 3 at 2027-01-05T18:03:32Z\n\n...\nid hoyIz-QEQr2BGhy5rrpapA.\n"
	for output, want := range map[string]bool{
		"Leader 2 of 3 at 2031-11-15T08:00:00.120Z\nid Zm9ybWF0LWZhY3RzLTAwMQ.":           true,
		"Leader 1 of 3 at 2027-01-05T18:03:32Z\nmore\nid hoyIz-QEQr2BGhy5rrpapA.\n":       true,
		"Leader 1 of 2 at 2027-01-05T18:03:32Z\nid hoyIz-QEQr2BGhy5rrpapA.\n":             false,
		"Leader 1 of 3 at 2027-01-05T18:03:32Z\nid hoyIz-QEQr2BGhy5rrpapA.\nA warning.\n": false,
		"Leader 1 of 3 at 2027-01-05T18:03:32Z\n":                                         false,
	} {
		if got := sample.Matches(output, `Leader \d`); got != want {
			t.Errorf("Matches(%q) = %v", output, got)
		}
	}
}
