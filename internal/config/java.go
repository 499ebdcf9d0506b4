package config

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode"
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

// splitMap splits a setting of the form key:value,key:value. As in Java, commas at the end do not count.
func splitMap(v string) []string {
	items := splitList(v)
	for len(items) > 0 && items[len(items)-1] == "" {
		items = items[:len(items)-1]
	}
	return items
}

// parseInt is Long.parseLong for a width in bits. Java takes the decimal digits of any script.
func parseInt(s string, bits int) (int64, error) {
	return strconv.ParseInt(strings.Map(func(r rune) rune {
		for _, digits := range unicode.Nd.R16 {
			if low := rune(digits.Lo); r >= low && r <= rune(digits.Hi) {
				return '0' + (r-low)%10
			}
		}
		return r
	}, s), 10, bits)
}

var javaFloat = regexp.MustCompile(`^([+-]?(?:(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?|0[xX](?:[[:xdigit:]]+\.?[[:xdigit:]]*|\.[[:xdigit:]]+)[pP][+-]?\d+))[fFdD]?$|^([+-]?Infinity)$`)

// parseDouble is Double.parseDouble, except that it refuses NaN, which passes every range check.
func parseDouble(s string) (float64, bool) {
	m := javaFloat.FindStringSubmatch(s)
	if m == nil {
		return 0, false
	}
	f, _ := strconv.ParseFloat(m[1]+m[2], 64) // a number that is too large is infinite
	return f, true
}

// javaDouble is Double.toString.
func javaDouble(f float64) string {
	if math.IsInf(f, 0) {
		return strings.TrimPrefix(strconv.FormatFloat(f, 'f', -1, 64), "+") + "inity"
	}
	format := byte('E')
	if size := math.Abs(f); size == 0 || size >= 1e-3 && size < 1e7 {
		format = 'f'
	}
	digits, exponent, scientific := strings.Cut(strconv.FormatFloat(f, format, -1, 64), "E")
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	if n, _ := strconv.Atoi(exponent); scientific {
		return digits + "E" + strconv.Itoa(n)
	}
	return digits
}
