package pages

import (
	"regexp"
	"slices"
	"strings"
)

// Sample is the output that a page shows. A line "..." stands for any number of lines.
type Sample string

// alwaysVarying matches what differs between any two runs: times, in words or in milliseconds, and Kafka's ids.
var alwaysVarying = []string{`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d([.,]\d+)?Z?`, `\b\d{13}\b`, `[\w-]{21}[AQgw]\b`}

// Matches reports whether output is the sample. It ignores empty lines, the width of spaces, and what
// alwaysVarying or one of the regular expressions in varying matches.
func (s Sample) Matches(output string, varying ...string) bool {
	masks := regexp.MustCompile(strings.Join(slices.Concat(alwaysVarying, varying), "|"))
	pattern := `\A`
	for line := range strings.Lines(constantPart(string(s), masks)) {
		if line == "...\n" {
			pattern += `(.*\n)*`
		} else {
			pattern += regexp.QuoteMeta(line)
		}
	}
	return regexp.MustCompile(pattern + `\z`).MatchString(constantPart(output, masks))
}

func constantPart(text string, masks *regexp.Regexp) string {
	var constant strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			constant.WriteString(masks.ReplaceAllLiteralString(strings.Join(words, " "), "*") + "\n")
		}
	}
	return constant.String()
}
