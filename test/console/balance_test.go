package console

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
)

func TestBalancePage(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1}, "ottla.http.listener=127.0.0.1:0", "ottla.balancer.interval.ms=100",
		"ottla.balancer.bytes.per.second=1024", "ottla.balancer.max.disk.percent=100", "replica.fetch.max.bytes=100000",
		"replica.fetch.wait.max.ms=50")
	v := openConsole(t, c, "127.0.0.1:0")
	tool(t, c, "topics", "--create", "--topic", "orders", "--replica-assignment", "1,1")
	client := shop.Client(t, c.BootstrapServers(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range int32(8) {
		record := &kgo.Record{Topic: "orders", Partition: i % 2, Value: []byte(strings.Repeat("x", 250_000))}
		shop.Check(t, client.ProduceSync(t.Context(), record).FirstErr())
	}
	v.await("/balance", "Continuous balancing is off", "2.0 MB", "No replica is moving")
	v.await("/balance.json", `"Replicas":2,"Leaders":2,"SizeSkew":"+100%"`, `"SizeSkew":"-100%"`)

	setDefault := func(setting string) {
		tool(t, c, "configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config", setting)
	}
	setDefault("ottla.balancer.enable=true")
	v.await("/balance", "has 1 move running", "kB of 1.0 MB", "the balancer, to even out")
	v.await("/balance.json", `"Throttle":1024`)
	monitor := visitor{t: t, url: "http://" + c.Nodes[2].HTTP(), transport: v.transport, header: v.header}
	monitor.await("/metrics", `ottla_balancer_moves{state="running"} 1`)
	setDefault("ottla.balancer.bytes.per.second=100000000")
	v.await("/balance", "has nothing to move", "No replica is moving", "±0%")
	monitor.await("/metrics", `ottla_balancer_moves_ended_total{outcome="completed"} 1`)

	plan := filepath.Join(t.TempDir(), "plan.json")
	const move = `{"topic": "orders", "partition": %d, "replicas": [1]}`
	shop.Check(t, os.WriteFile(plan, fmt.Appendf(nil, `{"partitions": [`+move+`,`+move+`]}`, 0, 1), 0o600))
	tool(t, c, "reassign-partitions", "--execute", "--reassignment-json-file", plan, "--throttle", "1")
	v.await("/balance", "while an operator is moving replicas", "<td>an operator</td>", "1 B/s</td>")
	setDefault("ottla.balancer.enable=false")
	v.await("/balance", "An operator is moving")
	v.lacks("/balance", "ottla rebalance")
	setDefault("ottla.balancer.enable=true")
	setDefault("ottla.balancer.interval.ms=200")
	tool(t, c, "reassign-partitions", "--execute", "--additional", "--reassignment-json-file", plan, "--throttle", "100000000")
	v.await("/balance", "emptied", "has nothing to move")

	v.lab("kill", 2)
	v.await("/balance", "fenced")
}
