package main

import (
	"fmt"
	"go/parser"
	"go/token"
	"testing"
)

func TestFindings(t *testing.T) {
	for statement, want := range map[string]int{
		"if n := f(); n > 0 {}":             0,
		"if s.n, err = f(); err != nil {}":  0,
		"if s.n, err = 1, f(); ok {}":       1,
		"if s.n += 2; ok {}":                1,
		"if ok {} else if n++; ok {}":       1,
		"switch s.step(); s.phase {}":       1,
		"switch v = f(); v := v.(type) {}":  1,
		"go func() { if n = f(); ok {} }()": 1,
		"a, b = b, a":                       0,
		"a, b, c := f()":                    0,
		"a, b, c = 1, 2, 3":                 1,
		"a, b, c := 1, 2, f()":              1,
		"var a, b, c = 1, 2, 3":             1,
		"_ = a && b && c":                   0,
		"_ = (a && b) || c || f(d && e)":    0,
		"_ = a && (b || c)":                 0,
		"_ = a || b && c":                   1,
		"_ = a && b || c || d && e":         2,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() {"+statement+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(findings(file)); got != want {
			t.Errorf("%s: %d findings, want %d", statement, got, want)
		}
	}
}

func TestRawDurations(t *testing.T) {
	for expression, want := range map[string]int{
		"time.Duration(ms) * time.Millisecond":               1,
		"now + time.Minute*time.Duration(n.Long(key))":       1,
		"time.Duration(bytes / rate * float64(time.Second))": 1,
		"int32(timeout.Milliseconds())":                      1,
		"duration.Millis(ms)":                                0,
		"5 * time.Second":                                    0,
		"retries * time.Second":                              0,
		"time.Duration(5) * time.Second":                     0,
		"time.Duration(at.Load())":                           0,
		"total / time.Duration(count)":                       0,
		"int64(timeout.Milliseconds())":                      0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; var _ = "+expression, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(rawDurations(file)); got != want {
			t.Errorf("%s: %d findings, want %d", expression, got, want)
		}
	}
}

func TestMovedLinesAreNotNew(t *testing.T) {
	const diff = "--- a.go\n+++ a.go\n@@ -3,0 +4,3 @@\n+one\n+\tmoved\n+two\n--- b.go\n+++ b.go\n@@ -9 +9 @@\n-moved\n+three\n"
	if got, want := fmt.Sprint(addedLines(diff)), "map[a.go:[4 6] b.go:[9]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
