package main

import (
	"slices"
	"testing"
	"time"
)

func took(mean, slowest time.Duration) cell {
	return cell{Name: "op", Attempts: 3, Mean: mean * time.Millisecond, Slowest: slowest * time.Millisecond}
}

func failedAfter(ms time.Duration) cell {
	c := took(ms, ms)
	c.Failure = "refused"
	return c
}

func TestTheRule(t *testing.T) {
	once, timedOut := took(90, 90), failedAfter(15_000)
	once.Attempts = 1
	timedOut.TimedOut = true
	finds := cell{Name: "op", Findings: []string{"risk x"}}
	logs := cell{Name: "op", Warnings: []string{"Oh"}}
	for name, c := range map[string]struct {
		this, other []cell
		want        []string
	}{
		"within the factor":            {[]cell{took(150, 150)}, []cell{took(100, 100)}, nil},
		"beyond it":                    {[]cell{took(152, 152)}, []cell{took(100, 100)}, []string{"slower"}},
		"within the margins":           {[]cell{took(1, 100)}, []cell{took(0, 0)}, nil},
		"one long attempt":             {[]cell{took(1, 120)}, []cell{took(1, 10)}, []string{"slower"}},
		"a single short attempt":       {[]cell{once}, []cell{took(5, 5)}, nil},
		"times out":                    {[]cell{timedOut}, []cell{took(9000, 9000)}, []string{"fails"}},
		"as the other nearly does":     {[]cell{timedOut}, []cell{took(14_000, 14_000)}, nil},
		"not slow again":               {[]cell{took(9, 9), took(2, 2)}, []cell{took(2, 2)}, nil},
		"the other is slow once":       {[]cell{took(9, 9), took(9, 9)}, []cell{took(2, 2), took(9, 9)}, nil},
		"fails, however soon":          {[]cell{failedAfter(1)}, []cell{took(400, 400)}, []string{"fails"}},
		"fails once, and then is slow": {[]cell{failedAfter(1), took(900, 900)}, []cell{took(400, 400)}, []string{"slower"}},
		"only the other fails":         {[]cell{took(400, 400)}, []cell{failedAfter(1)}, nil},
		"both fail alike":              {[]cell{failedAfter(5000)}, []cell{failedAfter(5000)}, nil},
		"fails later":                  {[]cell{failedAfter(9000)}, []cell{failedAfter(5000)}, []string{"slower"}},
		"a new finding":                {[]cell{finds, finds}, []cell{took(0, 0)}, []string{"finds risk x"}},
		"which does not come again":    {[]cell{finds, took(0, 0)}, []cell{took(0, 0)}, nil},
		"a lost finding":               {[]cell{took(0, 0)}, []cell{finds}, []string{"misses risk x"}},
		"the other had no report":      {[]cell{finds}, []cell{failedAfter(1)}, nil},
		"a new warning":                {[]cell{logs}, []cell{took(0, 0)}, []string{"logs Oh"}},
		"a lost warning":               {[]cell{took(0, 0)}, []cell{logs}, nil},
	} {
		r := row{This: slices.Collect(slices.Chunk(c.this, 1)), Other: slices.Collect(slices.Chunk(c.other, 1))}
		var got []string
		for _, f := range r.flags() {
			got = append(got, f.how)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: flags %q, want %q", name, got, c.want)
		}
	}
}

func TestAcceptedFlags(t *testing.T) {
	list, err := parseAccepted("# comment\n\nreplay-* | tail | slower | a reason\n")
	if err != nil {
		t.Fatal(err)
	}
	others := []worse{{"busy", "tail", "slower"}, {"replay-xfs", "write", "slower"}, {"replay-xfs", "tail", "fails"}}
	if got := list.without(append(slices.Clone(others), worse{"replay-xfs", "tail", "slower"})); !slices.Equal(got, others) {
		t.Errorf("not accepted: %v, want %v", got, others)
	}
	if _, err := parseAccepted("busy | tail | slower |\n"); err == nil {
		t.Error("a line without a reason is accepted")
	}
	if _, err := parseAccepted(acceptedText); err != nil {
		t.Error(err)
	}
}

func TestGroupInAgreesWithJava(t *testing.T) {
	for _, name := range []string{"lookup", "stalled", "librdkafka"} {
		for want := range 2 {
			var hash int32
			for _, char := range groupIn(want, name) {
				hash = 31*hash + char
			}
			if got := int(hash & 1); got != want {
				t.Errorf("%s is in partition %d, want %d", groupIn(want, name), got, want)
			}
		}
	}
}

func TestWarningsIn(t *testing.T) {
	const log = `{"level":"INFO","msg":"Fenced broker","reason":"clean shutdown"}
{"level":"INFO","msg":"Fenced broker","reason":"session expired"}
{"level":"INFO","msg":"Started"}
{"level":"WARN","msg":"Oh"}
panic: runtime error: invalid memory address
`
	if got, want := warningsIn(log), []string{"Fenced broker", "Oh", "panic"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
