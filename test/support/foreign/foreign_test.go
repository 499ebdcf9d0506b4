package foreign

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

// script is a test that has failed once. Each letter is its next run on a binary: it passes (.), fails (F),
// fails with damage (D), passes although a node has crashed (c), or does not run (?).
type script struct{ ours, earlier string }

const never, always = "..........", "FFFFFFFFFF"

func (s *script) failure() Failure {
	return Failure{First: Run{Failed: true}, Repeat: func(binary string) (Run, error) {
		left := &s.ours
		if binary == "earlier" {
			left = &s.earlier
		}
		if *left == "" {
			return Run{}, errors.New("one run too many")
		}
		next := (*left)[0]
		*left = (*left)[1:]
		if next == '?' {
			return Run{}, errors.New("no cluster")
		}
		return map[byte]Run{'F': {Failed: true}, 'D': {Failed: true, Damage: "lost 7"}, 'c': {Damage: "panic: oops"}}[next], nil
	}}
}

var oneAtATime = rule{binary: "ours", earlier: "earlier", atOnce: 1}

func TestOneFailure(t *testing.T) {
	for name, c := range map[string]struct {
		script
		counts bool
		reason string
	}{
		"a rare race":                   {script{never, ""}, false, "0 of 10 repeats on this build, so the previous release was not run"},
		"a regression":                  {script{always, never}, true, "10 of 10 repeats on this build, and 0 of 10 on the previous release"},
		"a rare regression":             {script{".........F", never}, true, "1 of 10 repeats on this build, and 0 of 10"},
		"a race that got worse":         {script{"F.F.F.....", "........FF"}, true, "3 of 10 repeats on this build, and 2 of 10"},
		"a race on both":                {script{"F.F.......", "........FF"}, false, "2 of 10 repeats on this build, and 2 of 10"},
		"a race that got better":        {script{"FFFFFFFFF.", always}, false, "9 of 10 repeats on this build, and 10 of 10"},
		"always on both":                {script{always, always}, true, "10 of 10 on the previous release; fix it, or give its reason"},
		"a lost record":                 {script{"...D......", ""}, true, "lost 7"},
		"a crash that the test misses":  {script{".........c", ""}, true, "panic: oops"},
		"damage of the earlier release": {script{"F.........", "D........."}, false, "1 of 10 repeats on this build, and 1 of 10"},
		"a repeat without a result":     {script{"....?.....", ""}, true, "on this build: no cluster"},
		"no result on the earlier":      {script{"F.........", "FFFF?FFFFF"}, true, "on the previous release: no cluster"},
	} {
		got := oneAtATime.judge(c.failure())
		if got.counts != c.counts || !strings.Contains(got.reason, c.reason) {
			t.Errorf("%s: got %+v, want %v and %q", name, got, c.counts, c.reason)
		}
		if c.script != (script{}) {
			t.Errorf("%s: these runs are left: %+v", name, c.script)
		}
	}
}

func TestCrashMatchesTheLinesOfACaughtPanic(t *testing.T) {
	for _, file := range []string{"env/real/real.go", "cli/serve/log_output.go"} {
		if source, err := os.ReadFile("../../../internal/" + file); !Crash.Match(source) {
			t.Errorf("Crash matches no message of %s (%v)", file, err)
		}
	}
}

func TestWithoutThePreviousRelease(t *testing.T) {
	s := script{"F.........", always}
	got := rule{binary: "ours", atOnce: 1}.judge(s.failure())
	if !got.counts || !strings.Contains(got.reason, "set OTTLA_EARLIER") {
		t.Errorf("got %+v", got)
	}
}

func TestSeveralFailures(t *testing.T) {
	races := func(n int) (all []Failure) {
		for range n {
			all = append(all, (&script{never, ""}).failure())
		}
		return all
	}
	regression := []Failure{(&script{always, never}).failure()}
	crash := []Failure{{First: Run{Damage: "panic: oops"}}}
	const (
		excused = "0 of 10 repeats"
		tooMany = "more than 10 tests have failed"
		moot    = "another failure counts"
	)

	for name, c := range map[string]struct {
		failures []Failure
		reasons  []string
	}{
		"ten races":                  {races(10), slices.Repeat([]string{excused}, 10)},
		"a broad breakage":           {races(11), slices.Repeat([]string{tooMany}, 11)},
		"a regression between races": {slices.Concat(races(1), regression, races(2)), []string{excused, "fails 10 of 10", moot, moot}},
		"a crash after a race":       {slices.Concat(races(1), crash), []string{moot, "panic: oops"}},
	} {
		verdicts := oneAtATime.judgeAll(c.failures)
		for i, want := range c.reasons {
			if got := verdicts[i]; got.counts != (want != excused) || !strings.Contains(got.reason, want) {
				t.Errorf("%s, failure %d: got %+v, want %q", name, i, got, want)
			}
		}
	}
}
