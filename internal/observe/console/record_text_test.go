package console

import (
	"strings"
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

func TestJSONKeepsItsTextInColours(t *testing.T) {
	text := `{"a\":":["x:1",-1.5e+3,true,null,"\\"],"":{}}`
	c := newContent(search.Excerpt{Bytes: []byte(text), Size: len(text)}, viewAuto, "")
	var whole, classes string
	for _, token := range c.Tokens() {
		whole += token.Text
		if token.Class != "" {
			classes += token.Class + "=" + token.Text + " "
		}
	}
	if want := `name="a\":" string="x:1" number=-1.5e+3 literal=true literal=null string="\\" name="" `; whole != c.Text || classes != want {
		t.Errorf("the tokens are %s, of %s", classes, whole)
	}
	for size, want := range map[int]int{maxColouredBytes: 3, maxColouredBytes + 1: 1} {
		if got := len((content{View: viewJSON, Text: strings.Repeat("1", size)}).Tokens()); got != want {
			t.Errorf("%d bytes have %d tokens", size, got)
		}
	}
}
