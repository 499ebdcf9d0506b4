package mirror

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/dump"
	"github.com/ottla-io/ottla/ottlatest"
)

// TestManualFailback runs the manual's procedure after a failover that has left a record behind.
func TestManualFailback(t *testing.T) {
	t.Parallel()
	old, standby := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Topic("orders", 1)), ottlatest.Start(t, ottlatest.Brokers(1))
	words := strings.NewReplacer("new:9092", standby.BootstrapServers(), "old:9092", old.BootstrapServers(), "'", "", "promote", "promote --quiet-time 0s")
	run := func(lines string, texts ...string) {
		t.Helper()
		var output string
		for line := range strings.Lines(lines) {
			code, out := mirror(t, strings.Fields(words.Replace(line))[2:]...)
			if t.Log(line + out); code != 0 {
				t.Fatalf("exit code %d", code)
			}
			output += out
		}
		for _, text := range texts {
			if !strings.Contains(output, text) {
				t.Fatalf("the output lacks %q", text)
			}
		}
	}
	produce(t, newClient(t, old), "orders", "a=1", "b=1")
	run("ottla mirror create --bootstrap-server new:9092 --mirror main --source old:9092 --topics .*")
	awaitRecords(t, standby, "orders", 2)
	run("ottla mirror failover --bootstrap-server new:9092 --mirror main")
	produce(t, newClient(t, old), "orders", "c=left-behind")
	produce(t, newClient(t, standby), "orders", "d=1", "e=1")

	blocks := manualBlocks(t, "Fail back")
	run(blocks[0], "orders-0 keeps offsets 0 to 1, and sets aside offsets 2 to 2", "Changed nothing", "Warning: consumers no longer get those records")
	awaitRecords(t, old, "orders", 4)

	args := strings.Fields(blocks[1])[2:]
	last := &args[len(args)-1]
	files, err := filepath.Glob(filepath.Join(old.Brokers()[0].Dir(), "data", strings.TrimPrefix(*last, "/var/lib/ottla/")))
	must(t, err)
	*last = strings.Join(files, ",")
	var out strings.Builder
	cmd := dump.NewDumpLog(&command.Streams{Out: &out, Err: &out})
	cmd.SetArgs(args)
	if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), "left-behind") || strings.Contains(out.String(), "key: b") {
		t.Fatalf("dump-log of %q: %v\n%s", files, err, out.String())
	}

	run(blocks[2], "1 equal", "Topics now writable: 1")
	if r := produce(t, newClient(t, old), "orders", "f=1"); r.Offset != 4 {
		t.Errorf("the first new record has offset %d", r.Offset)
	}
	run(blocks[3], "Offsets to set aside: 0")
	awaitRecords(t, standby, "orders", 5)
}
