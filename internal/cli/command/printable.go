package command

import (
	"strings"
	"unicode"
)

// Printable keeps a cluster's text from controlling the terminal.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}
