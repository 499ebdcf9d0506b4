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
	g := newGuide(t, old, standby, "")
	produceOrders(t, newClient(t, old))
	g.run("ottla mirror create --bootstrap-server new:9092 --mirror main --source old:9092 --topics .*")
	awaitRecords(t, standby, "orders", 1000)
	g.run("ottla mirror failover --bootstrap-server new:9092 --mirror main")
	produce(t, newClient(t, old), "orders", "c=left-behind")
	produce(t, newClient(t, standby), "orders", "d=1", "e=1")

	g.run("ottla mirror apply-retention --bootstrap-server new:9092 --mirror main")
	blocks := page(t, "fail-back.md")
	if out := g.follow(blocks[0]); !strings.Contains(out, "Changed nothing") {
		t.Errorf("the preview prints:\n%s", out)
	}
	if out := g.follow(blocks[1]); !strings.Contains(out, "Warning: consumers no longer get those records") {
		t.Errorf("the failback does not warn:\n%s", out)
	}
	awaitRecords(t, old, "orders", 1002)

	_, remote, _ := strings.Cut(blocks[2].Text, "ottla dump-log")
	args := strings.Fields(strings.Trim(remote, "'\"\n"))
	last := &args[len(args)-1]
	files, err := filepath.Glob(filepath.Join(old.Brokers()[0].Dir(), "data", strings.TrimPrefix(*last, "/var/lib/ottla/")))
	must(t, err)
	*last = strings.Join(files, ",")
	var out strings.Builder
	cmd := dump.NewDumpLog(&command.Streams{Out: &out, Err: &out})
	cmd.SetArgs(args)
	if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), "left-behind") || strings.Contains(out.String(), "payload: order-") {
		t.Fatalf("dump-log of %q: %v\n%s", files, err, out.String())
	}

	if out := g.follow(blocks[3]); !strings.Contains(out, "Topics now writable: 1") {
		t.Errorf("the promotion prints:\n%s", out)
	}
	if r := produce(t, newClient(t, old), "orders", "f=1"); r.Offset != 1002 {
		t.Errorf("the first new record has offset %d", r.Offset)
	}
	g.run(blocks[4].Text, "Offsets to set aside: 0")
	awaitRecords(t, standby, "orders", 1003)
}
