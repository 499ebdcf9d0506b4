//go:build interop

package main

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const shellImage = "localhost/ottla-shell:" + confluentTag

var tools = flag.String("tools", "", "the `directory` into which test/containers/run has installed libraries and programs")

// newWorkspace copies a directory of sources to where Node finds the installed libraries.
func newWorkspace(t *testing.T, sources string) machine {
	t.Helper()
	if *tools == "" {
		t.Fatal("start this test with test/containers/run")
	}
	m := newMachine(t)
	check(t, os.CopyFS(m.dir, os.DirFS(sources)))
	check(t, os.Symlink(filepath.Join(*tools, "node_modules"), m.path("node_modules")))
	m.env = []string{"HOME=" + m.dir, "CLASSPATH=.:" + *tools + "/jars/*", "PATH=" + m.dir + ":" + *tools + "/venv/bin:" + os.Getenv("PATH")}
	return m
}

func TestTestcontainers(t *testing.T) {
	t.Parallel()
	for language, c := range map[string]struct {
		command    string
		containers int
	}{
		"java":   {"java KafkaModule.java", 2},
		"go":     {*tools + "/kafka-module", 1},
		"python": {"python kafka_module.py", 1},
		"node":   {"node kafka_module.mjs", 1},
	} {
		t.Run(language, func(t *testing.T) {
			setUpImageTest(t)
			m := newWorkspace(t, "../test/containers")
			m.env = append(m.env, "DOCKER_HOST=unix://"+startEngine(t, c.containers), "TESTCONTAINERS_HOST_OVERRIDE=localhost",
				"TC_HOST=localhost", "TESTCONTAINERS_CONNECTION_MODE=docker_host",
				"TESTCONTAINERS_RYUK_DISABLED=true", "TESTCONTAINERS_CHECKS_DISABLE=true")
			// An empty /run keeps a library from falling back to the machine's own engine.
			out := m.run("unshare", "--mount", "sh", "-ec", "mount -t tmpfs none /run; exec timeout 300 "+c.command+" "+shellImage)
			if strings.Count(out, "consumed first-order") != c.containers {
				t.Errorf("want a record from each of %d containers:\n%s", c.containers, out)
			}
		})
	}
}
