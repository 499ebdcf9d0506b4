//go:build mutants

package sim

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestMutants builds the simulator once with all mutants disabled, and enables one at a time. Each
// must break a seed that passes without it. OTTLA_SIM_SEEDS limits the seeds per mutant. The test
// first runs them all without mutants, which takes hours for all families; name one to shorten that.
//
//	go test -tags mutants -run 'TestMutants$/Composed' -timeout 0 -v ./internal/sim
func TestMutants(t *testing.T) {
	binary := buildMutants(t)
	for test, list := range mutantsByTest {
		t.Run(test, func(t *testing.T) { findMutants(t, binary, test, list) })
	}
}

func findMutants(t *testing.T, binary, test string, mutants []mutant) {
	seeds := number(t, "OTTLA_SIM_SEEDS", 1500)
	run := func(t *testing.T, name string, seeds int) (out string, found bool) {
		cmd := exec.Command(binary, "-test.run", test+"$", "-test.timeout", "2h")
		cmd.Env = append(os.Environ(), fmt.Sprintf("OTTLA_SIM_SEEDS=%d", seeds), "OTTLA_MUTANT="+name)
		b, err := cmd.CombinedOutput()
		return string(b), err != nil
	}
	if out, found := run(t, "", seeds); found {
		t.Fatalf("without a mutant: %s", out)
	}
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			out, found := run(t, m.name, seeds)
			if !found {
				t.Fatalf("%d clusters with it were found to be in order", seeds)
			}
			what := regexp.MustCompile(`seed \d+: .{0,160}|panic: .{0,160}`).FindString(out)
			if what == "" {
				t.Fatal(out)
			}
			t.Log(what)
		})
	}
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
	if out, err := exec.Command("go", "test", "-vet=off", "-c", "-overlay", file, "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return binary
}
