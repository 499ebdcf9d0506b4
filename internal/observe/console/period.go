package console

import (
	"regexp"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/moment"
)

// timeSpellings completes an error's "write".
const timeSpellings = "12:04, 2026-03-01 12:04:30, 2026-03-01T13:04+01:00 (in a URL, + is %2B), a duration ago such as 15m, " +
	"or Unix time with 10 or 13 digits"

// period is what a typed time stands for. "Up to 12:04" includes all of that minute.
type period struct{ firstMs, lastMs int64 }

var (
	unixSeconds = regexp.MustCompile(`^[1-9]\d{9}$`)
	// timeOfDay has the seconds and their fraction as its groups.
	timeOfDay = regexp.MustCompile(`^(?:\d{4}-?\d\d-?\d\d[Tt ])\d?\d:?\d\d(:?\d\d)?([.,]\d)?`)
	dateOnly  = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)
)

// parsePeriod takes each spelling that the tools take. Since the pages show UTC, it also takes a time without a zone, and one
// without a date as today's.
func parsePeriod(text string, now time.Time) (period, bool) {
	if unixSeconds.MatchString(text) {
		seconds, _ := strconv.ParseInt(text, 10, 64) // the pattern bounds it
		return periodAt(time.Unix(seconds, 0), time.Second), true
	}
	today := now.UTC().Format(time.DateOnly) + " "
	for _, full := range []string{text, text + "Z", today + text, today + text + "Z"} {
		if at, ok := moment.Parse(full, now); ok {
			return periodAt(at, precisionOf(full)), true
		}
	}
	return period{}, false
}

func periodAt(first time.Time, length time.Duration) period {
	ms := first.UnixMilli()
	return period{ms, ms + length.Milliseconds() - 1}
}

// precisionOf returns the smallest unit of a valid time.
func precisionOf(text string) time.Duration {
	switch parts := timeOfDay.FindStringSubmatch(text); {
	case dateOnly.MatchString(text):
		return 24 * time.Hour
	case parts == nil, parts[2] != "":
		return time.Millisecond
	case parts[1] != "":
		return time.Second
	}
	return time.Minute
}
