package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/internal/env/real"
)

// patience bounds every wait.
const patience = 90 * time.Second

// TestMain makes the test binary act as ottla when it is called by that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "ottla" {
		os.Exit(cli.Main(os.Args, os.Stdin, os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site stands in for the manual's machines: kafka-N is a directory and four free loopback ports.
type site struct {
	t         *testing.T
	root      string
	current   string   // the binary of this version
	addresses []string // pairs of documented and actual address
	variables []string // shell variables that the commands have set
	secured   bool     // tools need admin.properties
	servers   map[int]*exec.Cmd
}

func newSite(t *testing.T, machines int) *site {
	t.Helper()
	s := &site{t: t, root: t.TempDir(), servers: map[int]*exec.Cmd{}}
	self, err := os.Executable()
	check(t, err)
	s.current = self
	free, err := real.FreeAddrs(4 * machines)
	check(t, err)
	for id := 1; id <= machines; id++ {
		check(t, os.MkdirAll(s.path(id, "bin"), 0o755))
		s.installBinary(id, self)
		for i, port := range []int{9092, 9093, 9094, 9095} {
			s.addresses = append(s.addresses, fmt.Sprintf("kafka-%d:%d", id, port), free[4*(id-1)+i])
		}
	}
	t.Cleanup(func() {
		for id := range s.servers {
			s.signal(syscall.SIGKILL, id)
		}
		for id := 1; id <= machines && t.Failed(); id++ {
			log, _ := os.ReadFile(s.path(id, "server.log")) // absent if the node never started
			t.Logf("kafka-%d:\n%s", id, log[max(0, len(log)-2000):])
		}
	})
	return s
}

func (s *site) path(id int, name string) string {
	return filepath.Join(s.root, fmt.Sprint("kafka-", id), name)
}

// installBinary replaces the command ottla on machine id.
func (s *site) installBinary(id int, binary string) {
	s.t.Helper()
	check(s.t, os.RemoveAll(s.path(id, "bin/ottla")))
	check(s.t, os.Symlink(binary, s.path(id, "bin/ottla")))
}

var documentedPort = regexp.MustCompile(`:909\d\b`)

// localize replaces the documented addresses and paths in text that is meant for machine id.
func (s *site) localize(id int, text string) string {
	s.t.Helper()
	text = strings.NewReplacer(
		"://:", fmt.Sprintf("://kafka-%d:", id),
		"=:9095", fmt.Sprintf("=kafka-%d:9095", id),
		"/var/lib/ottla", s.path(id, "data"),
		"/etc/ottla", s.path(id, ""),
		"/mnt/kafka-4", s.path(4, "data"),
	).Replace(text)
	text = strings.NewReplacer(s.addresses...).Replace(text)
	if documentedPort.MatchString(text) {
		s.t.Fatalf("an address is not one of the test's machines: %s", text)
	}
	return text
}

func (s *site) configure(id int, properties string) {
	s.t.Helper()
	check(s.t, os.WriteFile(s.path(id, "server.properties"), []byte(s.localize(id, properties)), 0o644))
}

func (s *site) start(id int) {
	s.t.Helper()
	log, err := os.Create(s.path(id, "server.log"))
	check(s.t, err)
	defer log.Close()
	cmd := exec.Command(s.path(id, "bin/ottla"), "server", "server.properties")
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.path(id, ""), log, log
	check(s.t, cmd.Start())
	s.servers[id] = cmd
}

// signal sends sig to the servers and waits for them to exit.
func (s *site) signal(sig syscall.Signal, ids ...int) {
	s.t.Helper()
	for _, id := range ids {
		check(s.t, s.servers[id].Process.Signal(sig))
	}
	for _, id := range ids {
		cmd := s.servers[id]
		delete(s.servers, id)
		timer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
		if err := cmd.Wait(); sig == syscall.SIGTERM && cmd.ProcessState.ExitCode() != 143 {
			s.t.Errorf("shutdown of kafka-%d: %v, want exit code 143", id, err)
		}
		timer.Stop()
	}
}

// lose kills the servers and erases their disks.
func (s *site) lose(ids ...int) {
	s.t.Helper()
	s.signal(syscall.SIGKILL, ids...)
	for _, id := range ids {
		check(s.t, os.RemoveAll(s.path(id, "data")))
	}
}

var (
	assignment = regexp.MustCompile(`^(export )?[A-Z_]+=\S+$`)
	// remote matches how a page reaches a host. The tests choose the machine themselves.
	remote = regexp.MustCompile(`^ssh -t \S+ sudo (-u ottla )?`)
	// explicitTarget matches commands that do not take their address from the variable.
	explicitTarget = regexp.MustCompile(`--bootstrap-|ottla (storage|ready|metadata-quorum recover) `)
)

// run executes a code block on machine id, line by line. The server goes to the background.
func (s *site) run(id int, block string) {
	s.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(block)) {
		line = remote.ReplaceAllString(strings.TrimSpace(line), "")
		switch {
		case assignment.MatchString(line):
			s.variables = append(s.variables, s.localize(id, strings.TrimPrefix(line, "export ")))
		case line == "ottla server server.properties", line == "systemctl start ottla":
			s.start(id)
		default:
			s.expect(id, line, "")
		}
	}
}

// expect runs a command once. It must succeed with output that matches want, which is returned.
func (s *site) expect(id int, line, want string) string {
	s.t.Helper()
	out, err := s.try(id, line)
	s.t.Logf("kafka-%d$ %s (error: %v)\n%s", id, line, err, out)
	if err != nil || !regexp.MustCompile(want).MatchString(out) {
		s.t.Fatalf("want success and output that matches %q", want)
	}
	return out
}

// await repeats a command that changes nothing until it succeeds with output that matches want, and returns that.
func (s *site) await(id int, line, want string) string {
	s.t.Helper()
	pattern := regexp.MustCompile(want)
	for began := time.Now(); time.Since(began) < patience; time.Sleep(200 * time.Millisecond) {
		if out, err := s.try(id, line); err == nil && pattern.MatchString(out) {
			s.t.Logf("kafka-%d$ %s\n%s", id, line, out)
			return out
		}
	}
	return s.expect(id, line, want)
}

// try runs a page's command on machine id, and returns its output.
func (s *site) try(id int, line string) (string, error) {
	s.t.Helper()
	line = remote.ReplaceAllString(strings.TrimSpace(line), "")
	usesVariable := strings.Contains(line, "ottla ") && !explicitTarget.MatchString(line)
	if binary, _ := os.Readlink(s.path(id, "bin/ottla")); usesVariable && binary != s.current { // an earlier release may lack it
		line += " --bootstrap-server kafka-1:9092"
	}
	line = strings.Replace(line, "ottla rebalance ", "ottla rebalance --max-disk-use 100 ", 1) // the test's disk may be almost full
	if s.secured {
		line = strings.ReplaceAll(line, "--command-config server.properties", "--command-config admin.properties")
		if !strings.Contains(line, "--command-config") {
			line = strings.ReplaceAll(line, "--bootstrap-", "--command-config admin.properties --bootstrap-")
		}
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-uc", s.localize(id, line))
	cmd.Dir, cmd.WaitDelay = s.path(id, ""), time.Second
	cmd.Env = append([]string{"PATH=" + s.path(id, "bin") + ":" + os.Getenv("PATH"), s.localize(id, "OTTLA_BOOTSTRAP_SERVER=kafka-1:9092")}, s.variables...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that a timeout ends a whole pipeline
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	return string(out), err
}
