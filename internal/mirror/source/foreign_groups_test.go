package source

import (
	"regexp"
	"strings"
	"testing"
)

func TestNamesInAPattern(t *testing.T) {
	for pattern, want := range map[string]string{
		"": "", ".*": "", "billing": "billing", "app1|app2|apple": "app1 app2 apple", `a.b|c\.d|e.*`: "a.b c.d", `\$Default`: "$Default",
		"shop-(eu|us)": "shop-eu shop-us", "a|ab": "a ab", "[^a]": "", `\w\w\w`: "",
	} {
		if got := strings.Join(namesIn(regexp.MustCompile("^(?s:"+pattern+")$")), " "); got != want {
			t.Errorf("%q names %q, want %q", pattern, got, want)
		}
	}
}
