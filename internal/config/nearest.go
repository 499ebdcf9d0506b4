package config

import (
	"cmp"
	"fmt"
	"strings"
)

// Nearest is the setting of a node that was probably meant by an unknown key: the one from which it is at most two letters away.
// It is empty if there is none.
func Nearest(key string) string {
	found, best := "", 3
	for _, d := range Defs(ScopeNode) {
		if n := distance(key, d.Name, best); n < best {
			found, best = d.Name, n
		}
	}
	return found
}

// UnknownSetting says that a key is neither Kafka's nor Ottla's, and which one is like it.
func UnknownSetting(key string) string {
	owner, meant := "Kafka 4.4", Nearest(key)
	if strings.HasPrefix(cmp.Or(meant, key), "ottla.") {
		owner = "Ottla"
	}
	if meant != "" {
		return fmt.Sprintf("%s knows no setting %q; is it %s?", owner, key, meant)
	}
	return fmt.Sprintf("%s knows no setting %q", owner, key)
}

// IsMisspelledOwn reports whether a key is unknown, and looks like one of Ottla's own.
func IsMisspelledOwn(key string) bool {
	return !known(key) && strings.HasPrefix(cmp.Or(Nearest(key), key), "ottla.")
}

// distance is the number of letters to insert, remove or replace to make b of a, or limit if it is at least that.
func distance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	row := make([]int, len(b)+1) // from the letters of a so far to each beginning of b
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, row[j]+1, row[j+1]+1)
		}
	}
	return min(row[len(b)], limit)
}
