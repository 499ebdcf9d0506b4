package manual

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/support/thorough"
)

// TestUpgradePage follows docs/guide/upgrade.md on three secured nodes, from the binary that OTTLA_EARLIER names
// to this version and back. An application writes meanwhile, and must find each record once, in order.
func TestUpgradePage(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	earlier := os.Getenv("OTTLA_EARLIER")
	if earlier == "" {
		thorough.Lacks(t, "set OTTLA_EARLIER to the binary of an earlier release, as .ci/release manual does")
	}
	w := newWalkthrough(t, true)
	w.manual = true // the earlier release may lack --found-or-join
	for id := 1; id <= 3; id++ {
		w.installBinary(id, earlier)
	}
	w.setUp()
	w.checkLogin()
	stopWriting := w.keepWriting()
	for _, binary := range []string{w.current, earlier} {
		for id := 1; id <= 3; id++ {
			w.installBinary(id, binary)
			w.upgrade(id)
		}
	}
	want := "first-order\n" + stopWriting()
	read := w.application("console-consumer", "--from-beginning", "--group", "orders-app", "--timeout-ms", "10000")
	if got, err := read.Output(); string(got) != want {
		t.Errorf("read %d records, which are not the %d that were written (%v)", strings.Count(string(got), "\n"), strings.Count(want, "\n"), err)
	}
	t.Logf("%d records", strings.Count(want, "\n"))
}

// upgrade restarts a node by hand, on its installed binary.
func (w *walkthrough) upgrade(id int) {
	w.await(id, strings.Replace(w.block("Upgrade", 0), " --node-certificate", "", 1), "Nothing blocks")
	w.stopSafely(id)
	w.run(id, startInSync)
}

// application returns a tool of this version that uses the topic orders as the user shop.
func (w *walkthrough) application(tool string, flags ...string) *exec.Cmd {
	servers := w.localize(1, "kafka-1:9094,kafka-2:9094,kafka-3:9094")
	args := []string{tool, "--bootstrap-server", servers, "--command-config", w.path(1, "shop.properties"), "--topic", "orders"}
	cmd := exec.CommandContext(w.t.Context(), w.path(4, "bin/ottla"), append(args, flags...)...)
	cmd.Stderr = w.t.Output()
	return cmd
}

// keepWriting starts a producer. stop waits until all its records are acknowledged, and returns them.
func (w *walkthrough) keepWriting() (stop func() string) {
	cmd := w.application("console-producer", "--request-required-acks", "all", "--message-send-max-retries", "1000")
	input, err := cmd.StdinPipe()
	check(w.t, err)
	check(w.t, cmd.Start())
	stopping, written := make(chan struct{}), make(chan string, 1)
	go func() {
		var all strings.Builder
		defer func() { written <- all.String() }()
		defer input.Close()
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for n := 0; ; n++ {
			select {
			case <-stopping:
				return
			case <-w.t.Context().Done():
				return
			case <-tick.C:
				fmt.Fprintln(io.MultiWriter(&all, input), "order", n)
			}
		}
	}()
	return func() string {
		close(stopping)
		records := <-written
		check(w.t, cmd.Wait())
		return records
	}
}
