package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/configs"
	"github.com/ottla-io/ottla/internal/cli/group"
	"github.com/ottla-io/ottla/internal/cli/mirror"
	"github.com/ottla-io/ottla/internal/cli/partition"
	"github.com/ottla-io/ottla/internal/cli/rebalance"
	"github.com/ottla-io/ottla/internal/cli/topic"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/ottlatest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func ottla(ctx context.Context, args ...string) (code int, output string) {
	var out strings.Builder
	s := &command.Streams{Out: &out, Err: &out}
	root := &cobra.Command{Use: "ottla", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(New(s), configs.NewConfigs(s), topic.NewTopics(s), partition.NewGetOffsets(s), mirror.New(s), rebalance.New(s))
	root.AddCommand(group.NewConsumerGroups(s))
	command.Prepare(s, root)
	root.SetArgs(args)
	ran, err := root.ExecuteContextC(ctx)
	return command.Report(s, ran, err), out.String()
}

// site is a secured cluster with a store. Its commands use the manual's names.
type site struct {
	*testing.T
	cluster *ottlatest.Cluster
	client  *kgo.Client
	admin   *kadm.Client
	dir     string
	words   []string // pairs of a word of the manual and its replacement
	changes int      // that settle has made
}

func securedCluster(t *testing.T, options ...ottlatest.Option) *ottlatest.Cluster {
	return ottlatest.Start(t, append(options, ottlatest.Brokers(1), ottlatest.TLS(), ottlatest.User("backup", "very-secret"))...)
}

func newClient(t *testing.T, c *ottlatest.Cluster, options ...kgo.Opt) *kgo.Client {
	properties, err := admin.ReadProperties(c.ClientFile())
	must(t, err)
	login, err := admin.Options([]string{c.Brokers()[0].Addr()}, properties) // tests stop the others
	must(t, err)
	client, err := kgo.NewClient(append(login, options...)...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func addressOf(c *ottlatest.Cluster) string {
	return c.BootstrapServers() + " --command-config " + c.ClientFile()
}

func newSite(t *testing.T, options ...ottlatest.Option) *site {
	t.Parallel()
	s := &site{T: t, cluster: securedCluster(t, append(options, ottlatest.Topic("orders", 1))...), dir: t.TempDir()}
	s.client = newClient(t, s.cluster)
	s.admin = kadm.NewClient(s.client)
	s.words = []string{"kafka-1:9092", addressOf(s.cluster), "s3://backups/prod", "file://" + filepath.ToSlash(s.dir)}
	s.produce("orders", "a=1", "b=1", "c=1")
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 2, 0)
	must(t, s.admin.CommitAllOffsets(t.Context(), "../billing\n", offsets))
	return s
}

func (s *site) produce(topic string, pairs ...string) {
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		must(s.T, s.client.ProduceSync(s.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}).FirstErr())
	}
}

// args splits a line into its arguments, within which ␣ stands for a space.
func (s *site) args(line string) []string {
	args := strings.Fields(strings.NewReplacer(s.words...).Replace(line))[1:]
	for i, arg := range args {
		args[i] = strings.ReplaceAll(arg, "␣", " ")
	}
	return args
}

// run runs lines, each of which must exit with a code. Their output must have the texts.
func (s *site) run(lines string, code int, texts ...string) (output string) {
	s.Helper()
	for line := range strings.Lines(lines) {
		got, out := ottla(s.Context(), s.args(line)...)
		if output += out; got != code {
			s.Fatalf("%s\nexit code %d, want %d:\n%s", line, got, code, out)
		}
		s.Log(line + "\n" + out)
		if changesMetadata.MatchString(line) {
			s.settle()
		}
	}
	if i := slices.IndexFunc(texts, func(text string) bool { return !strings.Contains(output, text) }); i >= 0 {
		s.Fatalf("the output lacks %q", texts[i])
	}
	return output
}

var changesMetadata = regexp.MustCompile(`^ottla (topics|configs) .*--(create|delete|alter) `)

// settle waits until each running broker has applied all earlier changes: it makes one more, and waits for that.
func (s *site) settle() {
	s.Helper()
	s.changes++
	setting := fmt.Sprint("log.cleaner.backoff.ms=", 15000+s.changes)
	s.once("ottla configs --alter --broker-defaults --add-config "+setting+atCluster, "Completed")
	for _, broker := range s.cluster.Brokers() {
		if broker.Running() {
			s.eventually(fmt.Sprint("ottla configs --describe --all --broker ", broker.ID(), atCluster), setting)
		}
	}
}

func (s *site) backUp() {
	s.run("ottla backup run --store s3://backups/prod --once"+atCluster+"\nottla backup list --store s3://backups/prod", 0, "orders")
}

// lastTime returns the last time to which the first listed topic of a name can be restored.
func (s *site) lastTime(topic string) string {
	var l listing
	must(s.T, json.Unmarshal([]byte(s.run("ottla backup list --store s3://backups/prod --json --topics "+topic, 0)), &l))
	return l.Topics[0].To
}

func (s *site) expectRecords(c *ottlatest.Cluster, topic string, want ...string) {
	s.Helper()
	consumer := newClient(s.T, c, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(50*time.Millisecond))
	defer consumer.Close()
	ends, err := kadm.NewClient(consumer).ListEndOffsets(s.Context(), topic)
	must(s.T, err)
	var got []string
	for int64(len(got)) < ends[topic][0].Offset {
		consumer.PollFetches(s.Context()).EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value)) })
	}
	if !slices.Equal(got, want) {
		s.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

func (s *site) expectOrders(c *ottlatest.Cluster) {
	s.Helper()
	s.expectRecords(c, "orders", "0:a=1", "1:b=1", "2:c=1")
	offsets, err := kadm.NewClient(newClient(s.T, c)).FetchOffsets(s.Context(), "../billing\n")
	if must(s.T, err); offsets["orders"][0].At != 2 {
		s.Fatalf("the group has %v", offsets)
	}
}

func TestManualUndoADeletedTopic(t *testing.T) {
	s := newSite(t)
	s.backUp()
	s.run("ottla topics --bootstrap-server kafka-1:9092 --delete --topic orders", 0)
	s.run(s.block("Set it up", 0)+s.block("Restore the topic", 0), 0, "deleted")
	s.run(s.block("Set it up", 2), 0, "No checkpoint is old enough")
	at := s.lastTime("orders")
	s.run("ottla backup restore --bootstrap-server kafka-1:9092 --store s3://backups/prod --topics orders", 1, "--at "+at)
	s.words = append(s.words, ordersTime, at)
	restore := s.block("Restore the topic", 1)
	s.run(strings.TrimSpace(restore)+" --dry-run", 0, "Changed nothing")
	s.run(restore, 0, "Restored 1 topic.", "had retention.ms=604800000")
	s.run(s.block("Put the retention back", 0), 0, "Set the retention of 1 topic")
	s.expectOrders(s.cluster)
	s.client = newClient(t, s.cluster)
	s.produce("orders", "d=1")
	s.backUp()
	s.run("ottla backup expire --store s3://backups/prod --keep 0s", 0, "Deleted 2 checkpoints and 1 data object")
	s.run("ottla backup verify --store s3://backups/prod --bootstrap-server kafka-1:9092", 0, "Compared 4 records")
}

func TestManualRewindATable(t *testing.T) {
	s := newSite(t)
	_, err := s.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "prices")
	must(t, err)
	s.produce("prices", "a=1", "b=1")
	s.backUp()
	s.words = append(s.words, "--at 2h", "--at "+s.lastTime("prices"), pricesTime, s.lastTime("prices"))
	s.run("ottla backup restore --bootstrap-server kafka-1:9092 --store s3://backups/prod --topics orders|pricez", 1, "pricez")
	s.run("ottla backup run --once --bootstrap-server kafka-1:9092 --store s3://backups/prod --topics prices|ordrs", 1, "ordrs", "drops a topic")
	if out := s.run("ottla backup list --store s3://backups/prod", 0, "excluded by"); strings.Contains(out, "deleted") {
		t.Error("a topic that exists is listed as deleted")
	}
	s.run("ottla backup restore --bootstrap-server kafka-1:9092 --store s3://backups/prod --topics orders", 1, "was excluded from the backup")
	s.run("ottla backup verify --store s3://backups/prod --bootstrap-server kafka-1:9092", 0, "does not have the cluster's topic orders")
	s.run("ottla backup verify --store s3://backups/prod --bootstrap-server kafka-1:9092 --topics prices|ordrs", 1, "ordrs")
	s.produce("prices", "a=0", "b=0")
	s.backUp()
	s.run(s.block("Rewind a compacted topic", 0), 0)
	s.expectRecords(s.cluster, "prices-before", "0:a=1", "1:b=1")
	s.run(s.block("Rewind a compacted topic", 1), 0)
	s.expectRecords(s.cluster, "prices", "0:a=1", "1:b=1")
	s.run("ottla backup verify --store s3://backups/prod --bootstrap-server kafka-1:9092", 1, "prices-0: the cluster lacks the record at offset 2")
}

func TestVerifyFailsIfTheClusterLacksOneOfTheTopics(t *testing.T) {
	s := newSite(t, ottlatest.Topic("prices", 1))
	s.backUp()
	s.run("ottla topics --bootstrap-server kafka-1:9092 --delete --topic prices", 0)
	s.run("ottla backup verify --store s3://backups/prod --bootstrap-server kafka-1:9092", 1, "no topic prices", "Compared 3 records")
	s.run("ottla backup verify --store s3://backups/prod --bootstrap-server kafka-1:9092 --topics orders", 0)
}

func TestManualRebuildAndRehearse(t *testing.T) {
	s := newSite(t, ottlatest.Deny("backup", "Write", ottlatest.OnTopic("orders")))
	s.run("ottla configs --bootstrap-server kafka-1:9092 --alter --user backup --add-config producer_byte_rate=1000", 0)
	s.run("ottla configs --bootstrap-server kafka-1:9092 --alter --topic orders --add-config min.insync.replicas=1,segment.ms=60000", 0)
	s.backUp()
	scratch, fresh := ottlatest.Start(t, ottlatest.Brokers(1)), securedCluster(t, ottlatest.Allow("backup", "Read", ottlatest.OnTopic("other")))
	s.words = append(s.words, "scratch:9092", scratch.BootstrapServers(), "new-1:9092", addressOf(fresh))
	s.run("ottla backup restore --bootstrap-server scratch:9092 --store s3://backups/prod --acls", 1, "no authorizer")
	s.run(s.block("Verify a backup", 0)+s.block("Verify a backup", 1), 0, "Compared 3 records", "Restored 1 topic")
	s.expectOrders(scratch)

	s.cluster.Close()
	s.run(strings.ReplaceAll(s.block("Rebuild a lost cluster", 0), "kafka-1", "new-1"), 0, "ACLs: 1. Quotas: 1.", "SCRAM users")
	s.expectOrders(fresh)
	s.run("ottla configs --bootstrap-server new-1:9092 --describe --user backup", 0, "producer_byte_rate=1000")
	s.run("ottla configs --bootstrap-server new-1:9092 --describe --topic orders", 0, "segment.ms=60000")
	acls, err := kadm.NewClient(newClient(t, fresh)).DescribeACLs(t.Context(),
		kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Deny().DenyHosts().Operations(kadm.OpWrite))
	if must(t, err); len(acls[0].Described) != 1 {
		t.Errorf("the topic has the ACLs %v", acls)
	}
}

// The user has the rights that the manual lists, and no others.
func TestManualRights(t *testing.T) {
	var options []ottlatest.Option
	for resource, operations := range map[ottlatest.Resource]string{
		ottlatest.OnTopic("*"): "Read DescribeConfigs", ottlatest.OnGroup("*"): "Describe DescribeConfigs",
		ottlatest.OnCluster(): "Describe DescribeConfigs", ottlatest.OnTransactionalID("*"): "Describe",
	} {
		for operation := range strings.FieldsSeq(operations) {
			options = append(options, ottlatest.Allow("backup", operation, resource))
		}
	}
	s := newSite(t, options...)
	text, err := os.ReadFile(s.cluster.ClientFile())
	must(t, err)
	logInWith := func(password string) string {
		file := filepath.Join(t.TempDir(), "client")
		login := regexp.MustCompile(`username=.*;`).ReplaceAll(text, []byte(`username="backup" password="`+password+`";`))
		must(t, os.WriteFile(file, login, 0o600))
		return "ottla backup run --once --store s3://backups/prod --bootstrap-server " + s.cluster.BootstrapServers() + " --command-config " + file
	}
	s.run(logInWith("wrong"), 1, "authentication failed")
	if entries, _ := os.ReadDir(s.dir); len(entries) > 0 {
		t.Errorf("a failed login has left %v", entries)
	}
	if out := s.run(logInWith("very-secret"), 0, "1 topic and 1 group"); strings.Contains(out, "WARN") {
		t.Error("the backup lacks something")
	}
}

func TestObjectKeysHaveNoNameOfTheCluster(t *testing.T) {
	s := newSite(t)
	s.backUp()
	must(t, filepath.WalkDir(filepath.Dir(s.dir), func(path string, _ os.DirEntry, err error) error {
		if name := filepath.Base(path); strings.Contains(name, "billing") || strings.HasPrefix(path, s.dir) && strings.Contains(name, "orders") {
			t.Errorf("the backup has written %q", path)
		}
		return err
	}))
}

func TestBadArguments(t *testing.T) {
	s := &site{T: t, words: []string{"STORE", "--store file://" + filepath.ToSlash(t.TempDir()), "EMPTY", os.DevNull}}
	for line, text := range map[string]string{
		"list STORE --store-config EMPTY": "has no settings",
		"list":                            "--store is missing",
		"list --store ftp://x":            "s3://BUCKET/PREFIX",
		"list STORE":                      "no backup",
		"list STORE --at yesterday":       "2027-01-31T14:00Z",
		"list STORE --topics a,b":         "separate names with |",
		"expire STORE":                    "--keep is missing",
		"expire STORE --keep -1d":         "such as 30d",
		"expire STORE --keep 30":          "such as 30d",
		"run STORE --interval 1ms":        "at least",
		"restore STORE --rename a":        "old=new",
		"restore STORE --accept all":      "lag or damage",
		"verify STORE --topics other":     "need --bootstrap-server",
	} {
		s.run("ottla backup "+line, 1, text)
	}
}

func TestMetricsServeTheAlerts(t *testing.T) {
	s := newSite(t)
	addrs, err := real.FreeAddrs(1)
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	exited := make(chan string, 1)
	go func() {
		code, out := ottla(ctx, s.args("ottla backup run --bootstrap-server kafka-1:9092 --store s3://backups/prod --metrics-listener "+addrs[0])...)
		exited <- fmt.Sprint(code, " ", out)
	}()
	var page []byte
	for tick := time.Tick(10 * time.Millisecond); !strings.Contains(string(page), "ottla_backup_topics 1\n"); <-tick {
		if len(exited) > 0 {
			t.Fatal(<-exited)
		}
		if resp, err := http.Get("http://" + addrs[0] + "/metrics"); err == nil {
			page, _ = io.ReadAll(resp.Body)
			must(t, resp.Body.Close())
		}
	}
	rules, err := os.ReadFile("../../../monitoring/alerts.yml")
	must(t, err)
	for _, name := range regexp.MustCompile(`ottla_backup_\w+`).FindAllString(string(rules), -1) {
		if !strings.Contains(string(page), "\n"+name+" ") {
			t.Errorf("an alert uses %s, which the backup does not serve", name)
		}
	}
	if stop(); !strings.HasPrefix(<-exited, "0 ") {
		t.Error("the backup does not exit with 0 when it is shut down")
	}
}
