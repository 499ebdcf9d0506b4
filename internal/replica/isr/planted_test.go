package isr

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var planted = flag.Bool("planted", false, "build the package with each of plantedBugs, which the explorer must find")

// plantedBugs each undo one rule of doc.go in the product's source.
var plantedBugs = []struct{ name, file, old, new string }{
	{"truncation to the high watermark", "../divergence/divergence.go", "if follower.LatestEpoch() < 0 {", "if true {"},
	{"no maximal ISR", "change.go", "return t.pending.ISR", "return t.state.ISR"},
	{"no broker epoch", "change.go", "members[i] = c.followers[at]", "members[i].Epoch = Unknown"},
	{"commits below min ISR", "watermarks.go", "if t.isCommitSuspended(in) {", "if false {"},
	{"joining before the epoch's start", "change.go", " && f.LogEnd >= t.epochStart", ""},
	{"positions from before a missed epoch", "tracker.go", "s.LeaderEpoch > before.LeaderEpoch+1", "false"},
}

// Without -planted, this only checks that each bug still has its place. With -v, it prints the histories.
func TestPlantedBugs(t *testing.T) {
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			source, err := os.ReadFile(bug.file)
			if n := strings.Count(string(source), bug.old); n != 1 {
				t.Fatalf("%s has the text %d times: %v", bug.file, n, err)
			}
			if !*planted {
				return
			}
			changed := tempFile(t, strings.Replace(string(source), bug.old, bug.new, 1))
			overlay, _ := json.Marshal(map[string]map[string]string{"Replace": {bug.file: changed}})
			out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", tempFile(t, string(overlay)), ".",
				"-run", "TestAllHistories", "-failfast").CombinedOutput()
			history := regexp.MustCompile(`After \d+ states: .*(\n +broker .*)+`).Find(out)
			if history == nil {
				t.Fatalf("the explorer does not find it:\n%s", out)
			}
			t.Logf("%s", history)
		})
	}
}

func tempFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}
