package principal

import (
	"regexp"
	"strconv"
	"strings"
)

// substitution is Java's String.replaceAll with a fixed pattern and replacement.
type substitution struct {
	pattern  *regexp.Regexp
	template string // in the syntax of Regexp.Expand
}

// javaReference matches what is special in a Java replacement: an escape or a group reference.
var javaReference = regexp.MustCompile(`\\.|\$\d+|\$\{\w+\}|\$`)

func newSubstitution(pattern, replacement string) (substitution, error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return substitution{}, err
	}
	return substitution{re, javaReference.ReplaceAllStringFunc(replacement, func(ref string) string {
		switch {
		case ref[0] == '\\':
			return strings.ReplaceAll(ref[1:], "$", "$$")
		case strings.HasPrefix(ref, "${"):
			return ref
		}
		for end := len(ref); end > 1; end-- { // the longest run of digits that names a group
			if n, err := strconv.Atoi(ref[1:end]); err == nil && n <= re.NumSubexp() {
				return "${" + strconv.Itoa(n) + "}" + ref[end:]
			}
		}
		return "$" + ref
	})}, nil
}

// apply replaces the first limit matches, or all if limit is negative.
func (s substitution) apply(text string, limit int) string {
	var out []byte
	end := 0
	for _, m := range s.pattern.FindAllStringSubmatchIndex(text, limit) {
		out = s.pattern.ExpandString(append(out, text[end:m[0]]...), s.template, text, m)
		end = m[1]
	}
	if limit < 0 && end == len(text) && end > 0 {
		// Unlike Go, Java also replaces an empty match directly after the last one.
		if atEnd, err := regexp.Compile(`^x(?:` + s.pattern.String() + `)`); err == nil {
			if m := atEnd.FindStringSubmatchIndex("x"); m != nil {
				m[0] = m[1]
				out = s.pattern.ExpandString(out, s.template, "x", m)
			}
		}
	}
	return string(out) + text[end:]
}

func compileWhole(pattern string) (*regexp.Regexp, error) {
	return regexp.Compile(`^(?:` + pattern + `)$`)
}

func changeCase(name, flag string) string {
	switch flag {
	case "L":
		return strings.ToLower(name)
	case "U":
		return strings.ToUpper(name)
	}
	return name
}
