//go:build interop && linux

package conformance

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/support/foreign"
)

// wrongRecord matches the stack trace of an assertion in one of the helpers with which Kafka's tests compare
// records. It does not match a timeout while they wait for records, which a busy machine can cause too.
var wrongRecord = regexp.MustCompile(`Consumed more records than expected.*|at org\.junit\.jupiter\.api\.Assertions\..*\n` +
	`\s+at .*(consumeAndVerifyRecords|assertCommittedAndGetValue|sendAndVerifyTimestamp|assert\w*Seqnos).*`)

// checkFailures fails for the unexpected cases that count, and for damage in any log.
func (s suite) checkFailures(t *testing.T, classes []string, unexpected []result) {
	var failures []foreign.Failure
	for _, r := range unexpected {
		output := fmt.Sprintf("%s: %s: %s", r.name, r.status, r.detail)
		if *results == "" {
			output += "\n" + logTail(filepath.Join(s.results, r.unit+".log"))
		}
		if *kafka {
			t.Errorf("%s %s", r.method, output)
			continue
		}
		if slices.ContainsFunc(failures, func(f foreign.Failure) bool { return f.Name == r.method }) {
			continue // a repeat runs all cases of the method
		}
		failures = append(failures, foreign.Failure{
			Name: r.method, First: foreign.Run{Failed: true, Output: output},
			Repeat: func(binary string) (foreign.Run, error) { return s.repeat(t, binary, classes, r.method) },
		})
	}
	damage, err := damageIn(s.results)
	if err != nil {
		t.Error(err)
	}
	if damage != "" {
		failures = append(failures, foreign.Failure{Name: "the suite", First: foreign.Run{Output: "its logs show damage", Damage: damage}})
	}
	foreign.Check(t, s.binary, min(serialJVMs, *lanes), failures)
}

// repeat runs a method again in a JVM of its own. After a failure outside a class's methods, it runs that class.
func (s suite) repeat(t *testing.T, binary string, classes []string, method string) (foreign.Run, error) {
	const startWithin = time.Hour // -stop-after does not apply: a later run would not resume the repeats
	dir, err := os.MkdirTemp(s.results, "repeat-")
	if err != nil {
		return foreign.Run{}, err
	}
	again := suite{
		classPath: s.classPath, binary: binary, cases: "^" + regexp.QuoteMeta(method) + "(#|$)",
		results: dir, deadline: time.Now().Add(startWithin),
	}
	class, _, _ := strings.Cut(method, "#")
	isOther := func(name string) bool { return !strings.HasSuffix(name, "."+class) }
	if out, err := again.jvm(t, 1, slices.DeleteFunc(slices.Clone(classes), isOther)).CombinedOutput(); err != nil {
		return foreign.Run{}, fmt.Errorf("its JVM has failed: %w\n%s", err, out)
	}
	all := readResults(t, dir)
	if !slices.ContainsFunc(all, func(r result) bool { return r.status != "skipped" }) {
		return foreign.Run{}, fmt.Errorf("no case has run; see %s", dir)
	}
	damage, err := damageIn(dir)
	return foreign.Run{Failed: slices.ContainsFunc(all, result.isFailure), Damage: damage}, err
}

// damageIn returns the evidence of crashes and wrong records in a directory's logs, also in those of the
// cases that pass or are listed. An exit alone is no evidence, because some tests make a node stop itself.
func damageIn(dir string) (string, error) {
	var found []string
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, log := range logs {
		text, err := os.ReadFile(log)
		if err != nil {
			return "", err
		}
		if match := cmp.Or(string(foreign.Crash.Find(text)), string(wrongRecord.Find(text))); match != "" {
			found = append(found, filepath.Base(log)+": "+match)
		}
	}
	return strings.Join(found, "\n"), nil
}
