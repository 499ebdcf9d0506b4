package console

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestHungDiskShowsEverywhere(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Controllers: 1}, "ottla.http.listener=127.0.0.1:0")
	v := openConsole(t, c, "127.0.0.1:0")
	monitor := visitor{t: t, url: "http://" + c.Nodes[0].HTTP(), transport: v.transport, header: http.Header{}}
	client := shop.Client(t, c.BootstrapServers())
	shop.CreateTopic(t, client, "orders", 1)
	shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	monitor.await("/metrics", "ottla_scrape_complete 1", `ottla_conditions{kind="disk_stalled"} 0`, "kafka_log_log_size{")

	v.lab("hang disk", 1)
	produced := make(chan error, 1)
	client.Produce(t.Context(), &kgo.Record{Topic: "orders"}, func(_ *kgo.Record, err error) { produced <- err })
	monitor.await("/metrics", "ottla_scrape_complete 0", `ottla_conditions{kind="disk_stalled"} 1`)
	monitor.expect(http.StatusServiceUnavailable, "/readyz", nil)
	v.await("/problems", "Node 1: Writes to a log directory hang", "an append has hung for")
	for _, topic := range [][]string{{"problems"}, {"broker", "1"}} {
		awaitExplained(t, c, topic, "Node 1: Writes to a log directory hang", "Check the disk")
	}

	v.lab("heal disk", 1)
	shop.Check(t, <-produced) // the only replica has kept its leadership
	monitor.await("/metrics", "ottla_scrape_complete 1", `ottla_conditions{kind="disk_stalled"} 0`)
	awaitExplained(t, c, []string{"problems"}, "No conditions on nodes: 1,101.")
}

func TestHazardsShowAfterAStart(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Controllers: 1}, "min.insync.replicas=2")
	v := openConsole(t, c, "127.0.0.1:0")
	v.await("/", "Healthy")
	tool(t, c, "configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config", "min.insync.replicas=1")
	v.lab("stop", 1)
	v.await("/lab", `value="start"`)
	shop.Check(t, os.Mkdir(filepath.Join(c.Nodes[0].Dir, "data", "old-0.0123456789abcdef0123456789abcdef-stray"), 0o755))
	v.lab("start", 1)
	v.await("/problems", "min.insync.replicas=2 in this broker", "the cluster-wide value is 1", "stray logs: 1")
	tool(t, c, "configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config", "min.insync.replicas=2")
	v.await("/", "Healthy")
}

func TestProblemsNameAFencedBroker(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1})
	openConsole(t, c, "127.0.0.1:0").lab("stop", 2)
	awaitExplained(t, c, []string{"problems"}, "Node 2 gave no report: it is fenced", "No conditions on nodes: 1,101.")
}

func tool(t *testing.T, c *cluster.Cluster, args ...string) string {
	t.Helper()
	var out strings.Builder
	if code := cli.Main(append([]string{"ottla"}, append(args, "--bootstrap-server", c.BootstrapServers())...), nil, &out, &out); code != 0 {
		t.Fatalf("%v: exit code %d\n%s", args, code, &out)
	}
	return out.String()
}

func awaitExplained(t *testing.T, c *cluster.Cluster, args []string, texts ...string) {
	t.Helper()
	shop.Eventually(t, func() error {
		out := tool(t, c, append([]string{"explain"}, args...)...)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Errorf("explain %v lacks %q:\n%s", args, text, out)
			}
		}
		return nil
	})
}

// printed returns a tool's output, whatever its exit code.
func printed(bootstrap string, args ...string) string {
	var out strings.Builder
	cli.Main(slices.Concat([]string{"ottla"}, args, []string{"--bootstrap-server", bootstrap}), nil, &out, &out)
	return out.String()
}
