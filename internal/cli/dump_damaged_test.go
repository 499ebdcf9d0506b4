package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDumpLogReadsSavedCopiesOfDamagedSegments(t *testing.T) {
	const segment = "00000000000000000005.log"
	data, err := os.ReadFile("testdata/dump/txn/" + segment)
	if err != nil {
		t.Fatal(err)
	}
	whole, _, _ := runTool(t, "", "dump-log", "--files", "testdata/dump/txn/"+segment)
	_, want, _ := strings.Cut(whole, "\n") // the first line names the file
	for name, isSegment := range map[string]bool{
		segment + ".1700000000000.damaged": true, segment + ".5-9.damaged": true, "ottla-journal.1700000000000.damaged": false,
		segment + ".1700000000000.unverified": true,
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, data, 0o644); err != nil {
			t.Fatal(err)
		}
		out, errs, code := runTool(t, "", "dump-log", "--files", path)
		if _, got, _ := strings.Cut(out, "\n"); (code == 0) != isSegment || (got == want) != isSegment || strings.Contains(errs, "unknown file") == isSegment {
			t.Errorf("%s: exit code %d, output:\n%s%s", name, code, out, errs)
		}
	}
}
