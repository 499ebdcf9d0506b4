package config

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// Trim is Java's String.trim: it removes spaces and ASCII control characters. Unlike
// strings.TrimSpace it keeps other Unicode spaces, which can tell two names or passwords apart.
func Trim(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) }

// Upper is Java's toUpperCase(Locale.ROOT), which can change the length: ß becomes SS.
func Upper(s string) string {
	if isASCII(s) {
		return strings.ToUpper(s)
	}
	return cases.Upper(language.Und).String(s)
}

// Lower is Java's toLowerCase(Locale.ROOT). Unlike strings.ToLower it keeps İ and I apart.
func Lower(s string) string {
	if isASCII(s) {
		return strings.ToLower(s)
	}
	return cases.Lower(language.Und).String(s)
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}

// comma separates the elements of a list, with the characters of Java's \s around it.
var comma = regexp.MustCompile(`[ \t\n\x0b\f\r]*,[ \t\n\x0b\f\r]*`)

// splitList splits the value of a list setting. Empty elements are kept.
func splitList(v string) []string {
	if v = Trim(v); v == "" {
		return nil
	}
	return comma.Split(v, -1)
}
