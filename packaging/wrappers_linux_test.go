//go:build interop

package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// language has the shell commands of a user's project. $DIST holds the built files.
type language struct {
	name, tests  string // the directory in examples, and the one with the wrapper's own tests
	install      string
	version      string // empty if the package has no command
	test, passed string // all tests, in parallel
	misbehave    string // one test that fails or hangs, whose name is appended
	timeStart    string // prints the milliseconds of a process's first start
}

const maven = `mvn -B "-Dmaven.repo.local=$TOOLS/repository" -Dottla.version=$VERSION `

var languages = []language{{
	name: "python", tests: "python/tests",
	install: `python3 -m venv venv
		venv/bin/pip install --no-index --find-links "$DIST" --only-binary ottla ottla
		venv/bin/pip install pytest==9.2.0 pytest-xdist==3.9.0 confluent-kafka==2.16.2`,
	version: "venv/bin/ottla version",
	test:    "venv/bin/pytest --strict-markers -n 3", passed: "7 passed",
	misbehave: "venv/bin/pytest -s misbehaving.py::test_",
	timeStart: `venv/bin/python -c 'import time; began = time.monotonic(); import ottla
with ottla.Cluster(topics={"orders": 3}): print((time.monotonic() - began) * 1000)'`,
}, {
	name: "node", tests: "npm/test",
	install: `echo {} >package.json
		npm install --offline --save-dev "$DIST/ottla-$VERSION.tgz" "$DIST/` + host.npmName() + `-$VERSION.tgz"
		npm install --no-audit kafkajs@2.2.4`,
	version: "node_modules/.bin/ottla version",
	test:    "node --test --test-concurrency=2 --test-reporter=tap *.test.mjs", passed: "# pass 9",
	misbehave: `sh -c 'exec node --test-name-pattern=$0 misbehaving.mjs' `,
	timeStart: `node -e 'const began = Date.now()
require("ottla").startCluster({ topics: { orders: 3 } }).then((c) => { console.log(Date.now() - began); c.close() })'`,
}, {
	name: "java", tests: "java/src/test",
	install: `mv java/* src/test/java
		` + installJar,
	test:      maven + "test -Djunit.jupiter.execution.parallel.enabled=true -Djunit.jupiter.execution.parallel.mode.default=concurrent",
	passed:    "Tests run: 7, Failures: 0, Errors: 0, Skipped: 0",
	misbehave: maven + "surefire:test -DforkCount=0 -Dtest=Misbehaving#",
	timeStart: `echo 'class Start { public static void main(String[] args) { long began = System.nanoTime();
try (var c = io.ottla.OttlaCluster.builder().topic("orders", 3).start()) { System.out.println((System.nanoTime() - began) / 1e6); }
} }' >Start.java
		export CLASSPATH=".:$DIST/ottla-$VERSION.jar"; [ -e Start.class ] || javac Start.java; java Start`,
}}

// buildWrappers returns a directory with this platform's packages.
func buildWrappers(t testing.TB) string {
	t.Helper()
	if *dist != "" {
		return filepath.Dir(artifactPath(t, ".tar.gz"))
	}
	b, err := host.compile(host.platform(), t.TempDir())
	check(t, err)
	check(t, writeArtifacts(b.work, b.wrappers([]*build{b}), true, io.Discard))
	return b.work
}

// newUser returns an empty directory outside the checkout, with neither Go nor Ottla on the PATH.
func newUser(t testing.TB, dist string) machine {
	t.Helper()
	if *tools == "" {
		t.Fatal("start this test with packaging/wrappers.sh")
	}
	path := slices.DeleteFunc(filepath.SplitList(os.Getenv("PATH")), func(dir string) bool {
		_, goErr := exec.LookPath(dir + "/go")
		_, ottlaErr := exec.LookPath(dir + "/ottla")
		return goErr == nil || ottlaErr == nil
	})
	m := newMachine(t)
	check(t, os.Mkdir(m.path("tmp"), 0o755))
	m.env = append(m.env, "PATH="+strings.Join(path, ":"), "PYTHONPATH=", "TMPDIR="+m.path("tmp"), "XDG_CACHE_HOME="+m.path("cache"),
		"PIP_CACHE_DIR="+*tools+"/pip", "DIST="+dist, "VERSION="+host.version, "TOOLS="+*tools)
	return m
}

func (m machine) shell(script string) string {
	m.t.Helper()
	return m.run("sh", "-ec", script)
}

func (l language) newProject(t testing.TB, dist string) machine {
	t.Helper()
	m := newUser(t, dist)
	check(t, os.CopyFS(m.dir, os.DirFS("../examples/"+l.name)))
	check(t, os.CopyFS(m.dir, os.DirFS(l.tests)))
	m.shell(l.install)
	return m
}

func TestWrappersInstallFromTheirFiles(t *testing.T) {
	dist := buildWrappers(t)
	for _, l := range languages {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			m := l.newProject(t, dist)
			if l.version != "" {
				contains(t, m.shell(l.version), "ottla v"+host.version)
			}
			contains(t, m.shell(l.test), l.passed)
			contains(t, m.shell("! "+l.misbehave+"fails 2>&1"), "on purpose", "WARN Setting has no effect")
			for _, wholeGroup := range []bool{false, true} {
				m.killRunner(l.misbehave+"hangs", wholeGroup)
			}
		})
	}
}

// killRunner sends SIGKILL to a test that has a cluster, and waits until nothing is left of that.
func (m machine) killRunner(command string, wholeGroup bool) {
	runner := m.command([]string{"sh", "-c", "exec " + command})
	runner.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := runner.StdoutPipe()
	check(m.t, err)
	check(m.t, runner.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), "hanging with") {
			break
		}
	}
	if left := m.clusterTraces(); len(left) != 2 {
		m.t.Errorf("before the kill: %q, want one directory and one process", left)
	}
	target := runner.Process.Pid
	if wholeGroup {
		target = -target
	}
	check(m.t, syscall.Kill(target, syscall.SIGKILL))
	_ = runner.Wait() // reports the signal
	for began := time.Now(); len(m.clusterTraces()) > 0; time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			m.t.Fatalf("after the kill: %q", m.clusterTraces())
		}
	}
}

// clusterTraces lists the project's data directories, and the processes of its binary.
func (m machine) clusterTraces() []string {
	traces, err := filepath.Glob(m.path("tmp/ottla*"))
	check(m.t, err)
	links, err := filepath.Glob("/proc/[0-9]*/exe")
	check(m.t, err)
	for _, link := range links {
		if binary, _ := os.Readlink(link); strings.HasPrefix(binary, m.dir) && filepath.Base(binary) == "ottla" {
			traces = append(traces, link)
		}
	}
	return traces
}

// Each binary is a script that prints its platform, so that this test compiles nothing. The
// installers and the JVM are told that they run on that platform.
func TestWrappersChooseTheBinaryOfEachPlatform(t *testing.T) {
	t.Parallel()
	var builds []*build
	for _, platform := range allPlatforms {
		b := &build{release: host.release, work: t.TempDir()}
		b.os, b.arch, _ = strings.Cut(platform, "/")
		check(t, os.WriteFile(b.binary(), fmt.Appendf(nil, "#!/bin/sh\necho '{\"bootstrapServers\":%q}'\n", platform), 0o644))
		check(t, os.WriteFile(b.licenses(), nil, 0o644))
		builds = append(builds, b)
	}
	dist := t.TempDir()
	check(t, writeArtifacts(dist, host.wrappers(builds), true, io.Discard))
	for platform, as := range map[string]struct{ pip, npm, java string }{
		"linux/amd64":  {"musllinux_1_1_x86_64", "--os=linux --cpu=x64", "-Dos.name=Linux -Dos.arch=amd64"},
		"linux/arm64":  {"manylinux_2_17_aarch64", "--os=linux --cpu=arm64", "-Dos.name=Linux -Dos.arch=aarch64"},
		"darwin/amd64": {"macosx_13_0_x86_64", "--os=darwin --cpu=x64", "'-Dos.name=Mac OS X' -Dos.arch=x86_64"},
		"darwin/arm64": {"macosx_15_0_arm64", "--os=darwin --cpu=arm64", "'-Dos.name=Mac OS X' -Dos.arch=aarch64"},
	} {
		m := newUser(t, dist)
		m.shell(`python3 -m pip install --no-index --find-links "$DIST" --only-binary :all: --target site ottla --platform ` + as.pip)
		contains(t, m.run("site/ottla/bin/ottla"), platform)
		m.shell(`echo {} >package.json; npm install --offline --save-optional "$DIST"/ottla-*.tgz ` + as.npm)
		contains(t, m.run("node_modules/.bin/ottla"), platform)
		m.write("Show.java", `class Show { public static void main(String[] args) {
			System.out.println(io.ottla.OttlaCluster.builder().start().bootstrapServers()); } }`)
		contains(t, m.shell(`java -cp "$DIST/ottla-$VERSION.jar" `+as.java+" Show.java"), platform)
	}
}
