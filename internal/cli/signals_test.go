//go:build unix

package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/command"
)

const signalChild = "OTTLA_TEST_SIGNAL_CHILD"

// cleanUpAfterASignal stands for a tool that prints while it cleans up, until its input ends.
func cleanUpAfterASignal() {
	ctx, _ := watchSignals(true /* cleansUp */)
	fmt.Fprintln(os.Stderr, "running")
	<-ctx.Done()
	fmt.Println("to a reader that is gone")
	fmt.Fprintln(os.Stderr, "cleaning up")
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(7)
}

// A closed terminal sends SIGHUP twice, and Ctrl-C also ends the tee behind the tool.
func TestCleanupSurvivesALostTerminal(t *testing.T) {
	if os.Getenv(signalChild) != "" {
		cleanUpAfterASignal()
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // under nohup the child would inherit an ignored SIGHUP
	defer signal.Stop(hangups)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, first := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT} {
		self, err := os.Executable()
		must(err)
		cmd := exec.CommandContext(t.Context(), self, "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), signalChild+"=1")
		stdin, err := cmd.StdinPipe()
		must(err)
		stdout, err := cmd.StdoutPipe()
		must(err)
		stderr, err := cmd.StderrPipe()
		must(err)
		must(cmd.Start())
		must(stdout.Close())
		lines := bufio.NewScanner(stderr)
		for _, s := range []syscall.Signal{first, syscall.SIGHUP} {
			lines.Scan()
			must(cmd.Process.Signal(s))
		}
		must(stdin.Close())
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 7 {
			t.Errorf("after %v, the tool ended with %v", first, err)
		}
	}
}

// A signal that a context catches before the server has its own handler would be lost.
func TestOnlyTheServerHasNoSignalContext(t *testing.T) {
	for line, want := range map[string]bool{
		"ottla server": false, "ottla --log-level debug server": false, "/bin/kafka-server-start.sh": false,
		"ottla container launch": false, "ottla container strimzi": false,
		"ottla": true, "ottla backup run": true, "ottla topics --topic server": true,
	} {
		var got bool
		execute(func(signals command.Signals) (context.Context, func()) {
			ctx, stop := signalContext(signals)
			got = ctx.Done() != nil
			return ctx, stop
		}, strings.Fields(line+" --help"), nil, io.Discard, io.Discard)
		if got != want {
			t.Errorf("%s: a context catches signals: %t", line, got)
		}
	}
}
