package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// onTerminal runs a tool with standard error on a pseudo-terminal. It interrupts the tool when the
// terminal shows the pattern interruptAt, if there is one.
func onTerminal(t *testing.T, interruptAt string, args ...string) (code int, stdout, screen string) {
	t.Helper()
	t.Setenv("TERM", "xterm")
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		thorough.Lacks(t, "no pseudo-terminals: %v", err)
	}
	defer master.Close()
	fd := int(master.Fd())
	_, _ = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0), unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80})
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out strings.Builder
	exited := make(chan int, 1)
	go func() {
		defer terminal.Close()
		exited <- run(ctx, append([]string{"ottla"}, args...), nil, &out, terminal)
	}()
	for buf := make([]byte, 4096); ; {
		n, err := master.Read(buf)
		if screen += string(buf[:n]); err != nil {
			code = <-exited
			return code, out.String(), screen
		}
		if interruptAt != "" && regexp.MustCompile(interruptAt).MatchString(screen) {
			interrupt()
		}
	}
}

func TestWaitAndProgressBars(t *testing.T) {
	thorough.Only(t)
	c := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Setting("replica.fetch.backoff.ms", "50"))
	server, plan := "--bootstrap-server="+c.Node(1).Addr(), filepath.Join(t.TempDir(), "plan.json")
	ottla(t, "topics", server, "--create", "--topic", "orders", "--replica-assignment", "1")
	ottla(t, "producer-perf-test", server, "--topic", "orders", "--num-records", "4000", "--record-size", "1000", "--throughput", "-1")
	if err := os.WriteFile(plan, []byte(`{"partitions": [{"topic": "orders", "partition": 0, "replicas": [2]}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	reassign := func(flags ...string) []string {
		return append([]string{"reassign-partitions", server, "--reassignment-json-file", plan, "--wait"}, flags...)
	}
	expect := func(wantCode int, wantOut, wantScreen, interruptAt string, args ...string) {
		t.Helper()
		code, out, screen := onTerminal(t, interruptAt, args...)
		if code != wantCode || !strings.Contains(out, wantOut) || strings.Contains(out, "\r") || !regexp.MustCompile(wantScreen).MatchString(screen) {
			t.Fatalf("%v: exit code %d, terminal %q, output:\n%s", args, code, screen, out)
		}
	}
	const erased = `.*\r +\r$`
	expect(1, "not where the plan puts them", "^$", "", reassign("--verify", "--timeout", "0")...)
	expect(1, "The reassignment continues", `0/1 partitions.*MB`+erased, "partitions", reassign("--execute", "--throttle", "1")...)
	expect(0, "orders-0 is completed.\n\nClearing broker-level throttles", "", "", reassign("--execute", "--additional", "--throttle", "1000000000")...)

	c.Node(2).Stop()
	data := filepath.Join(c.Node(2).Dir(), "data")
	expect(0, "Nothing is wrong.", `Checking.*4\.\d MB`+erased, "", "storage", "check", data)
	var stderr strings.Builder
	if run(t.Context(), []string{"ottla", "storage", "check", data}, nil, io.Discard, &stderr); stderr.Len() > 0 {
		t.Errorf("without a terminal, standard error has %q", &stderr)
	}
}
