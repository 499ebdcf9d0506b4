package config

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf16"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// DecodeText drops a byte order mark, and converts the UTF-16 that such a mark announces to UTF-8. It refuses a
// result whose first character has a zero byte, because that is a wide encoding which it has not converted.
func DecodeText(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if bytes.Contains(text[:min(len(text), 2)], []byte{0}) {
		return nil, errors.New("the file is in UTF-32, or in UTF-16 without a byte order mark; save it as UTF-8")
	}
	return text, err
}

// EscapeProperty escapes a value as java.util.Properties stores it.
func EscapeProperty(value string) string {
	var b strings.Builder
	for i, unit := range utf16.Encode([]rune(value)) {
		switch at := strings.IndexRune("\t\n\r\f", rune(unit)); {
		case at >= 0:
			b.WriteString(`\` + "tnrf"[at:at+1])
		case unit == ' ' && i == 0, strings.ContainsRune(`\=:#!`, rune(unit)):
			b.WriteString(`\` + string(rune(unit)))
		case unit < ' ' || unit > '~':
			fmt.Fprintf(&b, `\u%04X`, unit)
		default:
			b.WriteRune(rune(unit))
		}
	}
	return b.String()
}

// EscapeKey is EscapeProperty for a key, which any blank would end.
func EscapeKey(key string) string {
	words := strings.Split(key, " ")
	for i, word := range words {
		words[i] = EscapeProperty(word)
	}
	return strings.Join(words, `\ `)
}
