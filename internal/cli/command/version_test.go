package command

import (
	"strings"
	"testing"
)

func TestVersionNamesTheRelease(t *testing.T) {
	current := "v" + strings.TrimSpace(release)
	for module, want := range map[string]string{
		"":                                   current,
		"(devel)":                            current,
		"v1.2.3":                             "v1.2.3",
		"v1.2.3-rc.1+dirty":                  "v1.2.3-rc.1-dirty",
		"v0.0.0-20260102030405-0123456789ab": current + "-g0123456789ab",
		"v0.2.1-0.20260102030405-0123456789ab+dirty": current + "-g0123456789ab-dirty",
	} {
		if got := versionOf(module); got != want {
			t.Errorf("module version %q: got %s, want %s", module, got, want)
		}
	}
}
