package examples

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/env/real"
)

// step is a command that README.md shows, and what it says the command prints.
type step struct {
	command, output string
}

// TestTour runs the first block of README.md: each command prints what stands there.
func TestTour(t *testing.T) {
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := readTour(string(text))
	if len(steps) < 3 {
		t.Fatalf("only %d commands were found", len(steps))
	}
	dir := t.TempDir()
	installOttla(t, dir)
	walk(t, dir, steps)
	for i, s := range steps {
		got, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("out.%d", i)))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(s.output, string(got)); diff != "" {
			t.Errorf("$ %s\n(- README.md, + here)\n%s", s.command, diff)
		}
	}
}

// readTour reads the commands behind a $, with their output.
func readTour(text string) (steps []step) {
	_, text, _ = strings.Cut(text, "```console\n")
	text, _, _ = strings.Cut(text, "```")
	for line := range strings.Lines(text) {
		switch command, isCommand := strings.CutPrefix(line, "$ "); {
		case !isCommand:
			steps[len(steps)-1].output += line
		case !strings.HasPrefix(command, "go install"): // which installOttla does
			steps = append(steps, step{command: strings.TrimSpace(command)})
		}
	}
	return steps
}

// installOttla puts into dir what the tour calls ottla. It listens on free ports instead of 9092 and 9093.
func installOttla(t *testing.T, dir string) {
	t.Helper()
	trackSources(t)
	binary := filepath.Join(dir, "binary")
	if out, err := exec.Command("go", "run", "-exec", "cp", "../cmd/ottla", binary).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	addrs, err := real.FreeAddrs(2)
	if err != nil {
		t.Fatal(err)
	}
	broker, controller := addrs[0], addrs[1]
	script := fmt.Sprintf(`#!/bin/sh
case "$1" in
server) shift; exec %[1]s server --override listeners=PLAINTEXT://%[2]s,CONTROLLER://%[3]s --override controller.quorum.bootstrap.servers=%[3]s "$@" ;;
*) exec %[1]s "$@" --bootstrap-server %[2]s ;;
esac
`, binary, broker, controller)
	if err := os.WriteFile(filepath.Join(dir, "ottla"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
}

// walk runs the commands one after the other in one shell; the output of each goes to a file of its own.
func walk(t *testing.T, dir string, steps []step) {
	t.Helper()
	var script strings.Builder
	script.WriteString("PATH=$PWD:$PATH\nset -m\ntrap 'kill -9 $(jobs -p)' EXIT\n")
	for i, s := range steps {
		fmt.Fprintf(&script, "{ %s\n} >out.%d 2>&1\n", s.command, i)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-c", script.String())
	shell.Dir, shell.WaitDelay = dir, time.Second
	if out, err := shell.CombinedOutput(); ctx.Err() != nil {
		log, _ := os.ReadFile(filepath.Join(dir, "server.log"))
		t.Fatalf("%v\n%s\n%s", err, out, log)
	}
}
