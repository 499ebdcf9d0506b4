//go:build interop && linux

package clientsuites

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/test/support/foreign"
)

// sourcesVariable names a suite's directory. It is set only in the process that runs that suite.
const sourcesVariable = "CLIENT_SUITE_SOURCES"

// report is what the process that has run a suite leaves in reportFile, beside the logs.
type report struct {
	Results results
	Crashes []string
	logs    string
}

const reportFile = "report.json"

func (r report) runOf(test string) foreign.Run {
	return foreign.Run{Failed: r.Results[test].Status == fails, Output: "the output ends:\n" + tail(r.Results[test].Detail)}
}

// runInNamespaces runs the tests that match a pattern on a new cluster. It runs this subtest again in a
// process that can reach only its own loopback, and that no node outlives.
func (s suite) runInNamespaces(t *testing.T, sources, binary, pattern string) (report, error) {
	logs, err := newLogDirectory(s.name)
	if err != nil {
		return report{}, err
	}
	binary, err = filepath.Abs(binary) // the suites run in their own directories
	if err != nil {
		return report{}, err
	}
	self, err := os.Executable()
	if err != nil {
		return report{}, err
	}
	cmd := exec.CommandContext(t.Context(), self, "-test.run=^TestSuites$/^"+s.name+"$",
		"-ottla="+binary, "-tests="+pattern, "-results="+logs, fmt.Sprint("-kafka=", *kafka))
	cmd.Env = append(os.Environ(), sourcesVariable+"="+sources, "TMPDIR="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return report{}, fmt.Errorf("%w:\n%s", err, out)
	}
	text, err := os.ReadFile(filepath.Join(logs, reportFile))
	if err != nil {
		return report{}, err
	}
	r := report{logs: logs}
	err = json.Unmarshal(text, &r)
	return r, err
}

// newLogDirectory returns the absolute path of a new directory under -results.
func newLogDirectory(suite string) (string, error) {
	if err := os.MkdirAll(*keep, 0o755); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(*keep, suite+"-")
	if err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}

// runHere is the part of runInNamespaces that runs inside them.
func (s suite) runHere(t *testing.T, sources string) {
	b := newBed(t, sources, *keep)
	run := s.start(b)
	all := run(*only)
	text, err := json.Marshal(report{Results: all, Crashes: append(b.crashes, b.crashedNodes()...)})
	b.must(err)
	b.writeFile(reportFile, string(text))
}
