package search

import (
	"testing"

	"github.com/ottla-io/ottla/internal/record"
)

func TestFindReadsJSONEscapes(t *testing.T) {
	for _, c := range []struct{ field, text, found string }{
		{`{"a":"\u00e9","name":"M\u00fcller"}`, "Müller", `M\u00fcller`},
		{`"M\u00FCller"`, "Müller", `M\u00FCller`},
		{`"M\u00fcller"`, `\u00fc`, `\u00fc`},
		{`"é \ud83d\ude00!"`, "😀!", `\ud83d\ude00!`},
		{`"http:\/\/a\u0026b \"c\""`, `//a&b "c"`, `\/\/a\u0026b \"c\"`},
		{`"M\\u00fcller"`, "Müller", ""},
		{`\ud83d \u00f \u00e9\`, "é", `\u00e9`},
		{`\ud83d`, "\ufffd", ""},
	} {
		found := ""
		if from, to := Find([]byte(c.field), []byte(c.text)); from >= 0 {
			found = c.field[from:to]
		}
		if found != c.found {
			t.Errorf("%s in %s: found %q, want %q", c.text, c.field, found, c.found)
		}
		for _, r := range []record.Record{{Key: []byte(c.field)}, {Value: []byte(c.field)}, {Headers: []record.Header{{Value: []byte(c.field)}}}} {
			if new(Hit).match(&r, []byte(c.text)) != (c.found != "") {
				t.Errorf("%s in the record %+v: want %q", c.text, r, c.found)
			}
		}
	}
}
