package serve

import (
	"testing"

	"github.com/ottla-io/ottla/internal/config"
)

func TestWrittenPropertiesReadBack(t *testing.T) {
	for _, value := range []string{"", " padded ", `C:\new\`, "two\nlines\r", "pässwörd €", "clef 𝄞", "${file:/a:b}", "#=:!"} {
		text := formatProperties([]config.Entry{{Key: "a b=c", Value: "overridden"}, {Key: "a b=c", Value: value}})
		entries, problems := config.ParseProperties("", text)
		if len(problems) > 0 || len(entries) != 1 || entries[0].Key != "a b=c" || entries[0].Value != value {
			t.Errorf("%q, written as %s: got %+v, %v", value, text, entries, problems)
		}
	}
}
