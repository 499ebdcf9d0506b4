package search

import (
	"bytes"
	"encoding/hex"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"
)

var unescapeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Find returns where a text stands in a field, as it is or written with JSON's escapes. Many
// encoders escape all that is not ASCII. from is -1 if the field lacks the text.
func Find(field, text []byte) (from, to int) {
	from = bytes.Index(field, text)
	if from >= 0 || bytes.IndexByte(field, '\\') < 0 {
		return from, from + len(text)
	}
	buf := unescapeBuffers.Get().(*[]byte)
	defer unescapeBuffers.Put(buf)
	*buf = Unescape((*buf)[:0], field, func(rune) bool { return true })
	from = bytes.Index(*buf, text)
	if from < 0 {
		return -1, -1
	}
	return storedPosition(field, from), storedPosition(field, from+len(text))
}

// Unescape appends b to out, and replaces each JSON escape whose character is wanted.
func Unescape(out, b []byte, wanted func(rune) bool) []byte {
	for {
		at := bytes.IndexByte(b, '\\')
		if at < 0 {
			return append(out, b...)
		}
		r, size := escapeAt(b[at:])
		if size > 1 && wanted(r) {
			out = utf8.AppendRune(append(out, b[:at]...), r)
		} else {
			out = append(out, b[:at+size]...)
		}
		b = b[at+size:]
	}
}

// storedPosition maps a position in the unescaped field to one in the field.
func storedPosition(field []byte, unescaped int) (stored int) {
	for unescaped > 0 {
		r, size := escapeAt(field[stored:])
		stored += size
		unescaped -= utf8.RuneLen(r)
	}
	return stored
}

// escapeAt decodes the escape at the start of b. If there is none, it returns 0 and a size of 1.
func escapeAt(b []byte) (r rune, size int) {
	if len(b) < 2 || b[0] != '\\' {
		return 0, 1
	}
	if i := strings.IndexByte(`"\/bfnrt`, b[1]); i >= 0 {
		return rune("\"\\/\b\f\n\r\t"[i]), 2
	}
	first := codeUnit(b)
	switch {
	case first < 0:
		return 0, 1
	case !utf16.IsSurrogate(first):
		return first, unitSize
	}
	r = utf16.DecodeRune(first, codeUnit(b[unitSize:]))
	if r == utf8.RuneError {
		return 0, 1
	}
	return r, 2 * unitSize
}

const unitSize = len(`\u0000`)

// codeUnit decodes \uXXXX at the start of b, or returns -1.
func codeUnit(b []byte) rune {
	if len(b) < unitSize || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	var unit [2]byte
	if _, err := hex.Decode(unit[:], b[2:unitSize]); err != nil {
		return -1
	}
	return rune(unit[0])<<8 | rune(unit[1])
}
