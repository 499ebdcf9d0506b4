// Package logattr formats the values of log attributes, so that an event which touches thousands of
// partitions still fits on one line.
//
// Called by any package that logs. Never writes a log line itself.
package logattr

import (
	"fmt"
	"log/slog"
	"strings"
)

// MaxItems is the number of items that List names.
const MaxItems = 10

// List returns a value that prints as [a,b,c], and as [a,b,c,+990] if there are more than MaxItems.
func List[T any](items []T) slog.Value {
	var b strings.Builder
	b.WriteByte('[')
	for i, item := range items[:min(len(items), MaxItems)] {
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprint(&b, item)
	}
	if len(items) > MaxItems {
		fmt.Fprintf(&b, ",+%d", len(items)-MaxItems)
	}
	b.WriteByte(']')
	return slog.StringValue(b.String())
}
