//go:build interop && linux

package conformance

import (
	"errors"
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

// timingRetries is how often a method of testdata/timing.txt may run again.
const timingRetries = 3

// forgetLostRaces removes the results of the units in which a method of testdata/timing.txt has failed, so that they run again. It returns their classes.
func forgetLostRaces(t *testing.T, dir string) map[string]bool {
	classes := map[string]bool{}
	for _, line := range readLines(t, "testdata/timing.txt") {
		method, all := line[0], readResults(t, dir)
		i := slices.IndexFunc(all, func(r result) bool { return r.method == method && r.status == "fail" })
		if i < 0 {
			continue
		}
		t.Logf("%s runs again after: %s", method, all[i].detail)
		path := filepath.Join(dir, all[i].unit)
		if err := errors.Join(os.Remove(path+".result"), os.Remove(path+".log")); err != nil {
			t.Fatal(err)
		}
		class, _, _ := strings.Cut(method, "#")
		classes[class] = true
	}
	return classes
}

// halfOfCombinedNode is the detail of a case that stopped only the broker of a combined node, which
// is one process in Ottla. Replica placement is random and often decides which broker a case stops,
// so the same case can pass in one run and not apply in the next. The list therefore has none of them.
const halfOfCombinedNode = "shutdown of half a combined node"

// judge fails for a case that does not pass and is not listed, and for a listed method that passes.
func judge(t *testing.T, all []result, dir string) (passed int) {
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
		case r.status == "internals" && r.detail == halfOfCombinedNode:
			counts["expected: internals"]++
		case listed && !*kafka:
			counts["expected: "+kind]++
		default:
			counts["unexpected"]++
			t.Errorf("%s %s: %s: %s", r.method, r.name, r.status, r.detail)
			if *results == "" {
				t.Log(logTail(filepath.Join(dir, r.unit+".log")))
			}
		}
	}
	for method, kind := range expected {
		if passes[method] && kind != "order" && !*kafka {
			t.Errorf("%s passes: remove it from testdata/failures.txt", method)
		}
	}
	t.Logf("%d cases: %v", len(all), counts)
	return counts["pass"]
}

func logTail(path string) string {
	text, _ := os.ReadFile(path)
	return string(text[max(0, len(text)-8<<10):])
}
