package replica

import (
	"testing"
	"time"
)

// Two full pushes are in flight, and each report releases the next. The gaps between the reports repeat.
func TestOnlyASteadyIdleTimeCountsAsALongerRoute(t *testing.T) {
	const known = 2 * time.Millisecond
	for name, c := range map[string]struct {
		gapsMs []time.Duration
		want   time.Duration
	}{
		"a longer route":                {[]time.Duration{80, 5}, 75 * time.Millisecond},
		"a slow link":                   {[]time.Duration{100, 100}, known},
		"a slow link with jitter":       {[]time.Duration{80, 120}, known},
		"a slow link that retransmits":  {[]time.Duration{100, 100, 100, 199, 1}, known},
		"a disk that stalls at times":   {[]time.Duration{20, 20, 20, 20, 20, 20, 100, 1}, known},
		"two reports in each update":    {[]time.Duration{200, 0}, known},
		"a delay within the queueSlack": {[]time.Duration{8, 1}, known},
	} {
		var d routeDetector
		var sentAt [2]time.Duration
		now, got, full := time.Duration(0), known, load{total: fullPushBytes}
		for i := range 1000 {
			now += c.gapsMs[i%len(c.gapsMs)] * time.Millisecond
			got = d.onReport(&sentPush{sentAt: sentAt[i%2], load: full, ahead: full}, now, got)
			sentAt[i%2] = now
		}
		if got != c.want {
			t.Errorf("%s: the round trip is %s, want %s", name, got, c.want)
		}
	}
}
