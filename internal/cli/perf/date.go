package perf

import (
	"regexp"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// dateLayouts maps the common fields of Java's SimpleDateFormat to Go's layouts.
var dateLayouts = map[string]string{
	"yyyy": "2006", "yy": "06", "MMMM": "January", "MMM": "Jan", "MM": "01", "M": "1", "dd": "02", "d": "2", "EEE": "Mon",
	"HH": "15", "hh": "03", "h": "3", "mm": "04", "ss": "05", "SSS": ".000", "a": "PM", "z": "MST", "Z": "-0700", "XXX": "Z07:00",
}

var dateField = regexp.MustCompile(`'[^']*'|y+|M+|d+|E+|H+|h+|m+|s+|S+|X+|[a-zA-Z]`)

// dateFormat returns the formatter for --date-format.
func dateFormat(pattern string) (func(time.Time) string, error) {
	for _, field := range dateField.FindAllString(pattern, -1) {
		if field[0] != '\'' && dateLayouts[field] == "" {
			return nil, command.Usagef("--date-format: the field %s is not supported", field)
		}
	}
	return func(t time.Time) string {
		return dateField.ReplaceAllStringFunc(pattern, func(field string) string {
			if layout, ok := dateLayouts[field]; ok {
				return strings.TrimPrefix(t.Format(layout), ".")
			}
			return strings.Trim(field, "'")
		})
	}, nil
}
