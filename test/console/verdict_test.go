package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// opinion is a verdict with its findings, each as "SEVERITY KIND NODE PARTITIONS EXAMPLES".
type opinion struct {
	status   string
	findings []string
}

func (o *opinion) add(severity, kind string, node *int32, partitions int, examples []string) {
	id := "-"
	if node != nil {
		id = fmt.Sprint(*node)
	}
	o.findings = append(o.findings, fmt.Sprint(severity, " ", kind, " ", id, " ", partitions, " ", examples))
}

func (o opinion) String() string { return o.status + "\n" + strings.Join(o.findings, "\n") }

func opinionOfHealth(t *testing.T, bootstrap string) (o opinion) {
	var out, errs strings.Builder
	cli.Main([]string{"ottla", "health", "--json", "--timeout", "1500ms", "--bootstrap-server", bootstrap}, nil, &out, &errs)
	var report struct {
		Status   string
		Findings []struct {
			Severity, Kind string
			Node           *int32
			Partitions     struct{ Total int }
			Examples       []string
		}
	}
	shop.Check(t, json.Unmarshal([]byte(out.String()), &report))
	o.status = report.Status
	for _, f := range report.Findings {
		o.add(f.Severity, f.Kind, f.Node, f.Partitions.Total, f.Examples)
	}
	return o
}

type partitionName struct {
	Topic     string
	Partition int32
}

func (p partitionName) String() string { return fmt.Sprint(p.Topic, "-", p.Partition) }

func opinionOfConsole(v visitor) (o opinion) {
	page := data[struct {
		Status   string
		Problems []struct {
			Severity, Kind string
			Node           *int32
			Affected       struct {
				Partitions int
				Examples   []partitionName
			}
		}
	}](v, "/problems.json")
	o.status = page.Status
	for _, p := range page.Problems {
		var examples []string
		for _, e := range p.Affected.Examples {
			examples = append(examples, e.String())
		}
		o.add(p.Severity, p.Kind, p.Node, p.Affected.Partitions, examples)
	}
	return o
}

// awaitAgreement waits until health and the console both give a verdict and the same findings, of which one starts with a text.
func awaitAgreement(t *testing.T, v visitor, bootstrap, status, finding string) {
	t.Helper()
	poll.UntilSuccess(t, time.Minute, "the same verdict", func() error {
		ofHealth, ofConsole := opinionOfHealth(t, bootstrap), opinionOfConsole(v)
		hasFinding := finding == "" || slices.ContainsFunc(ofHealth.findings, func(f string) bool { return strings.HasPrefix(f, finding) })
		if ofHealth.String() != ofConsole.String() || ofHealth.status != status || !hasFinding {
			return fmt.Errorf("want %s with %q.\nhealth says %s\nThe console says %s", status, finding, ofHealth, ofConsole)
		}
		t.Log(ofHealth)
		return nil
	})
}

// keepWriting writes to the first partition of each topic until the test ends, since only a write finds out that a disk hangs.
func keepWriting(t *testing.T, bootstrap string, topics ...string) {
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	for _, topic := range topics {
		client := shop.Client(t, bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		writers.Go(func() {
			for admin.Sleep(t.Context(), 200*time.Millisecond) == nil {
				client.TryProduce(context.Background(), &kgo.Record{Topic: topic}, nil)
			}
		})
	}
}

// startForFaults starts three brokers and three controllers. Broker 3 leads a topic with one replica, and one with three.
func startForFaults(t *testing.T) (*cluster.Cluster, visitor) {
	c := startCluster(t, cluster.Options{Brokers: 3, Controllers: 3}, "broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=300", "replica.lag.time.max.ms=4000")
	tool(t, c, "topics", "--create", "--topic", "solo", "--replica-assignment", "3")
	tool(t, c, "topics", "--create", "--topic", "triple", "--replica-assignment", "3:1:2")
	keepWriting(t, c.BootstrapServers(), "solo", "triple")
	v := openConsole(t, c, "127.0.0.1:0")
	awaitAgreement(t, v, c.BootstrapServers(), "healthy", "")
	return c, v
}

func TestHealthAndTheConsoleAgreeOnEachFault(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	const down, silent = "outage broker_down 3 2 [solo-0 triple-0]", "degraded voter_behind NODE 0"
	for _, f := range []struct{ fault, repair, ofBroker, ofController string }{
		{"kill", "start", down, silent},
		{"stop", "start", down, silent},
		{"freeze", "thaw", down, silent},
		{"isolate", "reconnect", down, silent},
		{"hang disk", "heal disk", "outage disk_stalled 3 2 [solo-0 triple-0]", "degraded disk_stalled NODE 0"},
		{"fill disk", "heal disk", "outage disk_full 3 2 [solo-0 triple-0]", "degraded disk_full NODE 0"},
	} {
		t.Run(f.fault, func(t *testing.T) {
			t.Parallel()
			c, v := startForFaults(t)
			try := func(node int32, finding string) {
				t.Helper()
				v.lab(f.fault, node)
				awaitAgreement(t, v, c.BootstrapServers(), "unhealthy", strings.ReplaceAll(finding, "NODE", fmt.Sprint(node)))
				v.await("/", "Unhealthy")
				if node == 3 {
					v.await("/brokers/3", `href="/topics/solo/0"`, `href="/problems/partitions?of=`)
				}
				shop.Eventually(t, func() error { // a shutdown takes a moment
					if r := v.send("/lab", action(f.repair, node)); r.status != http.StatusSeeOther {
						return fmt.Errorf("%s: %s", f.repair, r.body)
					}
					return nil
				})
				awaitAgreement(t, v, c.BootstrapServers(), "healthy", "")
			}
			try(3, f.ofBroker)
			active := data[struct{ Leader int32 }](v, "/overview.json").Leader
			try(101+(active-100)%3, f.ofController)
			try(active, f.ofController)
		})
	}
}

func TestADamagedLogIsNamedByBoth(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1})
	v := openConsole(t, c, "127.0.0.1:0")
	tool(t, c, "topics", "--create", "--topic", "solo", "--replica-assignment", "2")
	client := shop.Client(t, c.BootstrapServers())
	for range 20 {
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "solo", Value: []byte("v")}).FirstErr())
	}
	v.lab("stop", 2)
	v.await("/lab", `value="corrupt"`)
	v.lab("corrupt", 2)
	v.lab("start", 2)
	awaitAgreement(t, v, c.BootstrapServers(), "unhealthy", "degraded damaged_replica 2 1 [solo-0]")
}

func TestAFullDiskNamesItsPartitions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Controllers: 1}, "ottla.http.listener=127.0.0.1:0")
	v := openConsole(t, c, "127.0.0.1:0")
	shop.CreateTopic(t, shop.Client(t, c.BootstrapServers()), "orders", 60)
	v.await("/topics/orders/59", "in sync")
	v.lab("fill disk", 1)
	awaitAgreement(t, v, c.BootstrapServers(), "unhealthy", "outage disk_full 1 60 [orders-0 ")
	for _, path := range []string{"/", "/problems", "/brokers/1"} {
		v.await(path, "60 unwritable", `href="/problems/partitions?of=disk_full-1"`)
	}
	v.await("/brokers", ">outage<")
	v.await("/topics", "60 unwritable")
	v.await("/topics/orders/59", ">unwritable<")
	v.await("/problems/partitions?of=disk_full-1", "orders-49<")
	v.lab("heal disk", 1)
	v.await("/problems/partitions?of=disk_full-1", "No partition has this problem")

	v.lab("fill disk", 101)
	awaitAgreement(t, v, c.BootstrapServers(), "unhealthy", "degraded disk_full 101 0")
	v.lacks("/problems", "producers")
	monitor := visitor{t: t, url: "http://" + c.Nodes[1].HTTP(), transport: v.transport, header: http.Header{}}
	monitor.await("/metrics", "ottla_log_directory_usable_bytes{")
}

func loginOf(user, password string) url.Values {
	return url.Values{"user": {user}, "password": {password}}
}

func TestWithoutAQuorumTheConsoleClaimsNothing(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Controllers: 3, Security: cluster.Security{SASL: true, ACLs: true, Users: map[string]string{"admin": "secret", "ops": "secret"}}})
	v := openConsole(t, c, "127.0.0.1:0")
	if body := v.expect(http.StatusUnauthorized, "/login", loginOf("<admin>", "wrong")).body; !strings.Contains(body, `value="&lt;admin&gt;"`) {
		t.Errorf("the form has lost the user's name:\n%s", body)
	}
	admin := v.logIn("admin", "secret")
	tool(t, c, "configs", "--alter", "--user", "later", "--add-config", "SCRAM-SHA-512=[password=secret]", "--command-config", c.ClientFile())
	v.logIn("later", "secret")
	ops := v.logIn("ops", "secret")
	admin.await("/", "Healthy")
	c.Kill()
	admin.await("/overview.json", `"Status":"unhealthy"`, `"Leader":-1`, `"no_active_controller"`)
	admin.lab("start", 101)
	shop.Eventually(t, func() error {
		if r := v.send("/login", loginOf("later", "secret")); r.status != http.StatusServiceUnavailable || !strings.Contains(r.body, "cannot check the password now") {
			return fmt.Errorf("the login ends with status %d:\n%s", r.status, r.body)
		}
		return nil
	})
	ops.refuses(http.StatusServiceUnavailable, "/topics", "cannot check your rights now")
}
