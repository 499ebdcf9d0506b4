package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

var (
	dist = flag.String("dist", "", "test the artifacts in this `directory` instead of building them")
	host = build{os: "linux", arch: runtime.GOARCH}

	buildArtifacts = sync.OnceValue(func() (err error) {
		if *dist != "" {
			return nil
		}
		if host.work, err = os.MkdirTemp("", "ottla-dist"); err != nil {
			return err
		}
		*dist = host.work
		return run(*dist, []string{"linux/" + host.arch}, false, io.Discard)
	})
)

func TestMain(m *testing.M) {
	var err error
	if host.release, err = readRelease(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	m.Run()
	_ = os.RemoveAll(host.work)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("missing %q in:\n%s", part, text)
		}
	}
}

func readFile(t testing.TB, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return string(data)
}

// artifactPath returns the absolute path of one of this platform's artifacts.
func artifactPath(t testing.TB, suffix string) string {
	t.Helper()
	check(t, buildArtifacts())
	path, err := filepath.Abs(filepath.Join(*dist, host.name()+suffix))
	check(t, err)
	return path
}

// isolate gives the processes that the test's goroutine starts a network with only a loopback
// interface, so that the packaged configurations run with their own ports.
func isolate(t testing.TB) {
	t.Helper()
	runtime.LockOSThread() // never unlocked: the thread ends with the test
	err := unix.Unshare(unix.CLONE_NEWNET)
	if errors.Is(err, unix.EPERM) && os.Getenv("OTTLA_TEST_LACKS_NOTHING") == "" {
		t.Skip("a network namespace needs root")
	}
	check(t, err)
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	check(t, err)
	defer unix.Close(fd)
	lo, err := unix.NewIfreq("lo")
	check(t, err)
	lo.SetUint16(unix.IFF_UP)
	check(t, unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo))
}

// machine runs programs in a directory, or as a user under another root.
type machine struct {
	t         testing.TB
	dir, root string
	user      *syscall.Credential
	env       []string
}

func newMachine(t testing.TB) machine {
	return machine{t: t, dir: t.TempDir(), env: append(os.Environ(), "OTTLA_BOOTSTRAP_SERVER=", "OTTLA_COMMAND_CONFIG=")}
}

// chroot returns a machine whose root is m's directory; user is "uid:gid".
func (m machine) chroot(user string, env []string) machine {
	m.t.Helper()
	id := new(syscall.Credential)
	if _, err := fmt.Sscanf(user, "%d:%d", &id.Uid, &id.Gid); err != nil || id.Uid == 0 {
		m.t.Fatalf("the user is %q, want a numeric one other than root", user)
	}
	inner := machine{t: m.t, dir: "/", root: m.dir, user: id, env: env}
	inner.write("etc/hosts", "127.0.0.1 localhost\n")
	return inner
}

func (m machine) path(name string) string { return filepath.Join(m.root, m.dir, name) }

func (m machine) write(name, text string) {
	m.t.Helper()
	check(m.t, os.MkdirAll(filepath.Dir(m.path(name)), 0o755))
	check(m.t, os.WriteFile(m.path(name), []byte(text), 0o644))
}

func (m machine) command(args []string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env = m.dir, m.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: m.root, Credential: m.user, Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (m machine) run(args ...string) string {
	m.t.Helper()
	return m.pipe("", args...)
}

// pipe runs a program that must succeed, and returns its standard output.
func (m machine) pipe(stdin string, args ...string) string {
	m.t.Helper()
	var stderr bytes.Buffer
	cmd := m.command(args)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// start runs a server. stop shuts it down cleanly and returns its log.
func (m machine) start(args ...string) (stop func() string) {
	m.t.Helper()
	var log bytes.Buffer
	cmd := m.command(args)
	cmd.Stdout, cmd.Stderr = &log, &log
	check(m.t, cmd.Start())
	m.t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if m.t.Failed() {
			m.t.Log(&log)
		}
	})
	return func() string {
		check(m.t, cmd.Process.Signal(syscall.SIGTERM))
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 143 {
			m.t.Errorf("after SIGTERM: %v, want exit status 143", err)
		}
		return log.String()
	}
}

// roundTrip checks the version of a binary, then produces and consumes a record with it.
func (m machine) roundTrip(ottla, server string) {
	m.t.Helper()
	contains(m.t, m.run(ottla, "version"), "ottla v"+host.version)
	m.run(ottla, "topics", "--bootstrap-server", server, "--create", "--topic", "orders")
	m.pipe("first-order\n", ottla, "console-producer", "--bootstrap-server", server, "--topic", "orders")
	m.consume(ottla, server)
}

func (m machine) consume(ottla, server string) {
	m.t.Helper()
	contains(m.t, m.run(ottla, "console-consumer", "--bootstrap-server", server, "--topic", "orders",
		"--from-beginning", "--max-messages", "1", "--timeout-ms", "60000"), "first-order")
}
