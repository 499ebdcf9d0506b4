package backup

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/upkeep"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/moment"
)

func TestDurations(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"6m": 6 * time.Minute, "6ms": 6 * time.Millisecond, "6mo": 186 * day, "4w": 28 * day, "1y": 366 * day, "1w2d3h": 9*day + 3*time.Hour,
		"PT15M": 15 * time.Minute, "p1dt1h": 25 * time.Hour, "900000ms": 15 * time.Minute, "30": 0, "P1M": 0,
		"6M": 0, "600y": 0, "200y200y200y": 0, "1d-1h": 0, "": 0,
	} {
		if got, err := moment.ParseDuration(text); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q is %v with error %v, want %v", text, got, err, want)
		}
	}
}

func TestTimes(t *testing.T) {
	for _, text := range []string{
		"2026-03-01T14:30:00Z", "2026-03-01T14:30Z", "2026-03-01 14:30:00Z", "2026-03-01T14:30:00+0000", "2026-03-01 22:30 +08", "2026-03-01t14:30z",
		"2026-03-01 14:30:00,000 UTC", "20260301T143000Z", "2026-03-01 15:30:00 +0100 CET", "2026-03-01T09:30-05:00", "1772375400000",
	} {
		if got, _ := moment.ParseTime(text); !got.Equal(time.Date(2026, 3, 1, 14, 30, 0, 0, time.UTC)) {
			t.Errorf("%q is %v", text, got)
		}
	}
	if got, _ := moment.ParseTime("2026-03-01"); !got.Equal(time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)) {
		t.Errorf("a date is %v", got)
	}
	for _, text := range []string{"1772375400", "1772375400000000", "20260301", "01/03/2026", "2026-03-01 14:30", "2026-03-01 14:30 CST"} {
		if got, ok := moment.ParseTime(text); ok {
			t.Errorf("%q is ambiguous, and is taken as %v", text, got)
		}
	}
}

func TestExpiryAsksBeforeItDeletesMostCheckpoints(t *testing.T) {
	for _, c := range []struct {
		expired int64
		answer  string
		goesOn  bool
	}{{5, "", true}, {6, "", false}, {6, "\n", false}, {6, "n\n", false}, {6, "Y\n", true}} {
		s := &session{Streams: &command.Streams{In: strings.NewReader(c.answer), Out: io.Discard}, cmd: new(cobra.Command)}
		s.cmd.SetContext(t.Context())
		if err := s.confirmExpiry(upkeep.Expiry{Oldest: new(archive.Checkpoint), Expired: c.expired, Total: 10}); (err == nil) != c.goesOn {
			t.Errorf("%+v ends with %v", c, err)
		}
	}
	null, err := os.Open(os.DevNull)
	must(t, err)
	defer null.Close()
	if (&session{Streams: &command.Streams{In: null, Out: null}}).isInteractive() {
		t.Error("a cron job would be asked")
	}
}
