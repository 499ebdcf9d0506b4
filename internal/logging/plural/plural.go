// Package plural words a number of things for a message.
//
// Called by the tools and by the packages that write their findings. Never handles irregular nouns.
package plural

import (
	"fmt"
	"strconv"
	"strings"
)

// Count returns "1 topic" or "2 topics" for the noun "topic".
func Count[N int | int16 | int32 | int64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.FormatInt(int64(n), 10) + " " + noun
}

// List joins the first few names, and counts the others, as in "a, b and 3 more".
func List(names []string, shown int) string {
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// Bytes returns "999 B", "1.0 kB" or "2.5 GB".
func Bytes(n int64) string {
	value, unit := float64(n), 0
	units := []string{"B", "kB", "MB", "GB", "TB", "PB", "EB"}
	for ; value >= 999.95; unit++ {
		value /= 1000
	}
	return strconv.FormatFloat(value, 'f', min(unit, 1), 64) + " " + units[unit]
}
