//go:build interop && linux

package conformance

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// readLines returns the fields of a file's lines, without comments.
func readLines(t *testing.T, path string) (lines [][]string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 0 && !strings.HasPrefix(line, "#") {
			lines = append(lines, fields)
		}
	}
	return lines
}

func readClasses(t *testing.T, onlyQuick bool) (parallel, serial []string) {
	for _, line := range readLines(t, "testdata/classes.txt") {
		switch {
		case slices.Contains(line, "omit") || onlyQuick && !slices.Contains(line, "quick"):
		case slices.Contains(line, "serial"):
			serial = append(serial, line[0])
		default:
			parallel = append(parallel, line[0])
		}
	}
	return parallel, serial
}

// result is one case: a test method with one set of arguments. Its status is pass, fail, skipped,
// internals (it asked for an object inside Kafka's server) or no-server (it started none).
// Its unit is the method or the class that ran as one, and names the files of its result and its log.
type result struct{ unit, method, status, name, detail string }

func readResults(t *testing.T, dir string) (all []result) {
	files, _ := filepath.Glob(filepath.Join(dir, "*.result"))
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			f := strings.SplitN(strings.TrimSuffix(line, "\n"), "\t", 5)
			all = append(all, result{strings.TrimSuffix(filepath.Base(file), ".result"), f[0], f[1], f[3], f[4]})
		}
	}
	return all
}

// halfOfCombinedNode is the detail of a case that stopped only the broker of a combined node, which
// is one process in Ottla. Replica placement is random and often decides which broker a case stops,
// so the same case can pass in one run and not apply in the next. The list therefore has none of them.
const halfOfCombinedNode = "shutdown of half a combined node"

// isFailure reports whether a case applies to Ottla's processes, and has not passed.
func (r result) isFailure() bool {
	return r.status == "fail" || (r.status == "internals" && r.detail != halfOfCombinedNode)
}

// judge returns the cases that do not pass and are not listed. It fails for a listed method that passes.
func judge(t *testing.T, all []result) (passed int, unexpected []result) {
	expected := map[string]string{}
	for _, line := range readLines(t, "testdata/failures.txt") {
		if len(line) < 3 {
			t.Fatalf("testdata/failures.txt: %s needs a kind and a reason", line[0])
		}
		expected[line[0]] = line[1]
	}
	sentences := map[string]bool{}
	for _, line := range readLines(t, "java/resources/sentences.txt") {
		sentences[line[0]] = true
	}
	counts, passes := map[string]int{}, map[string]bool{}
	for _, r := range all {
		kind, listed := expected[r.method]
		failed := r.status == "fail" || r.status == "internals"
		if others, seen := passes[r.method]; !seen || others {
			passes[r.method] = !failed
		}
		switch {
		case !failed:
			counts[r.status]++
			if r.status == "pass" && sentences[r.method] {
				counts["of which pass without comparing a sentence"]++
			}
		case !r.isFailure():
			counts["expected: internals"]++
		case listed && !*kafka:
			counts["expected: "+kind]++
		default:
			counts["unexpected"]++
			unexpected = append(unexpected, r)
		}
	}
	for method, kind := range expected {
		if passes[method] && kind != "order" && !*kafka {
			t.Errorf("%s passes: remove it from testdata/failures.txt", method)
		}
	}
	t.Logf("%d cases: %v", len(all), counts)
	return counts["pass"], unexpected
}

func logTail(path string) string {
	text, _ := os.ReadFile(path)
	return string(text[max(0, len(text)-8<<10):])
}
