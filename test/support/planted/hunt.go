package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
)

type verdict string

const (
	found     verdict = "found"
	survived  verdict = "SURVIVED"
	unnamed   verdict = "UNNAMED" // a test fails, but does not say what harm is done
	invalid   verdict = "INVALID" // the bug does not compile, or the test fails without it
	undecided verdict = "undecided"
)

type result struct {
	verdict        verdict
	detail, output string
	seed           int // the first of the run that found the bug, or 0 if its check has no seeds
}

// hunter runs the checks. It does each build, and each run without a bug, only once.
type hunter struct {
	dir    string
	bugs   []*bug
	isLate func() bool
	done   sync.Map // by key, the functions of once
}

func (h *hunter) once(key string, fn func() (string, error)) (string, error) {
	known, _ := h.done.LoadOrStore(key, sync.OnceValues(fn))
	return known.(func() (string, error))()
}

// seedsPerRun is how many seeds of the cluster simulation one process plays.
const seedsPerRun = 5

func (h *hunter) hunt(b *bug) result {
	r := h.huntWith(b, b.checks)
	if r.verdict != found {
		return r
	}
	for _, c := range b.also {
		further := h.huntWith(b, []check{c})
		if further.verdict != found {
			further.detail = fmt.Sprintf("with %s: %s", c.test, further.detail)
			return further
		}
		r.detail += "\n\t" + further.detail
		r.output += further.output
	}
	return r
}

// huntWith tries checks in turn, until one finds the bug.
func (h *hunter) huntWith(b *bug, checks []check) result {
	weakest := result{verdict: survived, detail: "every test passes"}
	for _, c := range checks {
		binary, err := h.binaryWith(b, c.pkg)
		if err != nil {
			return result{verdict: invalid, detail: "it does not build", output: fmt.Sprintln(err)}
		}
		for i, seeds := range b.seeds(c) {
			if i > 0 && h.isLate() {
				return result{verdict: undecided, detail: fmt.Sprintf("the time is over after %d runs", i)}
			}
			output, err := c.run(binary, b.name, seeds)
			if err == nil {
				continue
			}
			if output, err := h.runWithout(b, c, seeds); err != nil {
				return result{verdict: invalid, detail: c.pkg + " fails without the bug", output: fmt.Sprintln(output, err)}
			}
			if harm := namedHarm(output); harm != "" {
				return result{found, fmt.Sprintf("%s %.300s", c.pkg, harm), output, seeds.first}
			}
			weakest = result{verdict: unnamed, detail: c.pkg + " " + failedTest(output), output: output}
		}
	}
	return weakest
}

// seedRange selects the seeds of one run. It is zero for a check without seeds.
type seedRange struct {
	first       int
	hasNoFsyncs bool // whatever the seeds draw
}

// seeds returns the seeds of each run of a check.
func (b *bug) seeds(c check) (runs []seedRange) {
	if !c.isSeeded() {
		return []seedRange{{}}
	}
	if b.firstSeed > 0 {
		runs = append(runs, seedRange{first: b.firstSeed}, seedRange{first: b.firstSeed, hasNoFsyncs: true})
	}
	for first := 1; first <= *maxSeeds; first += seedsPerRun {
		runs = append(runs, seedRange{first: first})
	}
	return runs
}

// tags lets a listed bug name a long test. A diff meets only what go test runs by default.
func (b *bug) tags() string {
	if b.list == "" {
		return ""
	}
	return "thorough"
}

func (h *hunter) binaryWith(b *bug, pkg string) (string, error) {
	if !b.isSwitched() {
		return build(h.dir, pkg, []*bug{b}, b.tags())
	}
	return h.once("switched "+pkg, func() (string, error) { return build(h.dir, pkg, switchedIn(pkg, h.bugs), b.tags()) })
}

// switchedIn returns the bugs that share a build of a package.
func switchedIn(pkg string, bugs []*bug) []*bug {
	return slices.DeleteFunc(slices.Clone(bugs), func(b *bug) bool { return !b.isSwitched() || b.checks[0].pkg != pkg })
}

func (h *hunter) runWithout(b *bug, c check, seeds seedRange) (string, error) {
	return h.once(fmt.Sprint("run ", c, seeds), func() (binary string, err error) {
		if b.isSwitched() {
			binary, err = h.binaryWith(b, c.pkg)
		} else {
			binary, err = h.once("sound "+c.pkg, func() (string, error) { return build(h.dir, c.pkg, nil, b.tags()) })
		}
		if err != nil {
			return "", err
		}
		return c.run(binary, "", seeds)
	})
}

func (c check) run(binary, bugName string, seeds seedRange) (output string, err error) {
	cmd := exec.Command(binary, append([]string{"-test.run", c.test + "$", "-test.timeout", "10m"}, c.flags...)...)
	if c.test != ".*" { // among all tests, the first to fail may name no harm
		cmd.Args = append(cmd.Args, "-test.failfast")
	}
	cmd.Dir = c.pkg
	cmd.Env = append(os.Environ(), "OTTLA_PLANTED_BUG="+bugName)
	cmd.Env = append(cmd.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlayOf(binary)) // for tests that build the server
	if seeds.first > 0 {
		cmd.Env = append(cmd.Env, fmt.Sprint("OTTLA_SIM_FIRST=", seeds.first), fmt.Sprint("OTTLA_SIM_SEEDS=", seedsPerRun))
	}
	if seeds.hasNoFsyncs {
		cmd.Env = append(cmd.Env, "OTTLA_SIM_FSYNCS=0")
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

var (
	// A failed golden trace has nothing after its position, so it does not match.
	messageLine = regexp.MustCompile(`(?m)^(?:\s+\w+_test\.go:\d+: |panic: )(\S.*)$|^\s+(seed \d+: .*)$`)
	accident    = regexp.MustCompile(`runtime error|test timed out|inconclusive|interface conversion|all goroutines are asleep`)
	seedMessage = regexp.MustCompile(`^seed \d+: `)
	failureLine = regexp.MustCompile(`--- FAIL: (Test\S+)`)
)

// namedHarm returns what an invariant or an assertion says in the output of failed tests, or "".
func namedHarm(output string) string {
	for test := range strings.SplitSeq(output, "--- FAIL: ") {
		// A simulation reports its harm with the seed. In other tests, the messages before the last may be mere logs.
		harm := ""
		for _, match := range messageLine.FindAllStringSubmatch(test, -1) {
			message := match[1] + match[2]
			if !seedMessage.MatchString(harm) || seedMessage.MatchString(message) || strings.HasPrefix(match[0], "panic") {
				harm = message
			}
		}
		if harm != "" && !accident.MatchString(harm) {
			return failedTest("--- FAIL: "+test) + ": " + harm
		}
	}
	return ""
}

func failedTest(output string) string {
	if match := failureLine.FindStringSubmatch(output); match != nil {
		return match[1]
	}
	return "the process"
}
