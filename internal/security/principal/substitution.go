package principal

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// substitution is Java's Matcher.replaceAll or replaceFirst with a fixed pattern and replacement.
type substitution struct {
	*pattern
	template string // in the syntax of Regexp.Expand
	// invalid says why Java throws for the replacement. As in Kafka, that fails only the logins
	// that the rule matches.
	invalid error
}

// javaReference matches what is special in a Java replacement: an escape or a group reference.
var javaReference = regexp.MustCompile(`(?s)\\.?|\$\d+|\$\{\w+\}|\$`)

func newSubstitution(p *pattern, replacement string) (s substitution, err error) {
	s.pattern = p
	s.template = javaReference.ReplaceAllStringFunc(replacement, func(ref string) string {
		if ref[0] == '\\' && len(ref) > 1 {
			return strings.ReplaceAll(ref[1:], "$", "$$")
		}
		group, rest := p.group(ref)
		if group < 0 {
			s.invalid = fmt.Errorf("%s in the replacement names no group", ref)
		} else if slices.Contains(p.erratic, group) {
			err = fmt.Errorf("%s names a group inside a repeated group, which Ottla cannot match as Java does", ref)
		}
		return "${" + strconv.Itoa(group) + "}" + rest
	})
	return s, err
}

// group resolves ${name}, or the longest run of digits after $ that names a group; -1 if none does.
func (p *pattern) group(ref string) (group int, rest string) {
	if name, ok := strings.CutPrefix(ref, "${"); ok {
		return cmp.Or(p.names[strings.TrimSuffix(name, "}")], -1), ""
	}
	for end := len(ref); end > 1; end-- {
		if n, err := strconv.Atoi(ref[1:end]); err == nil && n <= p.whole.NumSubexp() {
			return n, ref[end:]
		}
	}
	return -1, ""
}

// apply replaces the first match, or all. Unlike Go, Java finds an empty match right after another.
func (s substitution) apply(text string, all bool) (string, error) {
	var out []byte
	copied := 0
	for re, from := s.fromStart, 0; from <= len(text); re = s.fromMiddle {
		m := re.FindStringSubmatchIndex(text[from:])
		if m == nil {
			break
		}
		if s.invalid != nil {
			return "", s.invalid
		}
		out = re.ExpandString(append(out, text[copied:from+m[0]]...), s.template, text[from:], m)
		if copied, from = from+m[1], from+m[1]; !all {
			break
		}
		if m[0] == m[1] {
			_, size := utf8.DecodeRuneInString(text[from:])
			if size == utf8.UTFMax {
				return "", errors.New("an empty match would make Java split a character in two")
			}
			from += max(size, 1)
		}
	}
	return string(out) + text[copied:], s.check(text)
}

// changeCase is Java's toLowerCase or toUpperCase. Go's own would turn İ into i, and keep ß.
func changeCase(name, flag string) (string, error) {
	switch flag {
	case "L":
		return toLower(name)
	case "U":
		return cases.Upper(language.Und).String(name), nil
	}
	return name, nil
}

// toLower refuses a Σ unless it is plain whether it ends a word: Java has its own rules for that.
func toLower(name string) (string, error) {
	runes := []rune(" " + name + " ")
	cased := func(r rune) bool { return unicode.IsUpper(r) || unicode.IsLower(r) }
	for i, r := range runes {
		switch {
		case r != 'Σ':
		case cased(runes[i+1]) || runes[i-1] == ' ':
			runes[i] = 'σ'
		case cased(runes[i-1]) && (runes[i+1] == ' ' || runes[i+1] == ','):
			runes[i] = 'ς'
		default:
			return "", errors.New("Ottla cannot tell which lower case Java gives its Σ")
		}
	}
	return cases.Lower(language.Und).String(string(runes[1 : len(runes)-1])), nil
}
