package mirror

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/pages"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newClient connects as the cluster's administrator.
func newClient(t *testing.T, c *ottlatest.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	properties, err := admin.ReadProperties(c.ClientFile())
	must(t, err)
	login, err := admin.Options(c.Addrs(), properties)
	must(t, err)
	client, err := kgo.NewClient(append(login, options...)...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func mirror(t *testing.T, args ...string) (code int, output string) {
	var out strings.Builder
	s := &command.Streams{Out: &out, Err: &out}
	cmd := New(s)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	command.Prepare(s, cmd)
	cmd.SetArgs(args)
	ran, err := cmd.ExecuteContextC(t.Context())
	return command.Report(s, ran, err), out.String()
}

// expect runs the command for mirror m of a cluster.
func expect(t *testing.T, c *ottlatest.Cluster, args string, code int, texts ...string) string {
	t.Helper()
	got, out := mirror(t, append(strings.Fields(args), "--mirror", "m", "--bootstrap-server", c.BootstrapServers())...)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		t.Fatalf("%s: exit code %d, want %d and %q in:\n%s", args, got, code, texts, out)
	}
	return out
}

// awaitRecords returns once a cluster serves the first n records of a topic.
func awaitRecords(t *testing.T, c *ottlatest.Cluster, topic string, n int) {
	t.Helper()
	consumer := newClient(t, c, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(50*time.Millisecond))
	defer consumer.Close()
	for n > 0 {
		n -= consumer.PollFetches(t.Context()).NumRecords()
	}
}

func produce(t *testing.T, client *kgo.Client, topic string, pairs ...string) (last *kgo.Record) {
	t.Helper()
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		last = &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: time.Now().Truncate(24 * time.Hour)}
		must(t, client.ProduceSync(t.Context(), last).FirstErr())
	}
	return last
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

const password = "very-secret"

// page returns the code blocks of a page of the guide.
func page(t *testing.T, name string) []pages.Block {
	return pages.Read(t, "../../../docs/guide/"+name)
}

// guide runs the guide's commands for two clusters.
type guide struct {
	*testing.T
	words *strings.Replacer
}

func newGuide(t *testing.T, old, target *ottlatest.Cluster, settings string) guide {
	addressOf := func(c *ottlatest.Cluster) string { return "\nbootstrap.servers=" + c.BootstrapServers() }
	return guide{t, strings.NewReplacer("--command-config ../standby/admin.properties", "-b "+target.BootstrapServers(),
		"--command-config admin.properties", "-b "+old.BootstrapServers(),
		"../standby/mirror.properties", writeFile(t, addressOf(target)), "mirror.properties", writeFile(t, settings+addressOf(old)),
		"new:9092", target.BootstrapServers(), "old:9092", old.BootstrapServers(),
		"source.properties", writeFile(t, settings), "'", "", "promote", "promote --quiet-time 0s", " plan", " plan --quiet-time 0s",
		" &&", "")} // a test stops at any failure
}

// run runs lines, each of which must succeed. Their output must have the texts.
func (g guide) run(lines string, texts ...string) (output string) {
	g.Helper()
	for line := range strings.Lines(lines) {
		if !strings.Contains(line, "--bootstrap-server") && !strings.Contains(line, "--command-config") {
			line = strings.TrimSpace(line) + " --bootstrap-server new:9092" // as from a reader's environment
		}
		code, out := mirror(g.T, strings.Fields(g.words.Replace(line))[2:]...)
		if code != 0 || strings.Contains(out, password) {
			g.Fatalf("%s: exit code %d:\n%s", line, code, out)
		}
		g.Log(line + "\n" + out)
		output += out
	}
	for _, text := range texts {
		if !strings.Contains(output, text) {
			g.Fatalf("%s: the output lacks %q:\n%s", lines, text, output)
		}
	}
	return output
}

// anyLagTime matches how long ago a partition was complete.
const anyLagTime = `\b[\d.]+m?s\b`

// follow runs blocks, and compares their output with the page's.
func (g guide) follow(blocks ...pages.Block) (output string) {
	g.Helper()
	for _, block := range blocks {
		out := g.run(block.Text)
		if block.Output != "" && !block.Output.Matches(out, anyLagTime) {
			g.Errorf("%sprints:\n%s\nbut the page shows:\n%s", block.Text, out, block.Output)
		}
		output += out
	}
	return output
}

// await repeats a block until it prints what the page shows.
func (g guide) await(block pages.Block) {
	g.Helper()
	deadline := time.Now().Add(time.Minute)
	for tick := time.Tick(50 * time.Millisecond); time.Now().Before(deadline); <-tick {
		if block.Output.Matches(g.run(block.Text), anyLagTime) {
			return
		}
	}
	g.follow(block)
}

// produceOrders writes the 1000 records of the guide's samples.
func produceOrders(t *testing.T, client *kgo.Client) {
	t.Helper()
	records := make([]*kgo.Record, 1000)
	for i := range records {
		records[i] = &kgo.Record{Topic: "orders", Value: fmt.Append(nil, "order-", i+1)}
	}
	must(t, client.ProduceSync(t.Context(), records...).FirstErr())
}

// securedSource starts a source with TLS, SCRAM and the ACLs that the manual lists, and returns the manual's
// client settings for it.
func securedSource(t *testing.T) (c *ottlatest.Cluster, settings string) {
	c = ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.TLS(), ottlatest.User("mirror", password), ottlatest.Topic("orders", 1),
		ottlatest.Allow("mirror", "Read", ottlatest.OnTopic("orders")), ottlatest.Allow("mirror", "DescribeConfigs", ottlatest.OnTopic("orders")),
		ottlatest.Allow("mirror", "Describe", ottlatest.OnGroup("billing")))
	return c, strings.NewReplacer("/etc/ottla/source-ca.pem", filepath.ToSlash(filepath.Join(filepath.Dir(c.ClientFile()), "ca.pem")),
		"/etc/ottla/source.secret", filepath.ToSlash(writeFile(t, "password="+password))).Replace(page(t, "mirror-access.md")[0].Text)
}

// startGuide starts a secured source with the guide's records and group, and an empty destination.
func startGuide(t *testing.T) (g guide, old, target *ottlatest.Cluster) {
	t.Parallel()
	old, settings := securedSource(t)
	target = ottlatest.Start(t, ottlatest.Brokers(1))
	source := newClient(t, old)
	produceOrders(t, source)
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 800, 0)
	must(t, kadm.NewClient(source).CommitAllOffsets(t.Context(), "billing", offsets))
	return newGuide(t, old, target, settings), old, target
}

func awaitReadOnlyOrders(t *testing.T, target *ottlatest.Cluster) {
	t.Helper()
	awaitRecords(t, target, "orders", 1000)
	err := newClient(t, target).ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("a write to the mirror got %v", err)
	}
}

func expectWritableOrders(t *testing.T, target *ottlatest.Cluster) {
	t.Helper()
	if r := produce(t, newClient(t, target), "orders", "d=1"); r.Offset != 1000 {
		t.Errorf("the first new record has offset %d", r.Offset)
	}
}

// startMirror follows the page that starts a mirror, and returns its block that describes the mirror.
func (g guide) startMirror(target *ottlatest.Cluster) (describe pages.Block) {
	blocks := page(g.T, "mirroring.md")
	g.follow(blocks[0])
	g.run(strings.Replace(blocks[0].Text, " --dry-run", "", 1))
	awaitReadOnlyOrders(g.T, target)
	g.await(blocks[1])
	g.follow(blocks[2:]...)
	return blocks[1]
}

func TestManualMigration(t *testing.T) {
	g, _, target := startGuide(t)
	g.startMirror(target)
	g.follow(page(t, "cut-over.md")...)
	expectWritableOrders(t, target)
	copied, err := kadm.NewClient(newClient(t, target)).FetchOffsets(t.Context(), "billing")
	if commit, _ := copied.Lookup("orders", 0); err != nil || commit.At != 800 {
		t.Errorf("the group has offset %d, %v", commit.At, err)
	}
}

func TestManualRehearsal(t *testing.T) {
	g, _, target := startGuide(t)
	describe := g.startMirror(target)
	g.follow(page(t, "rehearse-a-cutover.md")...)
	expectWritableOrders(t, target)
	_, err := kadm.NewClient(newClient(t, target)).DeleteTopic(t.Context(), "orders")
	must(t, err)
	g.await(describe)
}

func TestManualFailover(t *testing.T) {
	g, old, target := startGuide(t)
	g.follow(page(t, "mirror-disaster.md")...)
	awaitReadOnlyOrders(t, target)
	old.Close()
	blocks := page(t, "fail-over.md")
	g.run(strings.TrimSpace(blocks[0].Text)+" --dry-run", "Changed nothing")
	g.follow(blocks...)
	expectWritableOrders(t, target)
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	old := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.User("mirror", password), ottlatest.LogLevel(slog.LevelError),
		ottlatest.Topic("good", 1), ottlatest.Topic("no-read", 1), ottlatest.Topic("no-configs", 1), ottlatest.Topic("hidden", 1),
		ottlatest.Allow("mirror", "All", ottlatest.OnTopic("good")), ottlatest.Allow("mirror", "Read", ottlatest.OnTopic("no-configs")),
		ottlatest.Allow("mirror", "Describe", ottlatest.OnTopic("no-read")), ottlatest.Allow("mirror", "DescribeConfigs", ottlatest.OnTopic("no-read")))
	const fileProvider = "org.apache.kafka.common.config.provider.FileConfigProvider"
	secret := filepath.ToSlash(writeFile(t, "password="+password))
	target := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.LogLevel(slog.LevelError), ottlatest.Setting("config.providers", "mirror,other"),
		ottlatest.Setting("config.providers.mirror.class", fileProvider), ottlatest.Setting("config.providers.other.class", fileProvider),
		ottlatest.Setting("config.providers.mirror.param.allowed.paths", secret),
		ottlatest.User("viewer", password), ottlatest.Allow("viewer", "Describe", ottlatest.OnCluster()))
	login := func(user, password string) string {
		return writeFile(t, fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nacks=all\n"+
			"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;", user, password))
	}
	asAdmin, asViewer, good := " --command-config "+target.ClientFile(), " --command-config "+login("viewer", password), login("mirror", "${mirror:"+secret+":password}")
	create := func(settings, topics string) string {
		return fmt.Sprintf("create --source %s --source-config %s --topics %s", old.BootstrapServers(), settings, topics)
	}
	for args, text := range map[string]string{
		create(login("mirror", "not-"+password), "good") + asAdmin: "authentication failed",
		create(good, "no-read") + asAdmin:                          "denies Read on topic no-read",
		create(good, "no-configs") + asAdmin:                       "denies DescribeConfigs on topic no-configs",
		create(good, "hidden") + asAdmin:                           "no topic of the source matches",
		create(good, "good") + asViewer:                            "lacks the permission Alter",
		create(writeFile(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=x required password="+password+"\" "+password), "good") + asAdmin: "sasl.jaas.config",
		create(login("mirror", "${other:"+secret+":password}"), "good") + asAdmin:                                                                                       "a placeholder in sasl.jaas.config has no value",
		create(login("mirror", "${mirror:"+filepath.ToSlash(writeFile(t, "password="+password))+":password}"), "good") + asAdmin:                                        "allow the path",
		create(good, "good") + " --exclude go.*" + asAdmin:                                                                                                              "no topic of the source matches",
		create(good, "good") + " --exclude (" + asAdmin:                                                                                                                 "--exclude: ",
		"describe" + asViewer: "does not exist",
		create(writeFile(t, "security.protocol=SSL\nssl.truststore.location=${mirror:"+secret+":password}"), "good") + asAdmin: "the provider's value of ssl.truststore.location",
	} {
		if out := expect(t, target, args, 1, text); strings.Contains(out, password) {
			t.Errorf("%s shows the secret:\n%s", args, out)
		}
	}
	unbounded := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.LogLevel(slog.LevelError), ottlatest.Setting("config.providers", "mirror"),
		ottlatest.Setting("config.providers.mirror.class", fileProvider), ottlatest.Setting("config.providers.mirror.allowed.paths", secret))
	expect(t, unbounded, create(good, "good"), 1, "config.providers.mirror.param.allowed.paths is not set")
	expect(t, target, create(good, ".*")+" --exclude no-.*"+asAdmin, 0, `Warning: "acks"`, "New topics: 1")
	expect(t, target, "alter"+asAdmin, 1, "no option to change")
	expect(t, target, "create --topics good --source-config "+good+asAdmin, 1, "--source is missing")
	expect(t, target, "verify"+asAdmin, 1, "pass --source-config")
	expect(t, target, "verify --source-config "+good+asAdmin, 1, "must declare the provider mirror")
	text, err := os.ReadFile(good)
	must(t, err)
	declared := writeFile(t, string(text)+"\nconfig.providers=mirror\nconfig.providers.mirror.class="+fileProvider)
	if stored, err := readSourceConfig(declared, nil, io.Discard); err != nil || strings.Contains(fmt.Sprint(stored), password) {
		t.Errorf("the brokers would get the secret itself, or %v", err)
	}
	expect(t, target, "promote --quiet-time 0s"+asAdmin, 0)
	expect(t, target, "verify --source-config "+declared+asAdmin, 0, "1 equal")
	expect(t, target, "verify --source-config "+declared+asViewer, 1, "verify needs Read and DescribeConfigs")
	expect(t, target, "alter --source localhost:1"+asAdmin, 1, "needs --source-config again")
	expect(t, target, "failover"+asViewer, 1, "lacks the permission Alter")
	if out := expect(t, target, "describe --json"+asViewer, 0, `"topicPattern": ".*"`, `"excludePattern": "no-.*"`); strings.Contains(out, password) {
		t.Errorf("describe shows the secret:\n%s", out)
	}
}

func TestAlterSendsNoLoginToASourceThatNobodyTyped(t *testing.T) {
	t.Parallel()
	source := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Topic("t", 1), ottlatest.User("operator", password))
	other, target := ottlatest.Start(t, ottlatest.User("operator", password)), ottlatest.Start(t)
	fileFor := func(address string) string {
		return " --source-config " + writeFile(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nbootstrap.servers="+address+
			"\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"operator\" password=\""+password+"\";")
	}
	first, elsewhere := source.Addrs()[0], fileFor(other.BootstrapServers())
	if out := expect(t, target, "create --topics t --source "+first+fileFor(first), 0); strings.Contains(out, "settings are for") || strings.Contains(out, "bootstrap.servers") {
		t.Errorf("a warning at the file's own address:\n%s", out)
	}
	expect(t, target, "alter"+elsewhere, 1, "is not cluster", "give --source too")
	expect(t, target, "alter"+elsewhere+" --source "+first, 0, "their login goes to "+first)
	expect(t, target, "alter"+fileFor(source.Addrs()[1]), 0)
	if _, out := mirror(t, strings.Fields("verify --mirror m -b "+target.BootstrapServers()+elsewhere)...); !strings.Contains(out, "their login goes to "+first) || !strings.Contains(out, "Partitions:") {
		t.Errorf("verify:\n%s", out)
	}
}

func TestOnlyBrokersMayUseTheInternalOperations(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.LogLevel(slog.LevelError), ottlatest.User("operator", password),
		ottlatest.Allow("operator", "Alter", ottlatest.OnCluster()))
	properties := map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="operator" password="` + password + `";`,
	}
	a, err := admin.New(&command.Streams{Out: io.Discard, Err: io.Discard}, c.BootstrapServers(), properties)
	must(t, err)
	operator := &client{Client: a}
	defer operator.Close()
	for _, op := range []protocol.MirrorOp{protocol.MirrorWrite, protocol.MirrorStatus, protocol.MirrorCopyGroups} {
		if _, err := ask[mirrorapi.Empty](t.Context(), operator, op, mirrorapi.Query{}); err == nil || !strings.Contains(err.Error(), "lacks the permission ClusterAction") {
			t.Errorf("operation %d got %v", op, err)
		}
	}
}

func TestVerifyAndTimeout(t *testing.T) {
	t.Parallel()
	old, target := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Topic("t", 1)), ottlatest.Start(t, ottlatest.Brokers(1))
	source := newClient(t, old)
	produce(t, source, "t", "a=1", "b=1")
	expect(t, target, "create --topics t --source "+old.BootstrapServers(), 0)
	awaitRecords(t, target, "t", 2)
	expect(t, target, "verify", 0, "1 equal")
	expect(t, target, "promote --timeout 0s --quiet-time 1h", 1, "t-0 has not been quiet", "producer 0", "still read-only")

	expect(t, target, "pause", 0)
	produce(t, source, "t", "c=1")
	expect(t, target, "verify", 0, "1 offset behind")
	expect(t, target, "promote", 1, "is paused")
	expect(t, target, "failover", 0, "t-0 ends at offset 2")
	expect(t, target, "verify", 1, "the source ends at offset 3")
	produce(t, newClient(t, target), "t", "c=2")
	expect(t, target, "verify", 1, "the record at offset 2 has another value")
}

func TestSourceBelowItsMinISR(t *testing.T) {
	t.Parallel()
	old, target := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Setting("min.insync.replicas", "2"), ottlatest.Topic("t", 1)),
		ottlatest.Start(t, ottlatest.Brokers(1))
	leader := old.Leader("t", 0)
	expect(t, target, "create --topics t --source "+old.BootstrapServers(), 0)
	expect(t, target, "promote --accept typo", 1, "use topics, records")
	for deadline := time.Now().Add(time.Minute); !strings.Contains(expect(t, target, "describe", 0), "t-0"); {
		if time.Now().After(deadline) {
			t.Fatal("the mirror has not created the topic")
		}
	}
	for _, broker := range old.Brokers() {
		if broker != leader {
			broker.Stop()
		}
	}
	old.AwaitISR("t", 0, leader)
	produce(t, newClient(t, old, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), "t", "a=1", "b=1")
	expect(t, target, "verify", 1, "t-0 was not compared: the source has 2 offsets that it has not committed")
	expect(t, target, "plan --json", 1, `"kind": "min-isr"`)
	expect(t, target, "promote --quiet-time 0s --timeout 0s", 1, "cannot commit its last 2 offsets", "--accept")
	expect(t, target, "promote --quiet-time 0s --accept min-isr", 0, "Accepted: [min-isr] t-0")
	expect(t, target, "apply-retention --dry-run", 0, "Topic t would get")
	expect(t, target, "apply-retention", 0, "Topic t has")
	expect(t, target, "apply-retention", 0, "No topic")
}

func TestVerifyFindsMissingPartitions(t *testing.T) {
	t.Parallel()
	old, target := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Topic("t", 1), ottlatest.Topic("other", 1), ottlatest.Topic("tmp", 1)),
		ottlatest.Start(t, ottlatest.Brokers(1))
	source := newClient(t, old)
	produce(t, source, "t", "a=1")
	expect(t, target, "create --topics t.* --exclude tmp --source "+old.BootstrapServers(), 0)
	awaitRecords(t, target, "t", 1)
	expect(t, target, "pause", 0)
	_, err := kadm.NewClient(source).UpdatePartitions(t.Context(), 2, "t")
	must(t, err)
	_, err = kadm.NewClient(source).CreateTopic(t.Context(), 2, 1, nil, "t2")
	must(t, err)
	produce(t, source, "t2", "a=1") // the broker now knows both changes
	expect(t, target, "verify", 0, "t has 1 partitions at the source that are not copied yet", "t2 has 2 partitions")
	expect(t, target, "failover", 0)
	expect(t, target, "verify", 1, "t differs: the source has 2 partitions, and the mirror 1", "t2 differs", "1 equal, 3 different")
	expect(t, target, "verify --topic t", 1, "1 equal, 1 different")
	local := newClient(t, target)
	_, err = kadm.NewClient(local).CreateTopic(t.Context(), 1, 1, nil, "t2")
	must(t, err)
	produce(t, local, "t2", "a=1")
	expect(t, target, "verify", 1, "t2 exists in both clusters", "1 equal, 1 different")
}

// TestVerifyExplainsOnlyWhatCompactionRemoves uses aborted transactions for the records that one side lacks.
func TestVerifyExplainsOnlyWhatCompactionRemoves(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1))
	producer := newClient(t, c, kgo.TransactionalID("p"))
	write := func(topic, records string) { // a record after "-" is absent
		c.CreateTopic(topic, 1)
		for _, pair := range strings.Fields(records) {
			pair, isAbsent := strings.CutPrefix(pair, "-")
			must(t, producer.BeginTransaction())
			produce(t, producer, topic, pair)
			must(t, producer.EndTransaction(t.Context(), kgo.TransactionEndTry(!isAbsent)))
		}
	}
	write("whole", "a=1 b=1 c=1 d=1 a=2 b=2 c=2 d=2")
	write("compacted", "-a=1 -b=1 -c=1 -d=1 a=2 b=2 c=2 d=2")
	write("behind", "a=1 b=1 c=1 d=1")
	write("wrong", "a=1 b=1 c=1 d=1 -a=2 b=2 c=2 d=2")
	write("compacted-wrong", "-a=1 -b=1 -c=1 -d=1 a=2 -b=2 c=2 d=2")
	write("last", "z=1") // its transaction begins only once the markers above are written
	client, err := admin.New(&command.Streams{}, c.BootstrapServers(), nil)
	must(t, err)
	defer client.Close()
	for _, want := range []struct {
		theirs, ours         string
		isCompacted, differs bool
	}{
		{"compacted", "whole", true, false}, {"whole", "compacted", true, false}, {"compacted", "behind", true, false},
		{"compacted", "whole", false, true}, {"whole", "wrong", true, true}, {"wrong", "whole", true, true},
		{"whole", "compacted-wrong", true, true}, {"compacted-wrong", "whole", true, true},
	} {
		for _, keyLimit := range []int{1, 1, 1, 2, 2, 3, keysPerPass} { // each comparison spreads the keys over its passes anew
			comparison := &comparison{
				theirs: newReader(client, "theirs", want.theirs, 0), ours: newReader(client, "ours", want.ours, 0),
				isCompacted: want.isCompacted, keyLimit: keyLimit, onProgress: func(_, _ int64) {},
			}
			if err := comparison.run(t.Context()); errors.As(err, new(difference)) != want.differs || err != nil && !want.differs {
				t.Errorf("%+v, with %d keys in a pass: %v", want, keyLimit, err)
			}
		}
	}
}
