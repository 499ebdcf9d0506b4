//go:build interop && linux

package clientsuites

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/test/support/foreign"
)

var (
	kafka  = flag.Bool("kafka", false, "run against Kafka, and check the list's column for Kafka")
	binary = flag.String("ottla", "", "the `binary` to test; without it, the checkout is built")
	only   = flag.String("tests", "", "run only the tests that match this `regexp`; for kafka-python, an expression of pytest -k")
	keep   = flag.String("results", "", "keep the output of the suites and the nodes in this `directory`")
)

const kafkaVersion = "4.4.0"

type suite struct {
	name, client string
	// tests counts the skipped ones too. It keeps a run from passing although it has lost some.
	tests int
	// isBusy says that the suite uses up the cores, so that it would make the others miss their deadlines.
	isBusy bool
	// start starts the suite's servers.
	start func(*bed) runner
	// patternOf returns the pattern that selects a test.
	patternOf func(test string) string
	// repeatsAtOnce is how many repeats of a failed test run at the same time, each on its own cluster.
	repeatsAtOnce int
	// damage matches what a failed test prints if it has found a lost or wrong record.
	damage *regexp.Regexp
}

// runner runs the tests that match a pattern, or all of them.
type runner func(pattern string) results

var suites = []suite{
	{name: "franz-go", client: "franz-go", tests: 158, isBusy: true, start: franzGo, patternOf: goPattern, repeatsAtOnce: 1, damage: franzGoDamage},
	{name: "librdkafka", client: "librdkafka", tests: 113, start: librdkafka("classic"), patternOf: librdkafkaPattern, repeatsAtOnce: 5, damage: librdkafkaDamage},
	{name: "librdkafka-consumer", client: "librdkafka", tests: 98, start: librdkafka("consumer"), patternOf: librdkafkaPattern, repeatsAtOnce: 5, damage: librdkafkaDamage},
	{name: "sarama", client: "sarama", tests: 71, start: sarama, patternOf: goPattern, repeatsAtOnce: 2, damage: saramaDamage},
	{name: "kafka-python", client: "kafka-python", tests: 67, start: kafkaPython, patternOf: pytestPattern, repeatsAtOnce: 1, damage: kafkaPythonDamage},
}

func goPattern(test string) string { return "^" + test + "$" }

// machine is shared by the suites' first runs. Repeats take it alone, so that both binaries meet the same load.
var machine sync.RWMutex

func TestSuites(t *testing.T) {
	sources := os.Getenv(sourcesVariable)
	if sources == "" {
		prepare(t)
		keepResultsOfAFailure(t)
	}
	for _, s := range suites {
		t.Run(s.name, func(t *testing.T) {
			if sources != "" {
				s.runHere(t, sources)
				return
			}
			dir := output(t, "./fetch.sh", s.client)
			if !s.isBusy {
				t.Parallel()
			}
			s.runAndJudge(t, dir)
		})
	}
}

func (s suite) runAndJudge(t *testing.T, sources string) {
	machine.RLock()
	first, err := s.runInNamespaces(t, sources, *binary, *only)
	machine.RUnlock()
	if err != nil {
		t.Fatal(err)
	}

	var failures []foreign.Failure
	for _, name := range judge(t, s, readList(t, s.name), first.Results) {
		failures = append(failures, foreign.Failure{Name: name, First: first.runOf(name), Repeat: func(binary string) (foreign.Run, error) {
			return s.repeat(t, sources, binary, name)
		}})
	}
	if damage := s.damageIn(first); damage != "" {
		failures = append(failures, foreign.Failure{Name: s.name, First: foreign.Run{Output: "see " + first.logs, Damage: damage}})
	}
	if len(failures) == 0 {
		return
	}
	if *kafka {
		for _, f := range failures {
			t.Errorf("%s has failed: %s\n%s", f.Name, f.First.Output, f.First.Damage)
		}
		return
	}
	machine.Lock()
	defer machine.Unlock()
	foreign.Check(t, *binary, s.repeatsAtOnce, failures)
}

// repeat runs one test again, on a new cluster.
func (s suite) repeat(t *testing.T, sources, binary, test string) (foreign.Run, error) {
	again, err := s.runInNamespaces(t, sources, binary, s.patternOf(test))
	if err != nil {
		return foreign.Run{}, err
	}
	if got := again.Results[test].Status; got != passes && got != fails {
		return foreign.Run{}, fmt.Errorf("it has neither passed nor failed; see %s", again.logs)
	}
	run := again.runOf(test)
	run.Damage = s.damageIn(again)
	return run, nil
}

// damageIn returns the evidence of a crash, or of a lost or wrong record, also from a test with a listed failure.
func (s suite) damageIn(r report) string {
	found := slices.Clone(r.Crashes)
	for name, result := range r.Results {
		if line := s.damage.FindString(result.Detail); line != "" && result.Status == fails {
			found = append(found, name+": "+line)
		}
	}
	return strings.Join(found, "\n")
}

// prepare gets the servers, for which the namespaces have no network.
func prepare(t *testing.T) {
	if err := os.Setenv("KAFKA_LIBS", output(t, "../interop/libs.sh")); err != nil { // t.Setenv rules out parallel subtests
		t.Fatal(err)
	}
	if *kafka || *binary != "" {
		return
	}
	dir := t.TempDir()
	if _, err := beside.Ottla(dir); err != nil {
		t.Fatal(err)
	}
	*binary = filepath.Join(dir, "ottla")
}

// keepResultsOfAFailure gives a run without -results a directory, and removes it unless the run fails.
func keepResultsOfAFailure(t *testing.T) {
	if *keep != "" {
		return
	}
	dir, err := os.MkdirTemp("", "ottla-suites-") // it may outlive the test
	if err != nil {
		t.Fatal(err)
	}
	*keep = dir
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("The output of the suites and the nodes' logs are in %s", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
}

// output runs a command that must succeed.
func output(t *testing.T, line ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, tail(stderr.String()))
	}
	return strings.TrimSpace(string(out))
}

func tail(text string) string { return text[max(0, len(text)-2<<10):] }
