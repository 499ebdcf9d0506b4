package requests

import (
	"bufio"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// SIGQUIT dumps the stacks, a log pipe without a reader does no harm, and SIGHUP shuts down cleanly.
func TestSignals(t *testing.T) {
	onlyOurs(t)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // under nohup the server would inherit an ignored SIGHUP
	defer signal.Stop(hangups)
	n := &node{t: t, Cluster: servertest.New(t)}
	n.Format(t)
	cmd := exec.CommandContext(t.Context(), servertest.Binary(t), "server", n.Properties)
	pipe, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	log := bufio.NewScanner(pipe)
	await := func(text string) {
		t.Helper()
		for !strings.Contains(log.Text(), text) {
			if !log.Scan() {
				t.Fatalf("the server exited before it wrote %q", text)
			}
		}
	}
	await(servertest.Started)
	is(t, "SIGQUIT", cmd.Process.Signal(syscall.SIGQUIT), nil)
	await("goroutine 1 [")
	is(t, "close the pipe", pipe.Close(), nil)
	n.create("logged", 1)
	is(t, "SIGHUP", cmd.Process.Signal(syscall.SIGHUP), nil)
	_ = cmd.Wait()
	is(t, "exit code", cmd.ProcessState.ExitCode(), 128+int(syscall.SIGHUP))
	_, err = os.Stat(filepath.Join(n.Data, ".kafka_cleanshutdown"))
	is(t, "clean shutdown marker", err, nil)
}
