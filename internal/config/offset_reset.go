package config

import (
	"strings"

	"github.com/ottla-io/ottla/internal/duration"
)

// checkOffsetReset returns what is wrong with a value of share.auto.offset.reset, or nothing.
func checkOffsetReset(value string) string {
	age, byDuration := strings.CutPrefix(value, "by_duration:")
	if _, ok := duration.ParseISO(age); (ok && byDuration) || value == "earliest" || value == "latest" {
		return ""
	}
	return "use earliest, latest, or by_duration: with an ISO 8601 duration such as PT1H"
}
