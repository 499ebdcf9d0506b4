package storage_test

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

var planted = flag.Bool("planted", false, "build the package with each of journalBugs, which the histories must find")

// journalBugs are faults that a cluster's other replicas mostly hide. The cluster simulation has more.
var journalBugs = []struct{ name, file, old, new string }{
	{"a truncation leaves its entries in the journal", "truncate.go",
		"	err := l.unlinkJournal()\n", "	l.journaling.link.Store(nil)\n	err := l.unlinkJournal()\n"},
	{"replay leaves out the older half", "journal/scan.go", "if last.previous > 0 {", "if last.previous < 0 {"},
	{"replay does not fsync the segments", "journal/replay.go", "make([]error, len(p.touched))", "make([]error, 0)"},
}

// Without -planted, this only checks that each bug still has its place.
func TestPlantedJournalBugs(t *testing.T) {
	for _, bug := range journalBugs {
		text, err := os.ReadFile(bug.file)
		if n := strings.Count(string(text), bug.old); n != 1 {
			t.Fatalf("%s: %s has the text %d times: %v", bug.name, bug.file, n, err)
		}
		if !*planted {
			continue
		}
		dir := t.TempDir()
		changed, overlayFile := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
		overlay, err := json.Marshal(map[string]map[string]string{"Replace": {bug.file: changed}})
		if err == nil {
			err = os.WriteFile(overlayFile, overlay, 0o644)
		}
		if err == nil {
			err = os.WriteFile(changed, []byte(strings.Replace(string(text), bug.old, bug.new, 1)), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlayFile, ".",
			"-run", "TestSharedJournalHistories", "-seeds", "100").CombinedOutput()
		if found := regexp.MustCompile(`seed \d+: .*`).Find(out); found != nil {
			t.Logf("%s: %s", bug.name, found)
		} else {
			t.Errorf("%s was not found:\n%s", bug.name, out)
		}
	}
}
