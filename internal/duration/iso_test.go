package duration

import (
	"testing"
	"time"
)

func TestParseISO(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"PT0S": 0, "pt15m": 15 * time.Minute, "P2DT3H": 51 * time.Hour, "PT1,5S": 1500 * time.Millisecond, "P99999999999999999999D": 1 << 62,
		"": -1, "P": -1, "P1DT": -1, "-PT1S": -1, "P1M": -1, "PT1S1M": -1, "15m": -1,
	} {
		if got, ok := ParseISO(text); ok != (want >= 0) || (ok && got != want) {
			t.Errorf("%q is %v, %t; want %v", text, got, ok, want)
		}
	}
}
