package moment

import (
	"cmp"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

const day = 24 * time.Hour

var (
	longUnit = regexp.MustCompile(`^(\d{1,4})(y|mo|w|d)(.*)$`)
	// A month and a year have their longest lengths, so that --keep never keeps less than the calendar says.
	longUnits = map[string]time.Duration{"y": 366 * day, "mo": 31 * day, "w": 7 * day, "d": day}

	errDuration = errors.New("use a duration such as 30d, 15m or PT15M; the units are ms, s, m (minutes), h, d, w, mo and y")

	// unixMillis is a time since 2001. Seconds have 10 digits, microseconds 16, and a date such as 202701081255 has 8, 10, 12 or 14.
	unixMillis = regexp.MustCompile(`^[1-9]\d{12}$`)
)

// ParseDuration is time.ParseDuration with longer units in front, and without a sign. It also takes ISO 8601, as in PT15M.
func ParseDuration(text string) (total time.Duration, _ error) {
	text = strings.TrimSpace(text)
	if d, ok := duration.ParseISO(text); ok {
		return d, nil
	}
	for m := longUnit.FindStringSubmatch(text); m != nil; m = longUnit.FindStringSubmatch(text) {
		n, _ := strconv.Atoi(m[1]) // the pattern bounds it
		if time.Duration(n) > (math.MaxInt64-total)/longUnits[m[2]] {
			return 0, errDuration
		}
		total += time.Duration(n) * longUnits[m[2]]
		text = cmp.Or(m[3], "0")
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || total+d < 0 {
		return 0, errDuration
	}
	return total + d, nil
}

// ParseTime takes the common spellings of a date and a time with a zone. Without one, a time is ambiguous.
// A date alone is its start in UTC, and a number of 13 digits is Unix time in milliseconds.
func ParseTime(text string) (time.Time, bool) {
	text = strings.ToUpper(strings.TrimSpace(text))
	if unixMillis.MatchString(text) {
		ms, _ := strconv.ParseInt(text, 10, 64) // the pattern bounds it
		return time.UnixMilli(ms), true
	}
	if t, err := time.Parse(time.DateOnly, text); err == nil {
		return t, true
	}
	for _, clock := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04:05", "2006-01-02 15:04", "20060102T150405", "20060102T1504"} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", "UTC", "GMT", "-0700 MST"} {
			for _, layout := range []string{clock + zone, clock + " " + zone} {
				if t, err := time.Parse(layout, text); err == nil {
					return t, true
				}
			}
		}
	}
	return time.Time{}, false
}

// Parse takes what ParseTime does, and a duration before now, such as "15m" or "2d ago".
func Parse(text string, now time.Time) (time.Time, bool) {
	isAmbiguous := strings.TrimSpace(text) == "0" // now as a duration, but 1970 as a time
	if age, err := ParseDuration(strings.TrimSuffix(text, " ago")); err == nil && !isAmbiguous {
		return now.Add(-age), true
	}
	return ParseTime(text)
}
