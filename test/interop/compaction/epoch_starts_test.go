//go:build interop

package compaction

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

// Broker 1 has a record at offset 1 that no other broker has. Broker 2 begins an epoch there, and compacts that offset
// away. Broker 3 copies the log and is killed. Kafka recovers its directory, leads, and makes broker 1 truncate.
func TestKafkaLeadsFromAdoptedEpochStarts(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 1, 3, "log.cleaner.backoff.ms=100", "log.initial.task.delay.ms=100",
		"broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500")
	var servers []*servertest.Server // by node id, after the controller
	var addresses []string
	for _, n := range slices.Concat(controllers, brokers) {
		n.Format(t)
		servers = append(servers, n.Launch(t))
	}
	for i, n := range brokers {
		servers[i+1].WaitFor(t, servertest.Started)
		addresses = append(addresses, n.Bootstrap)
	}
	tool := func(line string) (string, error) {
		return servertest.Ottla(t, append(strings.Fields(line), "--bootstrap-server", strings.Join(addresses, ","))...)
	}
	await := func(line, want string) {
		t.Helper()
		poll.Until(t, time.Minute, line+" prints "+want, func() bool {
			out, _ := tool(line)
			return strings.Contains(out, want)
		})
	}
	const describe, consume = "topics --describe --topic table", "console-consumer --topic table --partition 0 --exit-at-end --offset "
	out, err := tool("topics --create --topic table --replica-assignment 1:2:3 --config cleanup.policy=compact --config segment.ms=100 " +
		"--config min.cleanable.dirty.ratio=0.001")
	if err != nil {
		t.Fatal(err, out)
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.MetadataMinAge(100*time.Millisecond), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	put := func(key, value string) {
		t.Helper()
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "table", Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	put("key", "shared")
	servers[3].Stop(t)
	servers[2].Stop(t)
	put("key", "diverged")
	servers[1].Stop(t)
	second := brokers[1].Start(t)
	await("leader-election --election-type unclean --topic table --partition 0", "")
	await(describe, "Leader: 2")
	put("traffic", "first")
	poll.Until(t, time.Minute, "compaction removes offset 1", func() bool {
		put("traffic", "later")
		out, err := tool(consume + "0")
		return err == nil && !strings.Contains(out, "first")
	})
	third := brokers[2].Start(t)
	second.WaitForMatch(t, `Expanded ISR.*table-0`)
	second.Stop(t)
	await(describe, "Leader: 3")
	third.Kill()
	if err := os.Remove(filepath.Join(brokers[2].Data, "recovery-point-offset-checkpoint")); err != nil { // Kafka recovers every segment
		t.Fatal(err)
	}

	kafka := brokers[2].StartKafka(t)
	put("traffic", "under Kafka")
	brokers[0].Start(t)
	poll.Until(t, time.Minute, "broker 1 joins the ISR", func() bool {
		out, _ := tool(describe)
		return strings.Contains(out, "Isr: 1,3") || strings.Contains(out, "Isr: 3,1")
	})
	kafka.Stop(t)
	await(describe, "Leader: 1")
	out, err = tool(consume + "0")
	if err != nil || !strings.Contains(out, "shared") || !strings.Contains(out, "under Kafka") || strings.Contains(out, "diverged") {
		t.Errorf("broker 1 serves %q (%v), want the shared value and Kafka's, but not the diverged one", out, err)
	}
}
