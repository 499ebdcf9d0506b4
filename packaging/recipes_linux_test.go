//go:build interop

package main

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

const (
	installWheel = `python3 -m venv venv; venv/bin/pip install --no-index --find-links "$DIST" --only-binary ottla ottla
		venv/bin/pip install pytest==9.2.0 pytest-xdist==3.9.0`
	installBundle = `echo {} >package.json; npm install --no-audit --save-dev "$DIST/ottla_${VERSION}_npm_all.tgz" vitest@3.2.4 jest@30.5.2`
	installJar    = maven + `install:install-file "-Dfile=$DIST/ottla-$VERSION.jar" "-DpomFile=$DIST/ottla-$VERSION.pom"`
)

func TestWrappersShareOneCluster(t *testing.T) {
	dist := buildWrappers(t)
	for _, recipe := range []struct {
		dir, install string
		passed       map[string]string // by command
	}{
		{"pytest", installWheel, map[string]string{"venv/bin/pytest": "2 passed", "venv/bin/pytest -n 2 --dist loadfile": "2 passed"}},
		{"node", installBundle, map[string]string{
			"NO_COLOR=1 npx vitest run": "2 passed", "npx jest 2>&1": "2 passed", "node_modules/.bin/ottla version": "ottla v",
		}},
		{"spring", installJar, map[string]string{maven + "test": "Tests run: 2, Failures: 0, Errors: 0"}},
	} {
		t.Run(recipe.dir, func(t *testing.T) {
			t.Parallel()
			m := newUser(t, dist)
			check(t, os.CopyFS(m.dir, os.DirFS("../examples/shared/"+recipe.dir)))
			m.shell(recipe.install)
			for command, passed := range recipe.passed {
				contains(t, m.shell(command), passed)
			}
		})
	}
}

// With an explicit index, uv asks no other for the name. It is offline here, so that a question would fail.
func TestWrapperIsLockedByUVFromItsFiles(t *testing.T) {
	t.Parallel()
	dist := buildWrappers(t)
	m := newUser(t, dist)
	m.write("pyproject.toml", `[project]
name = "orders"
version = "1"
requires-python = ">=3.10"

[dependency-groups]
dev = ["ottla"]

[tool.uv]
no-build-package = ["ottla"]
sources.ottla.index = "ottla"
index = [{ name = "ottla", url = "dist", format = "flat", explicit = true }]
`)
	out := m.shell(`mkdir dist; cp "$DIST"/*.whl "$DIST"/*.tgz dist; python3 -m venv tool; tool/bin/pip install uv==0.14.0
		export UV_OFFLINE=1; tool/bin/uv sync; tool/bin/uv run ottla version`)
	contains(t, out, "ottla v"+host.version)
}

func TestWrapperForJavaStartsWithoutAHome(t *testing.T) {
	t.Parallel()
	const uidWithoutEntry = 54321
	m := newUser(t, buildWrappers(t))
	m.dir = publicDirectory(t)
	m.write("project/Start.java", `class Start { public static void main(String[] args) {
		try (var cluster = io.ottla.OttlaCluster.builder().start()) { System.out.println("started"); } } }`)
	m.shell(`cp "$DIST/ottla-$VERSION.jar" ottla.jar; mkdir -m 777 home tmp; chmod 777 project`)
	for _, user := range []struct {
		uid  uint32
		home string
	}{{nobody, m.path("home")}, {uidWithoutEntry, ""}} {
		m.user = &syscall.Credential{Uid: user.uid, Gid: user.uid}
		m.env = []string{"PATH=/usr/bin:/bin", "HOME=" + user.home}
		out := m.shell("cd project; java -XX:-UsePerfData -Djava.io.tmpdir=../tmp -cp ../ottla.jar Start.java; ls -A . ../tmp")
		if got := strings.Join(strings.Fields(out), " "); got != "started .: Start.java ../tmp:" {
			t.Errorf("uid %d: %s", user.uid, got)
		}
	}
}
