//go:build interop

package zookeeper

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

func TestMain(m *testing.M) { servertest.Main(m) }

// node is a configuration and its running process, if any.
type node struct {
	*servertest.Cluster
	*servertest.Server
	t *testing.T
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

// configure replaces the node's properties file.
func (n *node) configure(lines ...string) {
	n.Properties = writeFile(n.t, append(lines, "log.dirs="+n.Data, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT",
		"allow.everyone.if.no.acl.found=true", "super.users=User:ANONYMOUS", "broker.heartbeat.interval.ms=300", "controller.quorum.election.timeout.ms=300")...)
}

func (n *node) stop() {
	n.t.Helper()
	if n.Server != nil && n.Running() {
		n.Stop(n.t)
	}
}

// run replaces the node's process, and waits for a line in the new one's log.
func (n *node) run(launch func(*servertest.Cluster, testing.TB) *servertest.Server, line string) {
	n.t.Helper()
	n.stop()
	n.Server = launch(n.Cluster, n.t)
	n.WaitFor(n.t, line)
}

func (n *node) runKafka() { n.t.Helper(); n.run((*servertest.Cluster).LaunchKafka, servertest.Started) }
func (n *node) runOttla() { n.t.Helper(); n.run((*servertest.Cluster).Launch, servertest.Started) }

// digests returns the hash of every file below a directory, and the directories.
func digests(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	all := map[string][sha256.Size]byte{}
	check(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !d.IsDir() {
			data, err = os.ReadFile(path)
		}
		all[path] = sha256.Sum256(data)
		return err
	}))
	return all
}

// refuses checks that Ottla does not start on a copy of the node's directory, that migrate check
// blocks for the same reason, and that no file changes.
func (n *node) refuses(bootstrap, reason string, overrides ...string) {
	t := n.t
	t.Helper()
	dir := filepath.Join(t.TempDir(), "copy")
	eventually(t, "copy the directory of a running node", func() error {
		check(t, os.RemoveAll(dir))
		return os.CopyFS(dir, os.DirFS(n.Data))
	})
	before, args := digests(t, dir), []string{n.Properties, "--override", "log.dirs=" + dir}
	for _, o := range overrides {
		args = append(args, "--override", o)
	}
	fails(t, reason, append([]string{"server"}, args...)...)
	quick := writeFile(t, "default.api.timeout.ms=1000", "request.timeout.ms=1000")
	out := fails(t, reason, append([]string{"migrate", "check", "--bootstrap-server", bootstrap, "--command-config", quick}, args...)...)
	if before, _, _ := strings.Cut(out, reason); !strings.HasPrefix(before[strings.LastIndex(before, "\n")+1:], "BLOCK") {
		t.Errorf("%q is no blocker:\n%s", reason, out)
	}
	if !maps.Equal(before, digests(t, dir)) {
		t.Errorf("refusing node %d with %q changed its files", n.ID, reason)
	}
}

func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	poll.UntilSuccess(t, 30*time.Second, what, try)
}

// tool runs one of Ottla's tools, which must succeed.
func tool(t *testing.T, args ...string) string {
	t.Helper()
	out, err := servertest.Ottla(t, args...)
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return out
}

// fails runs one of Ottla's tools, which must fail with a text.
func fails(t *testing.T, text string, args ...string) string {
	t.Helper()
	out, err := servertest.Ottla(t, args...)
	if err == nil || !strings.Contains(out, text) {
		t.Fatalf("%v: want a failure with %q, got %v\n%s", args, text, err, out)
	}
	return out
}

// shows waits until one of Ottla's tools succeeds and prints a text. The command must change nothing.
func shows(t *testing.T, text string, args ...string) (out string) {
	t.Helper()
	eventually(t, strings.Join(args, " "), func() (err error) {
		if out, err = servertest.Ottla(t, args...); err != nil || !strings.Contains(out, text) {
			return fmt.Errorf("want %q, got %v\n%s", text, err, out) //nolint:errorlint // err may be nil
		}
		return nil
	})
	return out
}
