//go:build interop

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// Kafka's Java producer writes records with timestamps eight days old to a keep-forever topic and to
// a compacted one. All three nodes stop, and one starts long before it has a quorum. Kafka's Java
// consumer then reads every acknowledged record.
func TestFullStopAndStaggeredStart(t *testing.T) {
	const count = 2000
	c := start(t, servertest.Combined(t, 3, slices.Concat(settings, []string{"log.initial.task.delay.ms=200", "log.retention.check.interval.ms=200"})...))
	topics := map[string]map[string]*string{"forever": {"retention.ms": new("-1")}, "compacted": {"cleanup.policy": new("compact")}}
	acked := map[string]map[record]int{}
	for name, configs := range topics {
		if _, err := c.admin.CreateTopic(c.within(), 3, 3, configs, name); err != nil {
			t.Fatal(err)
		}
		out := servertest.Kafka(t, "org.apache.kafka.tools.VerifiableProducer", "--bootstrap-server", c.seeds(), "--topic", name, "--acks", "-1",
			"--max-messages", fmt.Sprint(count), "--repeating-keys", fmt.Sprint(count), "--message-create-time", fmt.Sprint(time.Now().AddDate(0, 0, -8).UnixMilli()))
		if acked[name] = records(out, "producer_send_success"); len(acked[name]) != count {
			t.Fatalf("%s: %d of %d records were acknowledged", name, len(acked[name]), count)
		}
	}
	c.brokers[0].server.Stop(t)
	c.brokers[1].server.Kill()
	c.brokers[2].server.Stop(t)

	c.brokers[2].launch(t)
	c.brokers[2].server.WaitFor(t, "Cannot reach a quorum leader") // after many retention checks
	c.brokers[1].restart(t)
	c.brokers[0].restart(t)
	c.whole()
	for name := range topics {
		out := servertest.Kafka(t, "org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", c.seeds(), "--topic", name, "--from-beginning",
			"--max-messages", fmt.Sprint(count), "--timeout-ms", "30000", "--formatter-property", "print.partition=true", "--formatter-property", "print.offset=true")
		for r := range acked[name] {
			if !strings.Contains(out, fmt.Sprintf("Partition:%d\tOffset:%d\t%s\n", r.Partition, r.Offset, r.Value)) {
				t.Fatalf("%s: %+v was acknowledged and is missing", name, r)
			}
		}
	}
}
