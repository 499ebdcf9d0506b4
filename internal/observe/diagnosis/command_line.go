package diagnosis

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w./:,=@+-]+$`)

// CommandLine returns an ottla command with each argument quoted for a shell.
func CommandLine(args ...string) string {
	words := []string{"ottla"}
	for _, word := range args {
		if !plainWord.MatchString(word) {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}
