// Package foreign decides whether a failed test of Kafka's or of a client's counts against this
// build. Many of those tests have races of their own, so it repeats a failed test on this build and
// on the previous release, and compares how often each fails. test/conformance and
// test/clientsuites call it, and run the tests. It never excuses a crash, or a lost or wrong record that they report.
package foreign

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"
)

const (
	// repeats is how often a failed test runs on each binary. Its first failure is not among them:
	// that run was picked because it failed, and would make every rare race count against this build.
	repeats = 10
	// maxFailures is the most that races explain in one suite. More would take hours to repeat.
	maxFailures = 10
)

// Crash matches the line with which Go's runtime ends a node, and that of a node which has caught its own panic.
var Crash = regexp.MustCompile(`(?m)(^panic:|^fatal error:|Stopping the node after an internal error).*`)

// Run is the outcome of one run of a test.
type Run struct {
	Failed bool
	Output string // explains a failure
	Damage string // the evidence of a crash, or of a lost or wrong record, if there is any
}

// Failure is a test that has failed without a listed reason, or whose run has shown damage.
type Failure struct {
	Name  string
	First Run
	// Repeat runs the test on new nodes of a binary. It returns an error if the test has neither
	// passed nor failed. It may be nil if First has damage.
	Repeat func(binary string) (Run, error)
}

// Check fails t if one of the failures counts against a binary. The variable OTTLA_EARLIER names the
// previous release's binary. Up to atOnce repeats of a test run at the same time.
func Check(t testing.TB, binary string, atOnce int, failures []Failure) {
	t.Helper()
	for _, f := range failures {
		t.Logf("%s has failed: %s", f.Name, f.First.Output)
	}
	r := rule{binary: binary, earlier: os.Getenv("OTTLA_EARLIER"), atOnce: atOnce}
	for i, v := range r.judgeAll(failures) {
		if v.counts {
			t.Errorf("%s counts: %s", failures[i].Name, v.reason)
		} else {
			t.Logf("%s does not count: %s", failures[i].Name, v.reason)
		}
	}
}

type rule struct {
	binary, earlier string
	atOnce          int
}

type verdict struct {
	counts bool
	reason string
}

// judgeAll returns a verdict for each failure. It repeats nothing once the suite is known to fail.
func (r rule) judgeAll(failures []Failure) []verdict {
	hasFailed := slices.ContainsFunc(failures, func(f Failure) bool { return f.First.Damage != "" })
	verdicts := make([]verdict, len(failures))
	for i, f := range failures {
		switch {
		case f.First.Damage != "":
			verdicts[i] = verdict{true, "a crash, or a lost or wrong record: " + f.First.Damage}
		case len(failures) > maxFailures:
			verdicts[i] = verdict{true, fmt.Sprintf("not repeated, because more than %d tests have failed", maxFailures)}
		case hasFailed:
			verdicts[i] = verdict{true, "not repeated, because another failure counts"}
		default:
			verdicts[i] = r.judge(f)
			hasFailed = verdicts[i].counts
		}
	}
	return verdicts
}

// judge repeats one test. It runs the previous release only if that can change the verdict.
func (r rule) judge(f Failure) verdict {
	runs, err := r.repeat(f, r.binary)
	if err != nil {
		return verdict{true, fmt.Sprintf("cannot repeat it on this build: %v", err)}
	}
	ours := countFailed(runs)
	counts := fmt.Sprintf("it fails %d of %d repeats on this build", ours, repeats)
	if i := slices.IndexFunc(runs, func(run Run) bool { return run.Damage != "" }); i >= 0 {
		return verdict{true, counts + ", with a crash, or a lost or wrong record: " + runs[i].Damage}
	}
	if ours == 0 {
		return verdict{false, counts + ", so the previous release was not run"}
	}

	runs, err = r.repeat(f, r.earlier)
	if err != nil {
		return verdict{true, fmt.Sprintf("%s; cannot repeat it on the previous release: %v", counts, err)}
	}
	earlier := countFailed(runs)
	counts += fmt.Sprintf(", and %d of %d on the previous release", earlier, repeats)
	if ours == repeats && earlier == repeats {
		return verdict{true, counts + "; fix it, or give its reason in testdata/failures.txt"}
	}
	return verdict{ours > earlier, counts}
}

func (r rule) repeat(f Failure, binary string) ([]Run, error) {
	if binary == "" {
		return nil, errors.New("set OTTLA_EARLIER to its binary, as .ci/release does")
	}
	runs := make([]Run, repeats)
	var running errgroup.Group
	running.SetLimit(r.atOnce)
	for i := range runs {
		running.Go(func() (err error) {
			runs[i], err = f.Repeat(binary)
			return err
		})
	}
	return runs, running.Wait()
}

func countFailed(runs []Run) (n int) {
	for _, run := range runs {
		if run.Failed {
			n++
		}
	}
	return n
}
