package cli

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// typed runs a command line without quotes.
func typed(t *testing.T, line string) (code int, stdout, stderr string) {
	var out, errs strings.Builder
	code = run(t.Context(), strings.Fields(line), strings.NewReader(""), &out, &errs)
	return code, out.String(), errs.String()
}

// diskNote matches what health says if the machine that runs the tests is short of space.
var diskNote = regexp.MustCompile(`\nNOTE: Node \d+ has a disk with less than.*\n(  .*\n)+`)

// checkResult runs a command. It must exit with a code, and its output must match a pattern in which . also matches a line break.
func checkResult(t *testing.T, line string, wantCode int, pattern string) (string, error) {
	code, out, errs := typed(t, "ottla "+line)
	output := diskNote.ReplaceAllString(out, "") + errs
	if code != wantCode || !regexp.MustCompile("(?s)"+pattern).MatchString(output) {
		return output, fmt.Errorf("want exit code %d and %s, got %d and:\n%s", wantCode, pattern, code, output)
	}
	return output, nil
}

// requireResult runs a command once, and ends the test unless checkResult accepts it.
func requireResult(t *testing.T, line string, wantCode int, pattern string) {
	t.Helper()
	output, err := checkResult(t, line, wantCode, pattern)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	t.Logf("$ ottla %s\n%s", line, output)
}

// awaitResult repeats a command that changes nothing until checkResult accepts it.
func awaitResult(t *testing.T, line string, wantCode int, pattern string) (output string) {
	t.Helper()
	poll.UntilSuccess(t, time.Minute, line, func() (err error) {
		output, err = checkResult(t, line, wantCode, pattern)
		return err
	})
	t.Logf("$ ottla %s\n%s", line, output)
	return output
}

func needs(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func settingsFile(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "client.properties")
	needs(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func loginFile(t *testing.T, user, password string) string {
	return settingsFile(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config="+
		fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;\n", user, password))
}

func TestHealthGroupsSymptomsUnderADeadBroker(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.Controllers(1), ottlatest.Topic("orders", 20),
		ottlatest.Setting("offsets.topic.replication.factor", "1"), ottlatest.Setting("offsets.topic.num.partitions", "1"))
	at := " -b " + c.BootstrapServers()
	awaitResult(t, "health --wait 1m"+at, 0, `^Healthy: controller 101 leads 1 of 1 voter; 3 of 3 brokers serving; 2\d partitions\.\n`)
	requireResult(t, "consumer-groups --reset-offsets --group g --topic orders --to-earliest --execute"+at, 0, "NEW-OFFSET")
	victim := c.Leader("__consumer_offsets", 0)
	requireResult(t, fmt.Sprint("topics --create --topic solo --replica-assignment ", victim.ID(), at), 0, "Created")
	awaitResult(t, "health"+at, 0, `^Healthy.*RISK: The internal topic __consumer_offsets has replication factor 1.*RISK: .* solo`)

	victim.Kill()
	finding := fmt.Sprintf(`^Unhealthy[^\n]*\n\nOUTAGE: Broker %d is fenced\.\n  - 22 partitions \(2 offline, 20 under-replicated\): solo-0, __consumer_offsets-0, orders-0`+
		`.*some groups cannot work.*Next: ottla explain partition solo-0 --bootstrap-server \S+\n\nRISK`, victim.ID())
	awaitResult(t, "health"+at, 1, finding)
	awaitResult(t, "explain problems"+at, 0, finding)
	awaitResult(t, "health --json"+at, 1, `"status": "unhealthy".*"offline": 2.*"kind": "broker_down"`)
	awaitResult(t, "explain group g"+at, 0, `__consumer_offsets-0 is offline.*replication factor 1`)
	hasty := " --command-config " + settingsFile(t, "default.api.timeout.ms=500\n")
	awaitResult(t, "get-offsets --json --topic solo|orders"+at+hasty, 1, `"offset": 0,\s+"error": null.*"topic": "solo",\s+"partition": 0,\s+"offset": null,\s+"error": "`)

	c.Controllers()[0].Kill()
	for _, subject := range []string{"partition solo-0", "broker 1"} {
		out := awaitResult(t, "explain "+subject+at+hasty, 0, `The brokers get no response from an active controller.*without the metadata log`)
		if strings.Contains(out, "recover") || strings.Contains(out, "unclean") {
			t.Errorf("a failure to connect leads to advice that can lose data:\n%s", out)
		}
	}
}

func TestHealthTakesNoReassignmentForAFault(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Controllers(1))
	at := " -b " + c.BootstrapServers()
	requireResult(t, "topics --create --topic t --replica-assignment 1"+at, 0, "Created")
	for range 8 {
		c.Produce("t", ottlatest.Record{Value: make([]byte, 900_000)})
	}
	plan := settingsFile(t, `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[2]}]}`)
	requireResult(t, "reassign-partitions --execute --throttle 1000 --reassignment-json-file "+plan+at, 0, "Successfully")
	awaitResult(t, "health"+at, 0, `^Healthy.*NOTE: Reassignments are in progress.*throttle`)
}

func TestADiagnosisStatesOnlyWhatItCouldSee(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("orders", 1), ottlatest.User("shop", "secret"), ottlatest.Allow("shop", "Describe", ottlatest.OnTopic("orders")))
	at := " -b " + c.BootstrapServers() + " --command-config "
	awaitResult(t, "health"+at+loginFile(t, "shop", "secret"), 0, `^Healthy: 1 of 1 broker serving; 1 partition.*Not checked: the quorum.*Not checked: the brokers' conditions`)
	awaitResult(t, "explain partition orders-0"+at+loginFile(t, "shop", "secret"), 0, `^orders-0 is led by broker 1`)
	awaitResult(t, "explain group g"+at+loginFile(t, "shop", "secret"), 1, `needs Describe on the group`)
	awaitResult(t, "health"+at+loginFile(t, "shop", "wrong"), 2, `^Cannot tell.*fails the login`)
	awaitResult(t, "health"+at+settingsFile(t, ""), 2, `^Cannot tell.*security.protocol`)
	awaitResult(t, "health"+at+"absent", 2, `absent`)
	awaitResult(t, "explain quorum --bootstrap-controller "+c.BootstrapServers()+" --command-config "+loginFile(t, "shop", "wrong"), 1,
		`^UNKNOWN: [^\n]*fails the login\.\n[^\n]*\n  Fix: [^\n]*\nottla explain: the state of the quorum is unknown\n$`)
}

func silentAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	needs(t, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

func TestExplainQuorumLooksPastAFrozenAddress(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Controllers(1))
	awaitResult(t, "explain quorum --bootstrap-controller "+silentAddress(t)+","+c.Controllers()[0].Addr()+
		" --command-config "+settingsFile(t, "default.api.timeout.ms=1000"), 0, `^Controller 101 leads`)
}

func TestExplainNamesATransactionThatHoldsOffsets(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("in", 1), ottlatest.Setting("offsets.topic.num.partitions", "1"))
	at := " -b " + c.BootstrapServers()
	requireResult(t, "consumer-groups --reset-offsets --group other --topic in --to-earliest --execute"+at, 0, "NEW-OFFSET")
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.TransactionalID("copier"), kgo.TransactionTimeout(10*time.Minute))
	needs(t, err)
	defer client.Close()
	id, epoch, err := client.ProducerID(t.Context())
	needs(t, err)
	_, err = client.Request(t.Context(), &kmsg.AddOffsetsToTxnRequest{TransactionalID: "copier", ProducerID: id, ProducerEpoch: epoch, Group: "g"})
	needs(t, err)
	_, err = client.SeedBrokers()[0].Request(t.Context(), commitByName{&kmsg.TxnOffsetCommitRequest{
		TransactionalID: "copier", ProducerID: id, ProducerEpoch: epoch, Group: "g", Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "in", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}},
	}})
	needs(t, err)
	awaitResult(t, "explain group g"+at, 0, `An open transaction has the group's offsets of in:0.*"copier".*timeout 10m`)
	awaitResult(t, "explain group other"+at, 0, `^[^\n]*\nTotal lag: 0\.\n$`)
}

type commitByName struct{ *kmsg.TxnOffsetCommitRequest }

func (commitByName) MaxVersion() int16 { return 4 }

func TestExplainSaysWhatKeepsRecords(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t)
	for policy, want := range map[string]string{
		"delete":  `past retention.ms=3600000.*lower segment.ms.*lacks compact`,
		"compact": `lacks delete.*active segment.*min.cleanable.dirty.ratio=0.5.*max.compaction.lag.ms`,
	} {
		c.CreateTopicWith(policy, 1, map[string]string{"cleanup.policy": policy, "retention.ms": "3600000"})
		c.Produce(policy, ottlatest.Record{Key: []byte("k"), Timestamp: time.Now().Add(-2 * time.Hour)}, ottlatest.Record{Key: []byte("k")})
		awaitResult(t, "explain partition "+policy+"-0 -b "+c.BootstrapServers(), 0, `in sync: 1\.\nWhat keeps its records.*`+want)
	}
}

// launchNode runs a node as a process of the test binary, which TestMain has put on the PATH.
func launchNode(t *testing.T, n *servertest.Cluster, formatFlags string) *servertest.Server {
	if formatFlags != "" {
		requireResult(t, "storage format -c "+n.Properties+" "+formatFlags, 0, "")
	}
	return servertest.LaunchProgram(t, "ottla", "server", n.Properties)
}

func initialControllers(nodes []*servertest.Cluster) string {
	var voters []string
	for _, n := range nodes {
		voters = append(voters, fmt.Sprintf("%d@%s:AAAAAAAAAAAAAAAAAAA1%dA", n.ID, n.Controller, n.ID))
	}
	return " --initial-controllers " + strings.Join(voters, ",")
}

func TestHealthNamesMistakesOfASetup(t *testing.T) {
	t.Parallel()
	const authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	for name, c := range map[string]struct {
		flags, setting, want string
		code                 int
	}{
		"three founders":    {"-t one --standalone", "", `OUTAGE: 3 controllers each lead a quorum of their own.*--standalone`, 1},
		"three cluster ids": {"-t ID VOTERS", "", `OUTAGE: The nodes have 3 different cluster ids`, 1},
		"no founder":        {"-t one --no-initial-controllers", "", `OUTAGE: No controller has a voter set.*--no-initial-controllers`, 1},
		"no super users":    {"-t one VOTERS", authorizer, `UNKNOWN: .*super.users`, 2},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := servertest.Combined(t, 3, c.setting)
			for _, n := range nodes {
				launchNode(t, n, strings.NewReplacer("ID", fmt.Sprint("id", n.ID), "VOTERS", initialControllers(nodes)).Replace(c.flags))
			}
			awaitResult(t, "health --bootstrap-controller "+nodes[0].Controller, c.code, `^[^\n]*\n\n`+c.want)
			awaitResult(t, "explain quorum --bootstrap-controller "+nodes[0].Controller, c.code-1, c.want)
			if name == "three founders" {
				awaitResult(t, "health -b "+nodes[0].Bootstrap, 1, c.want)
			}
		})
	}
}

func TestHealthNamesADeniedPrincipal(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	const plain = `.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ` +
		`username="node" password="n" user_node="n" user_admin="a";`
	start := func(superUsers string) []*servertest.Cluster {
		nodes := servertest.Combined(t, 2, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"allow.everyone.if.no.acl.found=true", "super.users="+superUsers, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
			"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.controller.protocol=PLAIN", "listener.name.controller"+plain, "replica.lag.time.max.ms=2000")
		for _, n := range nodes {
			launchNode(t, n, "-t one"+initialControllers(nodes))
		}
		return nodes
	}
	login := settingsFile(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="a";`)
	awaitResult(t, "health --command-config "+login+" --bootstrap-controller "+start("User:admin")[0].Controller, 1, `OUTAGE: The authorizer.*disconnects User:node`)

	at := " -b " + start("User:node")[0].Bootstrap
	awaitResult(t, "health"+at, 0, `2 of 2 brokers serving`)
	requireResult(t, "topics --create --topic t --replica-assignment 1:2"+at, 0, "Created")
	requireResult(t, "acls --add --cluster --allow-principal User:ANONYMOUS --operation Alter"+at, 0, "")
	requireResult(t, "producer-perf-test --topic t --num-records 20 --record-size 1 --throughput 10"+at, 0, "")
	awaitResult(t, "health"+at, 1, `DEGRADED: The authorizer.*denies ClusterAction to User:ANONYMOUS.*out of sync`)
	awaitResult(t, "explain partition t-0"+at, 0, `denies ClusterAction to User:ANONYMOUS`)
	requireResult(t, "acls --add --cluster --allow-principal User:ANONYMOUS --operation ClusterAction"+at, 0, "")
	awaitResult(t, "health --wait 1m"+at, 0, `^Healthy`)
}

func TestTheAdviceForALostMetaPropertiesWorks(t *testing.T) {
	t.Parallel()
	n := servertest.New(t)
	server := launchNode(t, n, "-t one --standalone")
	server.WaitFor(t, servertest.Started)
	requireResult(t, "topics --create --topic kept -b "+n.Bootstrap, 0, "Created")
	server.Stop(t)
	file := filepath.Join(n.Data, "meta.properties")
	needs(t, os.Remove(file))
	server = launchNode(t, n, "")
	server.WaitFor(t, "replace-a-disk.md")
	lines := regexp.MustCompile(`meta.properties is missing.* lines: (.*?)\. `).FindStringSubmatch(server.Log())
	if lines == nil {
		t.Fatal(server.Log())
	}
	needs(t, os.WriteFile(file, []byte(strings.ReplaceAll(lines[1], ", ", "\n")), 0o644))
	launchNode(t, n, "")
	awaitResult(t, "topics --list -b "+n.Bootstrap, 0, "^kept\n")
}

func TestHealthAndExplainShowTheRelease(t *testing.T) {
	t.Parallel()
	n := servertest.New(t)
	launchNode(t, n, "-t one --standalone")
	release := regexp.QuoteMeta(command.OttlaVersion())
	awaitResult(t, "health --wait 1m -b "+n.Bootstrap, 0, `\nRelease: `+release+` on node 1\.\n`)
	awaitResult(t, "health --json -b "+n.Bootstrap, 0, `"releases": \[\s*{\s*"node": 1,\s*"release": "`+release+`"\s*}\s*]`)
	awaitResult(t, "explain broker 1 -b "+n.Bootstrap, 0, `\nRelease: `+release+`\.\n`)
}

func TestHealthShowsTheRefusalsThatAUserMayDescribe(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("orders", 1), ottlatest.User("root", "secret"), ottlatest.User("watcher", "secret"),
		ottlatest.Allow("root", "All", ottlatest.OnCluster()), ottlatest.Allow("root", "All", ottlatest.OnTopic("orders")),
		ottlatest.Allow("watcher", "Describe", ottlatest.OnCluster()))
	at := " -b " + c.BootstrapServers() + " --command-config "
	root := at + loginFile(t, "root", "secret")
	watcher := at + loginFile(t, "watcher", "secret")
	const noFindings = `^Healthy[^\n]*\nRelease[^\n]*\nIf one application[^\n]*\n$`
	awaitResult(t, "health"+root, 0, noFindings)

	awaitResult(t, "topics --describe --topic orders"+watcher, 1, "")
	requireResult(t, "configs --alter --topic orders --add-config max.message.bytes=2000"+root, 0, "")
	requireResult(t, "configs --alter --user root --add-config producer_byte_rate=290"+root, 0, "")
	poll.Until(t, time.Minute, "a rejected and throttled producer", func() bool {
		typed(t, "ottla producer-perf-test --topic orders --num-records 1 --record-size 3000 --throughput -1"+root)
		out := awaitResult(t, "health"+root, 0, `as User:watcher.*no ACL allows (?i:describe on topic):orders`)
		return strings.Contains(out, "MESSAGE_TOO_LARGE") && strings.Contains(out, "A quota")
	})
	awaitResult(t, "health"+watcher, 0, `^Healthy[^\n]*\nRelease[^\n]*\nNot checked: failed logins[^\n]*need Alter on the cluster.\nIf one application[^\n]*\n$`)
	requireResult(t, "acls --add --allow-principal User:watcher --operation Describe --topic orders"+root, 0, "")
	if out := awaitResult(t, "health"+watcher, 0, `MESSAGE_TOO_LARGE for topic "orders"`); strings.Contains(out, "quota") || strings.Contains(out, "2000") {
		t.Errorf("without Alter, the report has a row without a topic, or a node's own words:\n%s", out)
	}
}
