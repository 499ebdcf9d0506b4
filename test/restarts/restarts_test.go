package restarts

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/console/shop"
	_ "github.com/ottla-io/ottla/test/interop/servertest" // which hides the developer's cluster
)

// expect runs ottla, and checks its exit code and its output.
func expect(t *testing.T, code int, args, input string, texts ...string) {
	t.Helper()
	shop.Check(t, try(code, args, input, texts...))
}

func try(code int, args, input string, texts ...string) error {
	var out strings.Builder
	got := cli.Main(strings.Fields("ottla "+args), strings.NewReader(input), &out, &out)
	for _, text := range append(texts, "") {
		if got != code || !strings.Contains(out.String(), text) {
			return fmt.Errorf("ottla %s: want exit code %d and %q, got %d:\n%s", args, code, text, got, &out)
		}
	}
	return nil
}

func TestSafeToStopABroker(t *testing.T) {
	t.Parallel()
	// The dead broker below stays in the ISR, as it does under a Kafka controller.
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.Topic("orders", 1), ottlatest.Setting("min.insync.replicas", "2"),
		ottlatest.Setting("ottla.broker.early.fencing.enable", "false"), ottlatest.Setting("broker.session.timeout.ms", "60000"))
	at := " --bootstrap-server " + c.Node(1).Addr()
	check := "cluster safe-to-stop" + at + " --id "
	expect(t, 0, check+"1 --wait", "") // until the followers have created their logs
	expect(t, 0, check+"1", "", "Node 1 is safe to stop.")
	expect(t, 1, check+"101", "", "three or more voters")
	expect(t, 1, check+"7 --wait", "", "no broker, voter or running controller with this id")
	expect(t, 1, check+"1 --timeout 1s", "", "--timeout needs --wait")
	expect(t, 1, "cluster safe-to-stop"+at, "", "--id")

	expect(t, 0, "topics --create --topic single --replica-assignment 2"+at, "")
	shop.Eventually(t, func() error { return try(0, "topics --describe --topic single"+at, "", "Leader: 2") })
	expect(t, 1, check+"2", "", "single-0: broker 2 has the only replica")
	expect(t, 0, check+"2 --ignore-topic sin.*", "", "ignored partitions need the node: single-0")

	c.Node(3).Stop()
	c.AwaitISR("orders", 0, c.Node(1), c.Node(2))
	shop.Eventually(t, func() error { return try(0, "topics --describe --under-replicated-partitions"+at, "", "orders") })
	expect(t, 0, check+"3", "")
	expect(t, 1, check+"1", "", "orders-0: min.insync.replicas is 2, and 1 would be in sync; waiting for broker 3")
	waited := make(chan error)
	go func() { waited <- try(0, check+"1 --wait", "", "Node 1 is safe to stop.") }()
	c.Node(3).Start()
	shop.Check(t, <-waited)

	c.Node(3).Kill()
	expect(t, 1, check+"1", "", "waiting for broker 3", "broker 3 does not list its logs")
	expect(t, 1, check+"1 --wait --timeout 100ms", "")
	expect(t, 0, "configs --alter --topic orders --add-config min.insync.replicas=1"+at, "")
	expect(t, 0, check+"1 --wait", "")
}

func TestSafeToStopAVoter(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Controllers(3))
	check := "cluster safe-to-stop --bootstrap-server " + c.BootstrapServers() + " --id "
	expect(t, 0, check+"101 --wait", "")
	leader := c.ActiveController().ID()
	dead := 101 + (leader-100)%3
	c.Node(dead).Kill()
	expect(t, 1, fmt.Sprint(check, leader), "", fmt.Sprint("voter ", dead, " does not fetch"))
	expect(t, 0, fmt.Sprint(check, dead, " --wait"), "")
}

func TestSafeToStopNeedsACLs(t *testing.T) {
	t.Parallel()
	options := []ottlatest.Option{ottlatest.Brokers(2), ottlatest.Topic("orders", 1)}
	grants := []struct {
		user, operation string
		on              ottlatest.Resource
		missing         string
	}{
		{"none", "Read", ottlatest.OnGroup("g"), "needs Describe on the cluster"},
		{"cluster", "Describe", ottlatest.OnCluster(), "describe topic orders: TOPIC_AUTHORIZATION_FAILED"},
		{"topics", "Describe", ottlatest.OnTopic("*"), "settings of topic orders: TOPIC_AUTHORIZATION_FAILED"},
		{"all", "DescribeConfigs", ottlatest.OnTopic("*"), ""},
	}
	for i, g := range grants { // each user also has the grants of those before
		options = append(options, ottlatest.User(g.user, "secret"))
		for _, earlier := range grants[:i+1] {
			options = append(options, ottlatest.Allow(g.user, earlier.operation, earlier.on))
		}
	}
	c := ottlatest.Start(t, options...)
	for _, g := range grants {
		file := filepath.Join(t.TempDir(), "client.properties")
		shop.Check(t, os.WriteFile(file, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
			`org.apache.kafka.common.security.plain.PlainLoginModule required username="%s" password="secret";`, g.user), 0o600))
		code := min(len(g.missing), 1)
		expect(t, code, "cluster safe-to-stop --id 1 --wait -c "+file+" -b "+c.BootstrapServers(), "", g.missing)
	}
}

func startCluster(t *testing.T, insyncTimeout string, more ...cluster.Setting) *cluster.Cluster {
	t.Helper()
	c, err := cluster.New(cluster.Options{
		Dir: t.TempDir(), Brokers: 2, Controllers: 1, Logger: func(*cluster.Node) *slog.Logger { return slog.New(slog.DiscardHandler) },
		Settings: append([]cluster.Setting{
			{Key: "ottla.http.listener", Value: "127.0.0.1:0"}, {Key: "ottla.insync.timeout.ms", Value: insyncTimeout},
			{Key: "replica.fetch.wait.max.ms", Value: "50"},
		}, more...),
	})
	shop.Check(t, err)
	t.Cleanup(c.Close)
	shop.Check(t, c.Start())
	return c
}

// await waits until a route responds with a text.
func await(t *testing.T, n *cluster.Node, route, want string) {
	t.Helper()
	shop.Eventually(t, func() error { return probe(t, n, route, want) })
}

func probe(t *testing.T, n *cluster.Node, route, want string) error {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTP()+route, nil)
	shop.Check(t, err)
	resp, err := http.DefaultClient.Do(req)
	shop.Check(t, err)
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if !strings.Contains(string(text), want) || (resp.StatusCode == http.StatusOK) != (want == "ready") {
		return fmt.Errorf("node %d, %s: want %q, got %s: %s", n.ID, route, want, resp.Status, text)
	}
	return nil
}

// restartBehind restarts broker 2 with a replica of orders that a throttle keeps from catching up.
func restartBehind(t *testing.T, c *cluster.Cluster) (at string) {
	t.Helper()
	at = " --bootstrap-server " + c.Nodes[0].Addr
	expect(t, 0, "topics --create --topic orders --replica-assignment 1:2 --config leader.replication.throttled.replicas=*"+at, "")
	expect(t, 0, "configs --alter --broker 1 --add-config leader.replication.throttled.rate=0"+at, "")
	c.Nodes[1].Stop()
	expect(t, 0, "console-producer --topic orders"+at, "record\n")
	shop.Check(t, c.Nodes[1].Start())
	await(t, c.Nodes[1], "/readyz", "ready")
	return at
}

func TestInSyncWaitsForReplicas(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "600000")
	await(t, c.Nodes[2], "/insyncz", "ready")
	at, follower := restartBehind(t, c), c.Nodes[1]
	shop.Check(t, probe(t, follower, "/insyncz", "1 replicas are not in sync yet: [orders-0]"))
	ready := "ready --override ottla.http.listener=" + follower.HTTP() + " " + filepath.Join(follower.Dir, "server.properties")
	expect(t, 0, ready, "")
	expect(t, 1, ready+" --in-sync", "", "orders-0")
	expect(t, 0, "configs --alter --broker 1 --delete-config leader.replication.throttled.rate"+at, "")
	expect(t, 0, ready+" --in-sync --wait 1m", "")

	// In a cold start, the first broker does not wait for a partition that only another can lead.
	follower.Stop()
	c.Nodes[0].Stop()
	shop.Check(t, follower.Start())
	await(t, follower, "/insyncz", "ready")

	// It stays ready when that partition gets a leader and the replica is behind.
	at2 := " --bootstrap-server " + follower.Addr
	expect(t, 0, "configs --alter --topic orders --add-config follower.replication.throttled.replicas=*"+at2, "")
	expect(t, 0, "configs --alter --broker 2 --add-config follower.replication.throttled.rate=0"+at2, "")
	shop.Check(t, c.Nodes[0].Start())
	shop.Eventually(t, func() error { return try(0, "topics --describe --topic orders"+at2, "", "Leader: 1") })
	shop.Check(t, probe(t, follower, "/insyncz", "ready"))
}

func TestInSyncGivesUpWithoutProgress(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "200")
	at := restartBehind(t, c)
	shop.Check(t, probe(t, c.Nodes[1], "/insyncz", "orders-0"))
	await(t, c.Nodes[1], "/insyncz", "ready")
	expect(t, 0, "topics --describe --under-replicated-partitions"+at, "", "orders")

	// The command does not give up, because its caller would go on to stop the next broker.
	ready := "ready --in-sync --override ottla.http.listener=" + c.Nodes[1].HTTP() + " " + filepath.Join(c.Nodes[1].Dir, "server.properties")
	expect(t, 1, ready, "", "orders-0")
	shop.Check(t, probe(t, c.Nodes[1], "/insyncz", "ready"))
	expect(t, 0, "configs --alter --broker 1 --delete-config leader.replication.throttled.rate"+at, "")
	expect(t, 0, ready+" --wait 1m", "")
}
