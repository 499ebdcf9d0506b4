package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ottla-io/ottla/internal/observe/search"
)

const (
	maxColouredBytes = 128 << 10
	maxHexBytes      = 64 << 10
	maxIndentBytes   = 2 << 20 // of white space
)

// view is how a record's bytes are shown.
type view string

const (
	viewAuto view = ""
	viewJSON view = "json"
	viewText view = "text"
	viewHex  view = "hex"
)

// line is a key or a value in a list.
type line struct {
	Text                 string
	Size                 int
	Null                 bool
	Before, Match, After string `json:"-"` // the parts of Text
}

func newLine(e search.Excerpt, searched string) line {
	l := line{Size: e.Size, Null: e.Null}
	show := visible
	from, to := search.Find(e.Bytes, []byte(searched))
	if from < 0 {
		from = len(e.Bytes)
		to = from
	} else if string(e.Bytes[from:to]) != searched {
		show = func(b []byte) string { return visible(readableJSON(b)) }
	}
	l.Before = show(e.Bytes[:from])
	l.Match = show(e.Bytes[from:to])
	l.After = show(e.Bytes[to:])
	if e.From > 0 {
		l.Before = "…" + l.Before
	}
	if e.From+len(e.Bytes) < e.Size {
		l.After += "…"
	}
	l.Text = l.Before + l.Match + l.After
	return l
}

// content is a key or a value on a record's page. Text stands for the first Shown of Size bytes.
type content struct {
	Text        string
	View        view
	Shown, Size int64
	Null        bool
	Download    string `json:",omitempty"`
}

// token is a run of a content's text. Class is empty for punctuation and white space.
type token struct{ Class, Text string }

// jsonToken matches a string, a number or a literal. Its groups are the string, the colon that makes it a name, and the number.
var jsonToken = regexp.MustCompile(`("(?:[^"\\]|\\.)*")(:?)|(-?\d[\d.eE+-]*)|true|false|null`)

// Tokens splits JSON for its colours. Any other text is one token, and so is JSON that would make a browser slow.
func (c content) Tokens() (all []token) {
	if c.View != viewJSON || len(c.Text) > maxColouredBytes {
		return []token{{Text: c.Text}}
	}
	done := 0
	for _, at := range jsonToken.FindAllStringSubmatchIndex(c.Text, -1) {
		class, end := "literal", at[1]
		matched := func(group int) bool { return at[2*group+1] > at[2*group] }
		switch {
		case matched(2):
			class = "name"
			end = at[3]
		case matched(1):
			class = "string"
		case matched(3):
			class = "number"
		}
		all = append(all, token{Text: c.Text[done:at[0]]}, token{class, c.Text[at[0]:end]})
		done = end
	}
	return append(all, token{Text: c.Text[done:]})
}

func newContent(e search.Excerpt, chosen view, url string) content {
	if e.Null {
		return content{Null: true}
	}
	c := content{View: viewText, Shown: int64(len(e.Bytes)), Size: int64(e.Size), Download: url}
	isBinary := !utf8.Valid(e.Bytes) || bytes.ContainsFunc(e.Bytes, isControl)
	if chosen == viewHex || chosen == viewAuto && isBinary {
		c.View = viewHex
		c.Shown = min(c.Shown, maxHexBytes)
		c.Text = hex.Dump(e.Bytes[:c.Shown])
		return c
	}
	text := e.Bytes
	if chosen != viewText && c.Shown == c.Size && indentBytes(text) <= maxIndentBytes {
		var indented bytes.Buffer
		if err := json.Indent(&indented, text, "", "  "); err == nil { // it changes only white space
			c.View = viewJSON
			text = readableJSON(indented.Bytes())
		}
	}
	c.Text = visible(text)
	return c
}

// readableJSON replaces the escapes that JSON does not need and that stand for a visible character.
func readableJSON(text []byte) []byte {
	return search.Unescape(nil, text, func(r rune) bool { return unicode.IsPrint(r) && r != '"' && r != '\\' })
}

// indentBytes bounds the line breaks and indentation of JSON, which grow with the square of its depth.
func indentBytes(text []byte) (total int64) {
	depth, inString := int64(0), false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			depth++
			total += 4 * depth // with the line that closes it
		case c == '}' || c == ']':
			depth = max(depth-1, 0)
		case c == ',':
			total += 1 + 2*depth
		}
	}
	return total
}

func isControl(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r' }

// visible spells out invalid UTF-8, control characters, and those that reorder text.
func visible(b []byte) string {
	var out strings.Builder
	for len(b) > 0 {
		r, n := utf8.DecodeRune(b)
		switch {
		case n == 1 && (r == utf8.RuneError || isControl(r)):
			fmt.Fprintf(&out, `\x%02x`, b[0])
		case n > 1 && (isControl(r) || unicode.Is(unicode.Bidi_Control, r)):
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			out.Write(b[:n])
		}
		b = b[n:]
	}
	return out.String()
}
