package console

import (
	"testing"

	"github.com/ottla-io/ottla/internal/observe/search"
)

func TestEscapedJSONIsReadable(t *testing.T) {
	const stored = `"M\u00fcller \u0022 \\u00fc \u202e \n"`
	const readable = `"Müller \u0022 \\u00fc \u202e \n"`
	e := search.Excerpt{Bytes: []byte(stored), Size: len(stored)}
	if got := newContent(e, viewAuto, "").Text; got != readable {
		t.Errorf("the page shows %s", got)
	}
	if got := newContent(e, viewText, "").Text; got != stored {
		t.Errorf("the text view shows %s", got)
	}
	if l := newLine(e, "Müller"); l.Match != "Müller" || l.Text != readable {
		t.Errorf("the list shows %+v", l)
	}
	if l := newLine(e, `\u00fcl`); l.Text != stored {
		t.Errorf("a search for the escape shows %+v", l)
	}
}
