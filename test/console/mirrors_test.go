package console

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
)

const sourceSecret = "correct-horse"

func sourceConfig(t *testing.T, lines ...string) string {
	path := filepath.Join(t.TempDir(), "source.properties")
	shop.Check(t, os.WriteFile(path, []byte("security.protocol=SASL_PLAINTEXT\n"+strings.Join(lines, "\n")), 0o600))
	return path
}

func plainLogin(password string) string {
	return "sasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required " +
		`username="admin" password="` + password + `";`
}

// startSource starts a cluster whose password is sourceSecret, with a record in each of two topics.
func startSource(t *testing.T) (*cluster.Cluster, *kgo.Client) {
	c := startCluster(t, cluster.Options{Brokers: 1, Security: cluster.Security{SASL: true, Users: map[string]string{"admin": sourceSecret}}})
	client := shop.Client(t, c.BootstrapServers(), kgo.SASL(plain.Auth{User: "admin", Pass: sourceSecret}.AsMechanism()))
	for _, topic := range []string{"orders", "payroll"} {
		shop.CreateTopic(t, client, topic, 1)
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	}
	return c, client
}

func TestMirrorsPage(t *testing.T) {
	t.Parallel()
	old, source := startSource(t)
	const password = "hunter2"
	users := map[string]string{"admin": password, "ops": password}
	c := startCluster(t, cluster.Options{Brokers: 1, Security: cluster.Security{SASL: true, ACLs: true, Users: users}}, "ottla.http.listener=127.0.0.1:0")
	v := openConsole(t, c, "127.0.0.1:0")
	admin, ops := v.logIn("admin", password), v.logIn("ops", password)
	run := func(args ...string) { tool(t, c, append(args, "--command-config", c.ClientFile())...) }
	admin.await("/mirrors", "has no mirror")
	admin.lacks("/", "/mirrors")

	run("mirror", "create", "--mirror", "old", "--source", old.BootstrapServers(), "--source-config", sourceConfig(t, plainLogin(sourceSecret)),
		"--topics", "orders|pay.*|<script>x</script>", "--groups", "")
	admin.await("/mirrors", `href="/mirrors"`, "&lt;script&gt;x", `href="/topics/payroll"`, old.BootstrapServers())
	admin.await("/mirrors.json", `"Topics":2,"State":"copying","Partitions":2,"Lag":0,"LagTime":0`)
	admin.lacks("/mirrors", "<script>x")
	monitor := visitor{t: t, url: "http://" + c.Nodes[0].HTTP(), transport: v.transport, header: v.header}
	monitor.await("/metrics", `ottla_mirror_lag_offsets{mirror="old"} 0`, `ottla_mirror_lag_seconds{mirror="old"} 0`+"\n", `ottla_conditions{kind="mirror_stopped"} 0`)

	ops.expect(http.StatusForbidden, "/mirrors", nil)
	run("acls", "--add", "--allow-principal", "User:ops", "--operation", "Describe", "--cluster", "--topic", "orders")
	ops.await("/mirrors", `href="/topics/orders"`)

	// With a throttle of a byte per second, the mirror stops fetching once it has compared its last batch.
	run("mirror", "pause", "--mirror", "old")
	admin.await("/mirrors.json", `"Topics":2,"State":"paused"`)
	run("mirror", "alter", "--mirror", "old", "--throttle", "1", "--connections", "1")
	shop.CreateTopic(t, source, "payments", 1)
	run("topics", "--create", "--topic", "payments")
	for range 3 {
		shop.Check(t, source.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	}
	run("mirror", "resume", "--mirror", "old")
	admin.await("/mirrors", "topic payments exists here", "1 B/s for each broker")
	admin.await("/mirrors.json", `"Topic":"orders","Cause":"","State":"copying","Partitions":1,"Lag":3,`)
	monitor.await("/metrics", `ottla_mirror_lag_offsets{mirror="old"} 3`)
	ops.await("/mirrors", "so they need Describe on all of those", "leaves out 1 topic")
	asOps := filepath.Join(t.TempDir(), "ops.properties")
	shop.Check(t, os.WriteFile(asOps, []byte("security.protocol=SASL_PLAINTEXT\n"+strings.Replace(plainLogin(password), "admin", "ops", 1)), 0o600))
	described := tool(t, c, "mirror", "describe", "--mirror", "old", "--command-config", asOps)
	if !strings.Contains(described, "orders-0") || !strings.Contains(described, "1 topic that you") || strings.Contains(described, "payroll") || strings.Contains(described, "payments") {
		t.Errorf("for a user who may describe only orders, the mirror is:\n%s", described)
	}
	for _, path := range []string{"/mirrors", "/mirrors.json"} {
		ops.lacks(path, "payroll", "payments")
	}

	admin.await("/mirrors", `href="/mirrors/plan?mirror=old"`)
	admin.await("/mirrors/plan?mirror=old", "blocked", "topic payments exists in both clusters", "orders-0 is 3 offsets behind")
	admin.await("/mirrors/plan.json?mirror=old", `"kind":"records","blocks":true,"topic":"orders"`)
	admin.expect(http.StatusNotFound, "/mirrors/plan?mirror=other", nil)
	ops.expect(http.StatusForbidden, "/mirrors/plan?mirror=old", nil)

	run("mirror", "failover", "--mirror", "old", "--topic", "orders")
	admin.await("/mirrors.json", `"Topic":"orders","Cause":"","State":"promoted","Partitions":1,"Lag":null,"LagTime":null}]`)
}

// TestMirrorSecrets looks for the source's password wherever a person can read what the cluster stores or logs.
func TestMirrorSecrets(t *testing.T) {
	t.Parallel()
	old, _ := startSource(t)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	shop.Check(t, err)
	t.Cleanup(func() { _ = log.Close() })
	c, err := cluster.New(cluster.Options{Dir: t.TempDir(), Brokers: 1, Lab: true, Logger: func(*cluster.Node) *slog.Logger {
		return slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug - 4}))
	}, OnFault: func(_ *cluster.Node, err error) { t.Error(err) }})
	shop.Check(t, err)
	t.Cleanup(c.Close)
	shop.Check(t, c.Start())
	check := func(what, text, want string) {
		t.Helper()
		if strings.Contains(text, sourceSecret) || !strings.Contains(text, want) {
			t.Errorf("%s shows the secret, or lacks %q:\n%.3000s", what, want, text)
		}
	}
	run := func(want string, args ...string) {
		t.Helper()
		var out strings.Builder
		cli.Main(append([]string{"ottla"}, args...), strings.NewReader(""), &out, &out)
		check(fmt.Sprint(args), out.String(), want)
	}
	here := "--bootstrap-server=" + c.BootstrapServers()
	create := func(want string, settings ...string) {
		t.Helper()
		run(want, "mirror", "create", here, "--mirror", "old", "--topics", ".*", "--groups", "", "--source", old.BootstrapServers(), "--source-config", sourceConfig(t, settings...))
	}
	create("authentication failed", plainLogin("not-"+sourceSecret))
	create("sasl.jaas.config", strings.Replace(plainLogin(sourceSecret), `password="`, `password "`, 1))
	create("sasl.jaas.config", strings.Replace(plainLogin(sourceSecret), `password="`, `; `, 1))
	create("sasl.jaas.config", strings.TrimSuffix(plainLogin(sourceSecret), `";`))
	create("sasl.jaas.config", "sasl.mechanism=PLAIN", "sasl.jaas.config="+sourceSecret)
	create("no settings", strings.Replace(plainLogin(sourceSecret), `password="`, "\n", 1))
	create("four hexadecimal digits", plainLogin(sourceSecret+`\u`))
	create("placeholder", plainLogin("${"+sourceSecret+":x}"))
	create("ssl.keystore", "security.protocol=SSL", "ssl.keystore.type=PEM", "ssl.keystore.key="+sourceSecret, "ssl.key.password="+sourceSecret)
	create("the limit is", plainLogin(sourceSecret), "ssl.key.password="+strings.Repeat(sourceSecret, 3000))
	create("Created mirror old", plainLogin(sourceSecret), "ssl.key.password="+sourceSecret)

	v := openConsole(t, c, "127.0.0.1:0")
	v.await("/mirrors.json", `"Topics":2,"State":"copying"`)
	run("old", "mirror", "list", here)
	run("copying", "mirror", "describe", here, "--mirror", "old", "--json")
	run("2 equal", "mirror", "verify", here, "--mirror", "old", "--source-config", sourceConfig(t, plainLogin(sourceSecret)))
	run("", "configs", here, "--describe", "--all", "--entity-type", "brokers")
	run("", "configs", here, "--describe", "--entity-type", "brokers", "--entity-default")
	run("orders", "explain", "partition", "orders-0", here)
	run("", "explain", "broker", "1", here)
	run("", "explain", "quorum", here)

	client := shop.Client(t, c.BootstrapServers())
	describe := kmsg.NewPtrDescribeConfigsRequest()
	describe.IncludeSynonyms, describe.Resources = true, []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "-2"}}
	resp, err := client.Broker(1).Request(t.Context(), describe)
	shop.Check(t, err)
	check("DescribeConfigs", string(resp.AppendTo(nil)), "-2")

	segments, err := filepath.Glob(filepath.Join(c.Nodes[0].Dir, "*", "__cluster_metadata-0", "*.log"))
	if shop.Check(t, err); len(segments) != 1 {
		t.Fatalf("the metadata log has the segments %v", segments)
	}
	const hiddenLogin = `sasl.jaas.config":"[hidden]`
	run(strings.ReplaceAll(hiddenLogin, `"`, `\"`), "dump-log", "--cluster-metadata-decoder", "--files", segments[0])
	run(hiddenLogin, "metadata-shell", "--snapshot", segments[0], "cat", "/image/configs/BROKER:-2/ottla.mirror.definition.old")
	check("the metadata log's page", v.await("/metadata-log.json?type=Config"), "ottla.mirror.definition.old")
	for _, path := range []string{"/", "/problems", "/mirrors", "/mirrors.json", "/mirrors/plan?mirror=old", "/metadata-log", "/brokers/1?defaults=1", "/topics/orders?defaults=1"} {
		v.lacks(path, sourceSecret)
	}

	c.Close()
	logged, err := os.ReadFile(log.Name())
	shop.Check(t, err)
	check("the log", string(logged), "ottla.mirror.definition.old=[hidden]")
}
