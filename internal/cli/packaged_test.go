package cli

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPackagesLinkEveryScript(t *testing.T) {
	text, err := os.ReadFile("../../packaging/scripts.txt")
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, c := range commands {
		if c.script != "" {
			want = append(want, c.script+".sh")
		}
	}
	slices.Sort(want)
	if diff := cmp.Diff(want, strings.Fields(string(text))); diff != "" {
		t.Errorf("packaging/scripts.txt (-want +got):\n%s", diff)
	}
}
