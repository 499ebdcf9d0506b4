package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// A build with other settings than those of go test compiles every package again, which takes minutes.
func TestBuildsShareTheCacheOfGoTest(t *testing.T) {
	scripts, err := filepath.Glob("*/run.sh")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	otherSettings := regexp.MustCompile(`CGO_ENABLED=|GOFLAGS=|GOCACHE=|-trimpath|-gcflags`)
	for _, name := range append(scripts, "tour_test.go", "../test/interop/servertest/server.go") {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if found := otherSettings.Find(text); found != nil {
			t.Errorf("%s builds with %s", name, found)
		}
	}
}
