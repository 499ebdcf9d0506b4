//go:build mutants

package sim

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestMutants builds the simulator once with all mutants disabled, and enables one at a time. Each
// must break seeds that pass without it. OTTLA_SIM_SEEDS limits the seeds per mutant.
//
//	go test -tags mutants -run 'TestMutants$/Composed' -timeout 0 -v ./internal/sim
func TestMutants(t *testing.T) {
	began := time.Now()
	binary := buildMutants(t)
	isLate := func() bool { return *huntFor > 0 && time.Since(began) > *huntFor }
	var hunts []func()
	for _, test := range slices.Sorted(maps.Keys(mutantsByTest)) {
		h := &hunt{binary: binary, test: test, isLate: isLate}
		for _, m := range mutantsByTest[test] {
			hunts = append(hunts, func() { t.Run(test+"/"+m.name, func(t *testing.T) { h.find(t, m.name) }) })
		}
	}
	var running sync.WaitGroup
	lanes := make(chan struct{}, runtime.GOMAXPROCS(0))
	for n, i := range rand.New(rand.NewPCG(*huntOrder, 0)).Perm(len(hunts)) {
		lanes <- struct{}{}
		if n >= cap(lanes) && isLate() {
			break
		}
		running.Go(func() {
			hunts[i]()
			<-lanes
		})
	}
	running.Wait()
}

var (
	huntOrder = flag.Uint64("order", 0, "the seed that shuffles the mutants")
	huntFor   = flag.Duration("for", 0, "leave the mutants undecided that are not found after this time; 0: decide all")
)

// seedsPerRun is how many seeds one process plays.
const seedsPerRun = 5

// rareMutants names a seed for each mutant that takes long to find. It only saves time: if a change
// of the product lets the seed pass, the search starts at 1.
var rareMutants = map[string]int{
	"a journal ignores logs that were moved":                   97,
	"added replicas raise the minimum":                         93,
	"a reassignment does not drain":                            75,
	"a push skips a batch":                                     234,
	"a deletion does not wait for the ELR":                     512,
	"an unfinished copy hides the old log":                     230,
	"a killed broker's logs count as complete":                 197,
	"the controller lets another life of a broker into an ISR": 61,
	"a follower does not seek after a truncation":              61,
	"a seek is not checked for divergence":                     61,
	"a restart forgets the removals":                           76,
	"a removed marker is not noted":                            139,
	"a tombstone that expires after the audit is missed":       132,
	"a rehearsed topic counts as complete":                     198,
}

// hunt searches for the mutants of one test.
type hunt struct {
	binary, test string
	isLate       func() bool
	sound        sync.Map // the first seeds of the runs that have passed without a mutant
}

func (h *hunt) find(t *testing.T, name string) {
	var firsts []int
	if seed, ok := rareMutants[name]; ok {
		firsts = append(firsts, seed)
	}
	seeds, isSearch := 1, strings.HasSuffix(h.test, "Seeds")
	if isSearch {
		seeds = number(t, "OTTLA_SIM_SEEDS", 1500)
	}
	for first := 1; first <= seeds; first += seedsPerRun {
		firsts = append(firsts, first)
	}
	for i, first := range firsts {
		if i > 0 && h.isLate() {
			t.Skipf("the time is over after %d runs", i)
		}
		out, failed := h.run(name, first)
		if !failed {
			continue
		}
		if _, isSound := h.sound.Load(first); !isSound {
			if out, failed := h.run("", first); failed {
				t.Fatalf("without a mutant: %s", out)
			}
			h.sound.Store(first, true)
		}
		what := regexp.MustCompile(`seed \d+: .{0,160}|panic: .{0,160}`).FindString(out)
		if what == "" && !isSearch {
			what = regexp.MustCompile(`_test.go:\d+: .{0,160}`).FindString(out)
		}
		if what == "" {
			t.Fatal(out)
		}
		t.Log(what)
		return
	}
	t.Fatalf("%s passes with the mutant in %d runs", h.test, len(firsts))
}

func (h *hunt) run(mutant string, first int) (out string, failed bool) {
	cmd := exec.Command(h.binary, "-test.run", h.test+"$", "-test.failfast", "-test.timeout", "10m")
	cmd.Env = append(os.Environ(), fmt.Sprint("OTTLA_SIM_FIRST=", first), fmt.Sprint("OTTLA_SIM_SEEDS=", seedsPerRun), "OTTLA_MUTANT="+mutant)
	b, err := cmd.CombinedOutput()
	return string(b), err != nil
}

// planted is a package that only this build has.
const planted = `package planted

import "os"

var alive = os.Getenv("OTTLA_MUTANT")

func Is(name string) bool { return alive == name }

func Pick[T any](on bool, mutant, sound T) T {
	if on {
		return mutant
	}
	return sound
}
`

func buildMutants(t *testing.T) (binary string) {
	t.Helper()
	dir := t.TempDir()
	changed := map[string]string{}
	for _, m := range allMutants() {
		path, err := filepath.Abs(filepath.Join("..", filepath.FromSlash(m.file)))
		if err != nil {
			t.Fatal(err)
		}
		if changed[path] == "" {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			end := regexp.MustCompile(`(?m)^package \w+$`).FindIndex(text)[1]
			changed[path] = string(text[:end]) + "\n\nimport \"github.com/ottla-io/ottla/internal/planted\"" + string(text[end:])
		}
		if !strings.Contains(changed[path], m.old) {
			t.Fatalf("another mutant has taken the place of %q", m.name)
		}
		changed[path] = strings.Replace(changed[path], m.old, strings.ReplaceAll(m.new, "ON", fmt.Sprintf("planted.Is(%q)", m.name)), 1)
	}
	home, err := filepath.Abs("../planted/planted.go")
	if err != nil {
		t.Fatal(err)
	}
	changed[home] = planted
	replace := map[string]string{}
	for path, text := range changed {
		file := filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		replace[path] = file
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, overlay, 0o644); err != nil {
		t.Fatal(err)
	}
	binary = filepath.Join(dir, "sim.test")
	if out, err := exec.Command("go", "test", "-vet=off", "-tags", "thorough", "-c", "-overlay", file, "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return binary
}
