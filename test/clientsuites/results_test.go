//go:build interop && linux

package clientsuites

import (
	"cmp"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

type status string

const (
	passes  status = "passes"
	fails   status = "fails"
	skipped status = "skipped"
)

type result struct {
	Status status
	Detail string
}

// results are by the name of the test.
type results map[string]result

func (all results) count(s status) (n int) {
	for _, r := range all {
		if r.Status == s {
			n++
		}
	}
	return n
}

// goResults reads the output of go test -v. Subtests count as parts of their test, and a test without an end has failed.
func goResults(out string) results {
	all := results{}
	statuses := map[string]status{"--- PASS:": passes, "--- SKIP:": skipped}
	for _, match := range regexp.MustCompile(`(?m)^(=== RUN|--- PASS:|--- SKIP:|--- FAIL:) +(Test\w*)(?: |$)`).FindAllStringSubmatchIndex(out, -1) {
		mark, name := out[match[2]:match[3]], out[match[4]:match[5]]
		detail := out[:match[1]]
		switch mark {
		case "=== RUN":
			detail = out
		case "--- PASS:":
			detail = ""
		}
		all[name] = result{cmp.Or(statuses[mark], fails), detail}
	}
	return all
}

// librdkafkaResults reads the output of its test runner. A test without an end has failed.
func librdkafkaResults(out string) results {
	all := results{}
	for _, match := range regexp.MustCompile(`\[(\d{4}_\w+) *[^\]]*\] WARN: SKIPPING TEST: (.*)`).FindAllStringSubmatch(out, -1) {
		if !strings.HasPrefix(match[2], "Filtered") { // those need no broker
			all[match[1]] = result{skipped, match[2]}
		}
	}
	statuses := map[string]status{" PASSED": passes, " SKIPPED": skipped}
	for _, match := range regexp.MustCompile(`= (?:Running test|Test) (\d{4}_\w+)( PASSED| SKIPPED| FAILED|) =`).FindAllStringSubmatch(out, -1) {
		all[match[1]] = result{cmp.Or(statuses[match[2]], fails), out}
	}
	// The runner can call a test passed that has gone on after a failure.
	for _, match := range regexp.MustCompile(`### Test "(\d{4}_\w+)`).FindAllStringSubmatch(out, -1) {
		all[match[1]] = result{fails, out}
	}
	return all
}

// junitReport is the report of pytest.
type junitReport struct {
	Cases []struct {
		Name     string   `xml:"name,attr"`
		Failures []string `xml:"failure"`
		Errors   []string `xml:"error"`
		Skips    []string `xml:"skipped"`
	} `xml:"testsuite>testcase"`
}

func (r junitReport) results() results {
	all := results{}
	for _, c := range r.Cases {
		name := c.Name
		switch problems := slices.Concat(c.Failures, c.Errors); {
		case len(problems) > 0:
			all[name] = result{fails, strings.Join(problems, "\n")}
		case len(c.Skips) > 0:
			all[name] = result{skipped, c.Skips[0]}
		case all[name].Status != fails: // a failed teardown is a second case of the same name
			all[name] = result{Status: passes}
		}
	}
	return all
}

// expectation is what testdata/failures.txt says of a test.
type expectation struct {
	status  status
	message string // a regular expression that the output of a failure must match
}

// explains reports whether a result is the known failure.
func (e expectation) explains(r result) bool {
	return r.Status == fails && e.status == fails && regexp.MustCompile(e.message).MatchString(r.Detail)
}

// readList returns the expected results of a suite's tests in testdata/failures.txt, for the system under test.
func readList(t *testing.T, suite string) map[string]expectation {
	column := 2
	if *kafka {
		column = 3
	}
	text, err := os.ReadFile("testdata/failures.txt")
	if err != nil {
		t.Fatal(err)
	}
	list := map[string]expectation{}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if len(f) < 5 {
			t.Fatalf("testdata/failures.txt: a line needs the suites, the test, two results and a reason: %s", line)
		}
		if slices.Contains(strings.Split(f[0], ","), suite) {
			_, quoted, _ := strings.Cut(line, `"`)
			message, _, _ := strings.Cut(quoted, `"`)
			list[f[1]] = expectation{status(f[column]), message}
		}
	}
	return list
}

// judge returns the tests that have failed without a listed reason. It fails for any other result that
// is not the expected one, and for a run with too few tests.
func judge(t *testing.T, s suite, list map[string]expectation, all results) (unexplained []string) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		got, want := all[name], cmp.Or(list[name].status, passes)
		switch {
		case list[name].explains(got):
		case got.Status == fails:
			unexplained = append(unexplained, name)
		case got.Status == want:
		case got.Status == passes:
			t.Errorf("%s passes: correct its line in testdata/failures.txt", name)
		default:
			t.Errorf("%s %s, and the list expects: %s %s. The output ends:\n%s", name, got.Status, want, list[name].message, tail(got.Detail))
		}
	}
	t.Logf("%s: %d tests ran, %d passed and %d failed; %d cannot run",
		s.name, len(all)-all.count(skipped), all.count(passes), all.count(fails), all.count(skipped))
	if *only != "" {
		s.tests = 1
		list = nil
	}
	if len(all) < s.tests {
		t.Errorf("the suite has reported %d tests, and has at least %d", len(all), s.tests)
	}
	for name := range list {
		if all[name].Status == "" {
			t.Errorf("%s is in testdata/failures.txt, but the suite has not reported it", name)
		}
	}
	return unexplained
}
