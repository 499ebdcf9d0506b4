package servertest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A test that calls Binary must report each package of the binary to the cache of go test.
func TestBinaryInvalidatesCachedResults(t *testing.T) {
	const child = "OTTLA_TEST_CHILD"
	if os.Getenv(child) != "" {
		t.Setenv("TMPDIR", os.DevNull) // so that the build stops before it compiles anything
		_, _ = buildOnce()
		return
	}
	inputs := filepath.Join(t.TempDir(), "inputs")
	t.Setenv(child, "1")
	Run(t, "", os.Args[0], "-test.run=^"+t.Name()+"$", "-test.testlogfile="+inputs)
	reported, err := os.ReadFile(inputs)
	if err != nil {
		t.Fatal(err)
	}
	if err := TrackSources(); err != nil { // go list is a child process too
		t.Fatal(err)
	}
	const ownDirectory = "{{if and .Module .Module.Main}}{{.Dir}}{{end}}"
	directories, err := exec.Command("go", "list", "-deps", "-f", ownDirectory, "../../../cmd/ottla").Output()
	if err != nil || len(directories) == 0 {
		t.Fatalf("list the packages of the binary: %v", err)
	}
	for line := range strings.Lines(string(directories)) {
		if !strings.Contains(string(reported), "open "+line) {
			t.Errorf("a cached result survives a change in %s", line)
		}
	}
}
