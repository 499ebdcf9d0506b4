//go:build interop

package rebalance

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// Broker 1 runs Kafka, and brokers 2 and 3 run Ottla. Each topic has one replica, and min.insync.replicas is 2.
func TestToolsProtectPartitionsBelowMinISROnKafka(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 1, 3, "min.insync.replicas=2")
	for _, n := range []*servertest.Cluster{controllers[0], brokers[1], brokers[2]} {
		n.Format(t)
		n.Start(t)
	}
	brokers[0].Format(t)
	brokers[0].StartKafka(t)
	expect := func(succeeds bool, text, args string) string {
		t.Helper()
		out, err := servertest.Ottla(t, append(strings.Fields(args), "--bootstrap-server", brokers[0].Bootstrap)...)
		if (err == nil) != succeeds || !strings.Contains(out, text) {
			t.Fatalf("%s: %v, want %q in:\n%s", args, err, text, out)
		}
		return out
	}
	reassign := func(topic, replicas string) string {
		file := filepath.Join(t.TempDir(), "plan.json")
		must(t, os.WriteFile(file, []byte(`{"partitions":[{"topic":"`+topic+`","partition":0,"replicas":[`+replicas+`]}]}`), 0o644))
		return expect(true, "Successfully started", "reassign-partitions --execute --additional --reassignment-json-file "+file)
	}
	for topic, broker := range map[string]string{"raised": "1", "warned": "1", "safe": "2"} {
		expect(true, "Created", "topics --create --topic "+topic+" --replica-assignment "+broker)
	}

	const raise = "rebalance --topic raised --replication-factor 2 --max-disk-use 100"
	expect(false, "and broker 1 may run Kafka", raise)
	expect(false, "--topic raised --add-config min.insync.replicas=1", raise+" --execute")
	expect(true, "", "configs --alter --topic raised --add-config min.insync.replicas=1")
	if out := reassign("warned", "2"); !strings.Contains(out, "Warning: the replication factor of warned-0") {
		t.Error("no warning for a move from Kafka:", out)
	}
	if out := reassign("safe", "3"); strings.Contains(out, "Warning") {
		t.Error("a warning for a move between Ottla's brokers:", out)
	}
	expect(true, "Done", raise+" --execute")
}
