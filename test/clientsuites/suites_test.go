//go:build interop && linux

package clientsuites

import (
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/bench/beside"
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
}

// runner runs the tests that match a pattern, or all of them.
type runner func(pattern string) results

var suites = []suite{
	{name: "franz-go", client: "franz-go", tests: 158, isBusy: true, start: franzGo},
	{name: "librdkafka", client: "librdkafka", tests: 113, start: librdkafka("classic")},
	{name: "librdkafka-consumer", client: "librdkafka", tests: 98, start: librdkafka("consumer")},
	{name: "sarama", client: "sarama", tests: 71, start: sarama},
	{name: "kafka-python", client: "kafka-python", tests: 67, start: kafkaPython},
}

// sourcesVariable names a suite's directory. It is set only in the process that runs that suite.
const sourcesVariable = "CLIENT_SUITE_SOURCES"

func TestSuites(t *testing.T) {
	sources := os.Getenv(sourcesVariable)
	if sources == "" {
		prepare(t)
		keepResultsOfAFailure(t)
		makeAbsolute(t, binary)
		makeAbsolute(t, keep)
	}
	for _, s := range suites {
		t.Run(s.name, func(t *testing.T) {
			if sources != "" {
				s.runAndJudge(t, sources)
				return
			}
			dir := output(t, "./fetch.sh", s.client)
			if !s.isBusy {
				t.Parallel()
			}
			runInNamespaces(t, dir)
		})
	}
}

// triesOfARace is how often a test may run that the list marks with "races".
const triesOfARace = 3

func (s suite) runAndJudge(t *testing.T, sources string) {
	list := readList(t, s.name)
	b := newBed(t, s.name, sources)
	run := s.start(b)
	all := run(*only)
	for name, want := range list {
		for try := 1; want.status == races && want.explains(all[name]) && try < triesOfARace; try++ {
			t.Logf("%s runs again after its known failure: %s", name, want.message)
			again := run(name)
			all[name] = again[name]
			maps.DeleteFunc(again, func(_ string, r result) bool { return r.status != fails })
			maps.Copy(all, again) // such as a crash after the test has passed
		}
	}
	judge(t, s, list, all)
	b.checkNodes()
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

// makeAbsolute keeps a flag's path valid in the directories of the suites.
func makeAbsolute(t *testing.T, path *string) {
	if *path == "" {
		return
	}
	absolute, err := filepath.Abs(*path)
	if err != nil {
		t.Fatal(err)
	}
	*path = absolute
}

// runInNamespaces runs this subtest again in a process that can reach only its own loopback, and that no node outlives.
func runInNamespaces(t *testing.T, sources string) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"-test.v", "-test.run=^TestSuites$/^" + filepath.Base(t.Name()) + "$", "-ottla=" + *binary, "-tests=" + *only, "-results=" + *keep}
	if *kafka {
		args = append(args, "-kafka")
	}
	cmd := exec.CommandContext(t.Context(), self, args...)
	cmd.Env = append(os.Environ(), sourcesVariable+"="+sources, "TMPDIR="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	out, err := cmd.CombinedOutput()
	isFrame := func(line string) bool { return !strings.HasPrefix(line, "    ") || strings.HasPrefix(line, "    ---") }
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	t.Log(strings.TrimSpace(strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(string(out))), isFrame), "")))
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
