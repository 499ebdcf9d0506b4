package logs

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// service is a server with the socket and the stream that systemd gives to a unit of Type=notify.
type service struct {
	*testing.T
	cmd           *exec.Cmd
	notifications net.PacketConn
	journal       *os.File
}

func startService(t *testing.T, node *servertest.Cluster) *service {
	s := &service{T: t, cmd: exec.CommandContext(t.Context(), servertest.Binary(t), "server", node.Properties)}
	socket := "@ottla-test-" + rand.Text()
	var err error
	s.notifications, err = net.ListenPacket("unixgram", socket)
	s.check(err)
	s.journal, err = os.Create(filepath.Join(t.TempDir(), "journal"))
	s.check(err)
	var stat syscall.Stat_t
	s.check(syscall.Stat(s.journal.Name(), &stat))
	s.cmd.Env = []string{"NOTIFY_SOCKET=" + socket, fmt.Sprintf("JOURNAL_STREAM=%d:%d", stat.Dev, stat.Ino), "USER=ottla", "HOME=" + node.Dir}
	s.cmd.Stdout = s.journal
	s.cmd.Stderr = s.journal
	s.check(s.cmd.Start())
	t.Cleanup(func() {
		_ = s.cmd.Wait() // the test's context has killed it
		s.notifications.Close()
		s.journal.Close()
	})
	return s
}

func (s *service) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// notification returns the next message to systemd, or "" if none arrives in time.
func (s *service) notification(timeout time.Duration) string {
	s.check(s.notifications.SetReadDeadline(time.Now().Add(timeout)))
	message := make([]byte, 1024)
	n, _, _ := s.notifications.ReadFrom(message)
	return string(message[:max(n, 0)])
}

func (s *service) exits(code int, lines ...string) {
	s.Helper()
	_ = s.cmd.Wait()
	log, err := os.ReadFile(s.journal.Name())
	s.check(err)
	for _, line := range lines {
		if s.cmd.ProcessState.ExitCode() != code || !regexp.MustCompile("(?m)^"+line).Match(log) {
			s.Errorf("%v, want %d and a line %s in:\n%s", s.cmd.ProcessState, code, line, log)
		}
	}
}

func TestServiceFailsUntilItIsSetUp(t *testing.T) {
	for setting, want := range map[string]string{"": `first: sudo -u \S+ ottla storage format`, "node.id=x": "node.id"} {
		s := startService(t, servertest.New(t, setting))
		s.exits(78, "<3>ottla server: .*"+want)
		if got := s.notification(time.Millisecond); got != "" {
			t.Errorf("a failed start sent %q", got)
		}
	}
}

func TestServiceStartsWithoutAQuorum(t *testing.T) {
	controllers, _ := servertest.Nodes(t, 3, 0, "no.such.setting=1")
	controllers[0].Format(t)
	s := startService(t, controllers[0])
	if got := s.notification(time.Minute); !strings.HasPrefix(got, "READY=1\n") {
		t.Fatalf("the first notification is %q", got)
	}
	s.check(s.cmd.Process.Signal(syscall.SIGTERM))
	s.exits(143, `<6>\[.*\] INFO Starting node .*version=v\d+\.\d+\.\d+`, `<4>\[.*\] WARN `)
}
