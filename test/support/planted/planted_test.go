package main

import "testing"

// The lists keep up with the product, although only the search builds them.
func TestBugsHaveTheirPlaces(t *testing.T) {
	bugs, err := readLists("testdata")
	if err != nil {
		t.Fatal(err)
	}
	names, packages := map[string]bool{}, map[string]bool{}
	for _, b := range bugs {
		if _, err := plant("../../..", []*bug{b}); err != nil {
			t.Error(err)
		}
		if names[b.name] || len(b.edits) == 0 {
			t.Errorf("%s needs an edit, and a name of its own", b)
		}
		names[b.name] = true
		packages[b.checks[0].pkg] = true
	}
	for pkg := range packages {
		if _, err := plant("../../..", switchedIn(pkg, bugs)); err != nil && !t.Failed() {
			t.Errorf("two bugs of %s change the same text: %v", pkg, err)
		}
	}
}

func TestOnlyANamedHarmCounts(t *testing.T) {
	const golden = "--- FAIL: TestTraces (0.01s)\n    trace_test.go:35: \n        testdata/a.txt:3:\n        expected:\n"
	const assertion = "--- FAIL: TestWalks (0.01s)\n    walk_test.go:8: 9 steps\n    walk_test.go:9: a record is lost\n"
	for output, want := range map[string]string{
		assertion: "TestWalks: a record is lost",
		"--- FAIL: TestA (0s)\n    a_test.go:1: seed 7, 90 events\n        seed 7: two leaders\n": "TestA: seed 7: two leaders",
		golden:             "",
		golden + assertion: "TestWalks: a record is lost",
		"panic: isr: broken invariant: x\n\ngoroutine 1":                                 "the process: isr: broken invariant: x",
		"--- FAIL: TestA (0s)\n    a_test.go:1: began\npanic: runtime error: index\n":    "",
		"panic: test timed out after 10m0s\n":                                            "",
		"--- FAIL: TestA (0s)\n    a_test.go:1: inconclusive: no history commits them\n": "",
	} {
		if got := namedHarm(output); got != want {
			t.Errorf("the harm in %q is %q, want %q", output, got, want)
		}
	}
}

func TestASeedIsNotedForOneBug(t *testing.T) {
	const others = "\nbug b\n\tseed 7\n\tb.go\n"
	for seed, want := range map[int]string{1: "bug a\n\ta.go\n", 96: "bug a\n\tseed 96\n\ta.go\n"} {
		for _, before := range []string{"bug a\n\ta.go\n", "bug a\n\ta.go\n\tseed 11\n"} {
			if got := withSeed(before+others, "a", seed); got != want+others {
				t.Errorf("with seed %d, %q becomes %q", seed, before+others, got)
			}
		}
	}
}
