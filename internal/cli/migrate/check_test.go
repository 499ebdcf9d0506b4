package migrate

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/ottlatest"
)

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "test.properties")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// expect checks broker 1 with more lines in its file, until the exit code and the text appear.
func expect(t *testing.T, c *ottlatest.Cluster, client, more string, code int, text string, flags ...string) string {
	t.Helper()
	own, err := os.ReadFile(filepath.Join(c.Node(1).Dir(), "server.properties"))
	if err != nil {
		t.Fatal(err)
	}
	file := write(t, string(own)+"\n"+more)
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		var out strings.Builder
		s := &command.Streams{Out: &out, Err: &out}
		cmd := newCheck(s)
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetArgs(append([]string{file, "--bootstrap-server", c.Node(1).Addr(), "--command-config", client}, flags...))
		got := command.Report(s, cmd, cmd.ExecuteContext(t.Context()))
		if got == code && strings.Contains(out.String(), text) {
			return out.String()
		}
		if time.Now().After(deadline) {
			t.Fatalf("with %q: exit code %d, want %d and %q in:\n%s", more, got, code, text, &out)
		}
	}
}

func TestFindings(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Topic("orders", 7), ottlatest.Setting("min.insync.replicas", "2"))
	if out := expect(t, c, "", "", 0, "Blockers: 0, warnings: 1,"); strings.Contains(out, "differs") || strings.Contains(out, "default") {
		t.Errorf("the broker's own file changes a setting:\n%s", out)
	}
	other := ottlatest.Start(t)
	for _, tc := range []struct {
		more string
		code int
		text string
	}{
		{"", 0, "below min.insync.replicas while node 1 is down: orders\n"},
		{"client.quota.callback.class=com.example.Quotas", 0, "the plugin's limits end"},
		{"metric.reporters=com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter", 0, "Blockers: 0, warnings: 2,"},
		{"metric.reporters=com.example.Reporter", 0, "Blockers: 0, warnings: 1,"},
		{"socket.send.buffer.bytes=102400", 0, "socket.send.buffer.bytes=102400 limits a connection to about 51 MB/s at a round trip of 2 ms, and to 5.1 MB/s"},
		{"socket.receive.buffer.bytes=-1\nreplica.socket.receive.buffer.bytes=-1", 0, "Blockers: 0, warnings: 1,"},
		{"replica.fetch.min.bytes=2", 0, "replica.fetch.min.bytes=2 makes this broker fetch instead of stream"},
		{"num.partition=3", 0, "is it num.partitions?"},
		{"log.retention.ms=1000", 0, "CHANGE  log.retention.ms differs"},
		{"min.insync.replicas=3", 0, "min.insync.replicas=3 in this broker's configuration has no effect, because the cluster-wide value is 2"},
		{"min.insync.replicas=1", 0, "CHANGE  min.insync.replicas differs"},
		{"authorizer.class.name=com.example.Authorizer", 1, "BLOCK   authorizer.class.name is com.example.Authorizer"},
		{"replica.selector.class=com.example.Selector", 1, "BLOCK   replica.selector.class"},
		{"num.partitions=many", 1, "num.partitions: value"},
		{"ottla.http.listener=127.0.0.1:9095\nottla.console.listener=127.0.0.1:9080", 0, "Blockers: 0"},
		{"ottla.http.listener=9095", 1, "BLOCK   ottla.http.listener"},
		{"ottla.console.listener=127.0.0.1:90800", 1, "BLOCK   ottla.console.listener"},
		{"ottla.console.listener=https://127.0.0.1:9080", 1, "TLS needs a certificate"},
		{"ottla.console.listener=127.0.0.1:9080\nottla.console.hosts=https://kafka.example", 1, "without a scheme"},
		{"ottla.console.listener=https://127.0.0.1:9080\nlistener.name.console.ssl.client.auth=true", 1, "required, requested"},
		{"ottla.log.files=controller.log", 1, "BLOCK   ottla.log.files"},
		{"remote.log.storage.system.enable=true\nremote.log.storage.manager.class.name=com.example.Store", 1, "is com.example.Store, but Ottla"},
		{"node.id=9", 1, "node 9 is not a running broker"},
		{"log.dirs=/no/such/directory", 1, "BLOCK   log.dirs differs"},
		{"log.dirs=" + t.TempDir(), 1, "no log directory is formatted"},
		{"log.dirs=" + other.Node(1).Dir() + "/data", 1, "the node's directories belong to cluster"},
	} {
		expect(t, c, "", tc.more, tc.code, tc.text)
	}
	c.Node(2).Stop()
	expect(t, c, "", "", 1, "being reassigned: orders-0, orders-1, orders-2, orders-3, orders-4 and 2 more\n")
}

func TestSecuredCluster(t *testing.T) {
	t.Parallel()
	const secret = "Hunter2Secret"
	c := ottlatest.Start(t, ottlatest.TLS(), ottlatest.Topic("orders", 1), ottlatest.User("admin", secret), ottlatest.User("guest", secret),
		ottlatest.User("operator", secret), ottlatest.Allow("operator", "All", ottlatest.OnCluster()))
	client, err := os.ReadFile(c.ClientFile())
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		user, more string
		code       int
		text       string
	}{
		{"admin", "", 0, "single replica, unavailable while node 1 is down: orders"},
		{"nobody", "", 1, "cannot read the cluster"},
		{"guest", "", 1, "cannot read the quorum: CLUSTER_AUTHORIZATION_FAILED"},
		{"operator", "", 1, "may not describe: orders"},
		{"admin", "ssl.truststore.location=/no/such/file", 1, "BLOCK   listener"},
		{"admin", secret, 0, "knows no setting [hidden]"},
		{"admin", "plugin.password=" + secret, 0, `"plugin.password"`},
		{"admin", secret + "\nnum.partitions=" + secret, 1, "value '[hidden]' is invalid"},
		{"admin", "authorizer.class.name=x\\\nssl.key.password=" + secret, 1, "password=[hidden]"},
		{"admin", "ottla.telemetry.otlp.url=ftp://user:" + secret + "@localhost/?k=" + secret, 1, "ottla.telemetry.otlp.url"},
	} {
		login := write(t, strings.ReplaceAll(string(client), `"admin"`, `"`+tc.user+`"`))
		if out := expect(t, c, login, tc.more, tc.code, tc.text); strings.Contains(out, secret) {
			t.Errorf("with %q the output has the secret:\n%s", tc.more, out)
		}
	}
}

func expectPrinted(t *testing.T, r report, want string) {
	t.Helper()
	var out strings.Builder
	if r.print(&out); !strings.Contains(out.String(), want) {
		t.Errorf("missing %q in:\n%s", want, &out)
	}
}

func TestReleasesAndFeatures(t *testing.T) {
	for _, tc := range []struct {
		newest  int16
		feature string
		level   int16
		want    string
	}{
		{21, "", 0, "BLOCK   broker 1 is not in KRaft mode"},
		{20, "metadata.version", 20, "BLOCK   broker 1 is older"},
		{21, "metadata.version", 6, "BLOCK   metadata.version is at level 6"},
		{21, "metadata.version", 14, "Blockers: 0, warnings: 0, changes: 1"},
		{35, "metadata.version", 33, "Blockers: 0, warnings: 1"},
		{35, "metadata.version", 34, "BLOCK   metadata.version is at level 34"},
		{33, "vendor.version", 1, "BLOCK   the cluster has enabled the feature vendor.version"},
	} {
		v := &kmsg.ApiVersionsResponse{SupportedFeatures: []kmsg.ApiVersionsResponseSupportedFeature{{Name: "metadata.version", MaxVersion: tc.newest}}}
		if tc.feature != "" {
			v.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: tc.feature, MaxVersionLevel: tc.level}}
		}
		var r report
		r.judgeFeatures(1, v)
		expectPrinted(t, r, tc.want)
	}
}

func TestQuorum(t *testing.T) {
	q := kmsg.DescribeQuorumResponseTopicPartition{LeaderID: 1, CurrentVoters: []replicaState{
		{ReplicaID: 1, LastCaughtUpTimestamp: 60_000}, {ReplicaID: 2, LastCaughtUpTimestamp: 59_000}, {ReplicaID: 3, LastCaughtUpTimestamp: -1},
	}}
	for node, want := range map[int32]string{1: "replace it last", 2: "Blockers: 1, warnings: 0", 3: "BLOCK   voter 3", 4: "node 4 is not a controller"} {
		var r report
		r.judgeQuorum(node, true, q)
		expectPrinted(t, r, want)
	}
}

func TestAVariableThatOverridesTheFileIsNamed(t *testing.T) {
	c := ottlatest.Start(t)
	t.Setenv("KAFKA_LOG_RETENTION_HOURS", "1")
	t.Setenv("KAFKA_SSL_KEY_PASSWORD", "hunter2")
	t.Setenv("KAFKA_NUM_PARTITIONS", "none") // it would block if it were applied
	out := expect(t, c, "", "log.retention.hours=168", 0, "WARN    the variable KAFKA_LOG_RETENTION_HOURS would change")
	if !strings.Contains(out, "KAFKA_SSL_KEY_PASSWORD") || strings.Contains(out, "hunter2") {
		t.Errorf("the variable with a secret:\n%s", out)
	}
	if !strings.Contains(out, `--override log.retention.hours="$KAFKA_LOG_RETENTION_HOURS"`) {
		t.Errorf("the finding has no advice for ottla server:\n%s", out)
	}
	if out := expect(t, c, "", "log.retention.hours=168", 0, "Blockers: 0", "--override", "log.retention.hours=1"); strings.Contains(out, "RETENTION_HOURS") {
		t.Errorf("a variable that --override repeats is named:\n%s", out)
	}
}
