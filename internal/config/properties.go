package config

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magiconair/properties"
)

// Entry is one key of a properties file, with the line it starts on (from 1).
type Entry struct {
	Key, Value string
	File       string
	Line       int

	Err error // why the value could not be read
}

// Where says where the entry stands, for messages.
func (e Entry) Where() string {
	if e.Line == 0 {
		return e.File
	}
	return fmt.Sprintf("%s:%d", e.File, e.Line)
}

// Load is the configuration of a file's text and of entries that win over it. Errors: as New, and what cannot be read.
func Load(file string, text []byte, more ...Entry) (*Node, error) {
	text, err := DecodeText(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if at := bytes.IndexByte(text, 0); at >= 0 { // each of its lines would be a problem
		return nil, fmt.Errorf("%s is no text: byte %d is zero", file, at)
	}
	entries, problems := ParseProperties(file, text)
	return check(append(entries, more...), problems)
}

// ParseProperties reads a file as java.util.Properties does: ISO 8859-1 with \u escapes, '#' and '!' comments,
// '=', ':' or blanks between key and value, '\' at the end of a line continues it. Entries come in file order,
// duplicates included: the last one wins. Each problem names its line. For byte order marks and UTF-16 see DecodeText.
func ParseProperties(file string, data []byte) ([]Entry, []error) {
	return parseProperties(file, data, properties.ISO_8859_1)
}

func parseProperties(file string, data []byte, encoding properties.Encoding) ([]Entry, []error) {
	data, err := DecodeText(data)
	if err != nil {
		return nil, []error{&problem{at: Entry{File: file}, err: err}}
	}
	var entries []Entry
	var problems []error
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	for _, l := range logicalLines(data) {
		if rest, ok := withoutKey(l.text); ok { // which the loader refuses
			entries = append(entries, Entry{Value: rest, File: file, Line: l.number})
			continue
		}
		p, err := loader.LoadBytes([]byte(decodeLine(l.text, encoding) + "\n"))
		if err != nil {
			problems = append(problems, &problem{at: Entry{File: file, Line: l.number}, err: parseError(err)})
			continue
		}
		for _, k := range p.Keys() {
			v, _ := p.Get(k)
			if err := checkPatternEscapes(k, l.text); err != nil {
				problems = append(problems, &problem{at: Entry{File: file, Line: l.number}, err: err})
			}
			entries = append(entries, Entry{Key: k, Value: v, File: file, Line: l.number})
		}
	}
	return entries, problems
}

// surrogatePair matches the two escapes of a character above U+FFFF, or an escaped backslash.
var surrogatePair = regexp.MustCompile(`\\\\|\\u([dD][89abAB][[:xdigit:]]{2})\\u([dD][c-fC-F][[:xdigit:]]{2})`)

// decodeLine converts a line to UTF-8 and joins surrogate pairs, which the loader would turn into
// two replacement characters. Invalid UTF-8 is read as ISO 8859-1.
func decodeLine(line []byte, encoding properties.Encoding) string {
	text := string(line)
	if encoding != properties.UTF8 || !utf8.Valid(line) {
		runes := make([]rune, len(line))
		for i, b := range line {
			runes[i] = rune(b)
		}
		text = string(runes)
	}
	return surrogatePair.ReplaceAllStringFunc(text, func(match string) string {
		var high, low rune
		if _, err := fmt.Sscanf(match, `\u%4x\u%4x`, &high, &low); err != nil {
			return match
		}
		return string(utf16.DecodeRune(high, low))
	})
}

// withoutKey is the value of a line that begins with its separator: Java takes that for an empty key, as it does a last line that is
// nothing but a backslash.
func withoutKey(line []byte) (value string, ok bool) {
	line = bytes.TrimLeft(line, " \t\f")
	switch {
	case len(line) == 0:
		return "", true
	case line[0] != '=' && line[0] != ':':
		return "", false
	}
	return string(bytes.TrimLeft(line[1:], " \t\f")), true
}

// parseError says what the loader, which was given this line alone, found wrong with it.
func parseError(err error) error {
	text := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "properties: "), "Line 1: ")
	if text == "invalid unicode literal" {
		text = `\u is not followed by four hexadecimal digits; write a backslash as \\`
	}
	return errors.New(text)
}

type logicalLine struct {
	text   []byte
	number int
}

// logicalLines cuts data into lines, each joined with its continuations (the loader knows those of values only), so that each can be
// parsed and named by itself.
func logicalLines(data []byte) []logicalLine {
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	var out []logicalLine
	continued := false
	for i, line := range bytes.Split(data, []byte("\n")) {
		blank := bytes.TrimLeft(line, " \t\f")
		comment := len(blank) > 0 && (blank[0] == '#' || blank[0] == '!')
		if continued {
			last := &out[len(out)-1]
			last.text = append(last.text, blank...)
		} else if len(blank) == 0 || comment {
			continue
		} else {
			out = append(out, logicalLine{bytes.Clone(line), i + 1})
		}
		last := &out[len(out)-1]
		if continued = endsInBackslash(line); continued {
			last.text = last.text[:len(last.text)-1]
		} else if len(bytes.TrimLeft(last.text, " \t\f")) == 0 {
			out = out[:len(out)-1] // nothing but continuations
		}
	}
	return out
}

func endsInBackslash(line []byte) bool {
	n := len(line) - len(bytes.TrimRight(line, `\`))
	return n%2 == 1
}
