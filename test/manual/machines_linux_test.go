package manual

import (
	"bufio"
	"cmp"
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

	"github.com/ottla-io/ottla/test/support/thorough"
)

const administrator = "admin"

// network is the machines of guide/three-nodes.md. Each has its own namespaces and its own XFS disk, so that commands run
// as the page writes them. testdata/machines has the scripts that boot them, and that stand in for ssh, scp, sudo and systemctl.
type network struct {
	*codeBlocks
	t           *testing.T
	root        string
	environment []string
	running     map[string]*exec.Cmd
	login       string // a client file in place of admin.properties
}

func newNetwork(t *testing.T, hosts int) *network {
	thorough.Only(t)
	if _, err := exec.LookPath("mkfs.xfs"); err != nil || os.Geteuid() != 0 {
		thorough.Lacks(t, "this test needs root and mkfs.xfs, for namespaces and disks")
	}
	n := &network{codeBlocks: readManual(t), t: t, root: t.TempDir(), running: map[string]*exec.Cmd{}}
	self, err := os.Executable()
	check(t, err)
	check(t, os.Symlink(self, filepath.Join(n.root, "ottla")))
	scripts, err := filepath.Abs("testdata/machines")
	check(t, err)
	n.environment = []string{"MACHINES=" + n.root, "OTTLA=" + self, "PATH=" + scripts + ":" + n.root + ":" + os.Getenv("PATH"), "HOME=/nonexistent"}
	t.Cleanup(func() {
		for name := range n.running {
			n.switchOff(name)
			if log := n.log(name); t.Failed() {
				t.Logf("%s:\n%s", name, log[max(0, len(log)-3000):])
			}
		}
	})
	n.boot(administrator)
	for i := 1; i <= hosts; i++ {
		n.newDisk(hostName(i))
		n.boot(hostName(i))
	}
	return n
}

func hostName(i int) string { return fmt.Sprint("kafka-", i) }

func (n *network) newDisk(host string) {
	n.t.Helper()
	disk := filepath.Join(n.root, host, "disk")
	out, err := exec.Command("sh", "-ec", `mkdir -p "$(dirname "$1")"; rm -f "$1"; truncate -s 16G "$1"; mkfs.xfs -q "$1"`, "sh", disk).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%v: %s", err, out)
	}
}

func (n *network) boot(name string) {
	n.t.Helper()
	number := strings.Replace(strings.TrimPrefix(name, "kafka-"), administrator, "100", 1)
	cmd := exec.Command("testdata/machines/boot", name, number)
	cmd.Env = n.environment
	_, err := cmd.StdinPipe() // the machine ends when this process does
	check(n.t, err)
	out, err := cmd.StdoutPipe()
	check(n.t, err)
	cmd.Stderr = cmd.Stdout
	check(n.t, cmd.Start())
	n.running[name] = cmd
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "up\n" {
		n.t.Fatalf("boot %s: %s", name, line)
	}
}

// switchOff kills all processes of a machine, and waits until they have ended.
func (n *network) switchOff(name string) {
	cmd := n.running[name]
	delete(n.running, name)
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
	first := cmd.Process.Pid
	_, _ = fmt.Sscan(string(children), &first) // the administrator's machine has no init process
	_ = syscall.Kill(first, syscall.SIGKILL)
	_ = cmd.Wait()
}

// newMachine replaces a host with an empty one.
func (n *network) newMachine(host string) {
	n.t.Helper()
	n.switchOff(host)
	n.admin("rm -r $MACHINES/" + host + "/{etc,work}")
	n.newDisk(host)
	n.boot(host)
}

// cutPower discards what the hosts have not fsynced.
func (n *network) cutPower(hosts ...string) {
	n.t.Helper()
	n.admin(fmt.Sprintf("for host in %s; do ssh $host xfs_io -x -c shutdown /var/lib/ottla & done; wait", strings.Join(hosts, " ")))
	for _, host := range hosts {
		n.switchOff(host)
	}
}

func (n *network) log(host string) string {
	text, _ := os.ReadFile(filepath.Join(n.root, host, "log/ottla.log")) // absent before the first start
	return string(text)
}

// command runs a script on the administrator's machine, in the cluster's directory once that exists.
func (n *network) command(ctx context.Context, script string) *exec.Cmd {
	prologue := "if [ -d ottla-cluster ]; then cd ottla-cluster; export OTTLA_COMMAND_CONFIG=$PWD/" + cmp.Or(n.login, "admin.properties") + "; fi\n"
	cmd := exec.CommandContext(ctx, "testdata/machines/ssh", administrator, prologue+script)
	cmd.Env, cmd.WaitDelay = n.environment, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func (n *network) try(script string) (string, error) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	out, err := n.command(ctx, script).CombinedOutput()
	n.t.Logf("$ %s (error: %v)\n%s", strings.TrimSpace(script), err, out[:min(len(out), 3000)])
	return string(out), err
}

// admin runs a script that must succeed, and whose output must match all patterns.
func (n *network) admin(script string, patterns ...string) string {
	n.t.Helper()
	out, err := n.try(script)
	check(n.t, err)
	n.match(out, patterns...)
	return out
}

// refused runs a script that must fail, and returns its output.
func (n *network) refused(script string, patterns ...string) string {
	n.t.Helper()
	out, err := n.try(script)
	if err == nil {
		n.t.Fatal("the command has succeeded")
	}
	n.match(out, patterns...)
	return out
}

func (n *network) match(out string, patterns ...string) {
	n.t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(out) {
			n.t.Fatalf("the output does not match %q", pattern)
		}
	}
}

// expectNoDenial fails the test if a node has refused a principal that begins with some text.
func (n *network) expectNoDenial(principal string) {
	n.t.Helper()
	n.admin("! grep 'Denied operation.*" + principal + "' $MACHINES/kafka-*/log/ottla.log")
}

// eventually repeats a script until it succeeds.
func (n *network) eventually(script string) {
	n.t.Helper()
	n.admin("until " + script + "; do sleep 0.2; done >/dev/null 2>&1")
}

// follow runs a block of a page, which must succeed and print what the page shows, apart from what varying matches.
func (n *network) follow(heading string, index int, varying ...string) {
	n.t.Helper()
	n.compare(heading, index, n.admin(n.block(heading, index)), varying...)
}

// followUntilShown repeats a block that changes nothing until it prints what the page shows. The block may fail.
func (n *network) followUntilShown(heading string, index int, varying ...string) {
	n.t.Helper()
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		out, _ := n.try(n.block(heading, index))
		if n.shows(heading, index, out, varying...) || time.Since(began) > patience {
			n.compare(heading, index, out, varying...)
			return
		}
	}
}

// background runs a script until the test ends.
func (n *network) background(script string) {
	cmd := n.command(n.t.Context(), script)
	check(n.t, cmd.Start())
	n.t.Cleanup(func() { _ = cmd.Wait() }) // it has been killed
}
