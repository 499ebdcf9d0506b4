//go:build interop

package console

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

// cause is a reason for which a group does not advance, with patterns of what the three views say. GROUP stands for the
// group's id, which is also the name of its topic.
type cause struct {
	name    string
	health  string
	fact    string // in explain group, and on the group's page
	state   string // on the group's page
	maySkip bool   // health offers to skip a record, which is right only if the consumer has had it and has not got past it
	// awaitsOwner is set if the group waits for the member that has had the record. In the wait's first minute, that looks like a crash loop.
	awaitsOwner bool
	isStreams   bool
}

var causes = []cause{
	{name: "bad-record", health: `Group "GROUP" is stuck at offset 5`, fact: `client "GROUP" at 127.0.0.1, which has moved none of its offsets`, state: "stuck", maySkip: true},
	{name: "bad-partition", health: `Group "GROUP" is stuck at offset 5 of GROUP-1`, fact: `which moves its offsets in other partitions`, state: "stuck", maySkip: true},
	{name: "crash-loop", health: `Group "GROUP" is stuck at offset 5`, fact: `consumers have started \d+ times`, state: "stuck", maySkip: true},
	{name: "slow-replay", health: `"GROUP" +1 +\d+ +GROUP-\d +\w+ +\dm( +reads only other partitions)?\n`, fact: `oldest unread record has waited`, state: "behind|reads only other partitions"},
	{name: "slow-poll", health: `"GROUP" +\d .* keeps rebalancing`, fact: `its max.poll.interval.ms is 6000`, state: "keeps rebalancing"},
	{name: "stopped", health: `"GROUP" +0 .* no members`, fact: `has 0 members`, state: "no members"},
	{name: "static-down", health: `Group "GROUP" waits for member`, fact: `client "GROUP" at 127.0.0.1 to send a heartbeat`, state: "waits for member .*", awaitsOwner: true},
	{name: "hung-join", health: `Group "GROUP" waits for member "hung-`, fact: `client "hung" at 127.0.0.1 to join the rebalance`, state: `waits for member "hung-.*`, awaitsOwner: true},
	{name: "hung-revocation", health: `Group "GROUP" waits for member`, fact: `client "hung" at 127.0.0.1 to give up partitions`, state: "waits for member .*", awaitsOwner: true},
	{name: "pending-offsets", health: `Group "GROUP" waits for the transaction of "GROUP"`, fact: `that transaction has offsets of the group`, state: `waits for the transaction of "GROUP"`},
	{name: "open-transaction", health: `"GROUP" +1 .* waits for the transaction of "writer"`, fact: `wait there for the transaction of "writer"`, state: `waits for the transaction of "writer".*`},
	{name: "lost-marker", health: `transactions abort .*--topic GROUP `, fact: `wait there for an open transaction`, state: "waits for an open transaction.*"},
	{name: "no-right", health: `"GROUP" is being refused: TOPIC_AUTHORIZATION_FAILED`, fact: `is being refused: TOPIC_AUTHORIZATION_FAILED`, state: "stuck"},
	{name: "quota", health: `A quota (slows|has slowed) client "GROUP"`, fact: `a quota (slows|has slowed) client "GROUP"`, state: "stuck|reads only other partitions"},
	{name: "no-leader", health: `OUTAGE: Broker 2 .*\n(  .*\n)*  .*GROUP-0`, fact: `GROUP-0.*(no leader|LEADER_NOT_AVAILABLE)`, state: ""},
	{name: "hung-task", health: `Group "GROUP" waits for member`, fact: `client "hung-.*" at 127.0.0.1 to give up partitions`, state: "waits for member .*", isStreams: true, awaitsOwner: true},
	{name: "no-source", health: `Group "GROUP" waits for the topics of its topology`, fact: `topics of its topology, which are missing`, state: "waits for the topics of its topology", isStreams: true},
}

func (c cause) groups() []string {
	if c.isStreams {
		return []string{"java-" + c.name}
	}
	return []string{"java-" + c.name, "rdkafka-" + c.name}
}

func TestEachViewNamesWhyAGroupDoesNotAdvance(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 1, 2, "ottla.console.listener=127.0.0.1:0", "group.initial.rebalance.delay.ms=0",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true",
		"offsets.topic.num.partitions=3", "offsets.topic.replication.factor=1", "transaction.state.log.num.partitions=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "transaction.partition.verification.enable=false", "auto.create.topics.enable=false",
		"group.streams.max.heartbeat.interval.ms=200000", "group.streams.max.session.timeout.ms=600000")
	for _, n := range append(controllers, brokers...) {
		n.Format(t)
	}
	controllers[0].Launch(t)
	v, bootstrap := visit(t, brokers[0].Launch(t)), brokers[0].Bootstrap
	var groups []string
	for _, c := range causes {
		groups = append(groups, c.groups()...)
	}
	prepareGroups(t, brokers, groups)
	v = v.logIn("ops", "secret")
	of := func(client string) []string {
		return slices.DeleteFunc(slices.Clone(groups), func(g string) bool { return !strings.HasPrefix(g, client) })
	}
	servertest.LaunchTool(t, "testdata/Causes.java", append([]string{bootstrap, t.TempDir()}, of("java-")...)...)
	servertest.LaunchProgram(t, "python3", append([]string{"testdata/causes.py", bootstrap}, of("rdkafka-")...)...)

	var table strings.Builder
	poll.UntilSuccess(t, 3*time.Minute, "the views of all groups", func() error {
		_ = admin.Sleep(t.Context(), 5*time.Second) // a look at all groups is not cheap
		table.Reset()
		health := printed(bootstrap, "explain", "problems")
		var failures []error
		for _, c := range causes {
			for _, group := range c.groups() {
				if !c.maySkip && !c.awaitsOwner && offersSkip(health, group) {
					t.Fatalf("health offers to skip a record of %s:\n%s", group, health)
				}
				row, err := c.look(v, bootstrap, group, health)
				table.WriteString(row)
				failures = append(failures, err)
			}
		}
		if err := errors.Join(failures...); err != nil {
			return fmt.Errorf("%w\nhealth says: %s", err, health)
		}
		return nil
	})
	t.Log("\n" + table.String())
}

func offersSkip(health, group string) bool {
	return strings.Contains(health, "--reset-offsets --group "+group+" ")
}

// look returns what each view says of a group.
func (c cause) look(v visitor, bootstrap, group, health string) (row string, _ error) {
	page := data[struct {
		Trouble, Evidence string
		Gaps              []string
	}](v, "/group.json?id="+group)
	views := []struct{ name, pattern, text string }{
		{"health", c.health, health},
		{"explain group", "(?i)" + c.fact, printed(bootstrap, "explain", "group", group)},
		{"console", "(?i)" + c.fact, page.Evidence + strings.Join(page.Gaps, " ")},
		{"its state", "^(" + c.state + ")$", page.Trouble},
	}
	var failures []error
	for _, view := range views {
		found := regexp.MustCompile(strings.ReplaceAll(view.pattern, "GROUP", group)).FindStringIndex(view.text)
		if found != nil {
			row += fmt.Sprintf(" | %s: %s", view.name, strings.Join(strings.Fields(view.text[found[0]:found[1]]), " "))
		} else if view.text == health {
			failures = append(failures, fmt.Errorf("%s: health lacks %s", group, view.pattern))
		} else {
			failures = append(failures, fmt.Errorf("%s: %s lacks %s: %s", group, view.name, view.pattern, view.text))
		}
	}
	if offersSkip(health, group) != c.maySkip {
		failures = append(failures, fmt.Errorf("%s: whether health offers a skip: want %v", group, c.maySkip))
	}
	return group + row + "\n", errors.Join(failures...)
}

// prepareGroups gives each group a topic with two partitions, in which it is at offset 5. It also sets up the causes that lie
// outside the consumer. Only the topics that are to lose their leader are on the second broker.
func prepareGroups(t *testing.T, brokers []*servertest.Cluster, groups []string) {
	bootstrap, manual := brokers[0].Bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner())
	client := shop.Client(t, bootstrap, manual)
	run := func(args ...string) {
		out, err := servertest.Ottla(t, append(args, "--bootstrap-server", bootstrap)...)
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	writer := shop.Client(t, bootstrap, manual, kgo.TransactionalID("writer"), kgo.TransactionTimeout(15*time.Minute))
	shop.Check(t, writer.BeginTransaction())
	_, _, err := writer.ProducerID(t.Context()) // this and the commit create the internal topics
	shop.Check(t, err)
	shop.CreateTopic(t, client, "first", 1)
	shop.Commit(t, client, "first", "first", 0)
	run("configs", "--alter", "--user", "ops", "--add-config", "SCRAM-SHA-512=[password=secret]")
	second := brokers[1].Start(t)

	var written []string
	for _, group := range groups {
		_, name, _ := strings.Cut(group, "-")
		assignment, count := "1,1", 10
		switch name {
		case "no-leader":
			assignment = "2,2"
		case "slow-replay":
			count = 300
		default:
			written = append(written, group)
		}
		run("topics", "--create", "--topic", group, "--replica-assignment", assignment)
		var offsets kadm.Offsets
		for partition := range int32(2) {
			produceTo(t, client, group, partition, count)
			offsets.AddOffset(group, partition, 5, -1)
		}
		shop.Check(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets))
		switch name {
		case "open-transaction":
			produceTo(t, writer, group, 0, 1)
		case "lost-marker":
			writeBehindTheCoordinator(t, bootstrap, group)
		case "no-right":
			run("acls", "--add", "--allow-principal", "User:ANONYMOUS", "--allow-principal", "User:ops", "--operation", "Write", "--topic", group)
		case "no-source": // Kafka Streams gives up after two heartbeats
			run("configs", "--alter", "--group", group, "--add-config", "streams.heartbeat.interval.ms=200000,streams.session.timeout.ms=600000")
		case "quota":
			run("configs", "--alter", "--client", group, "--add-config", "consumer_byte_rate=1")
		}
	}
	second.Kill()
	var writing sync.WaitGroup
	t.Cleanup(writing.Wait)
	writing.Go(func() {
		for admin.Sleep(t.Context(), time.Second) == nil {
			for _, topic := range written {
				client.TryProduce(context.Background(), &kgo.Record{Topic: topic}, nil)
				client.TryProduce(context.Background(), &kgo.Record{Topic: topic, Partition: 1}, nil)
			}
		}
	})
}

// writeBehindTheCoordinator opens a transaction in partition 0 that no coordinator has, which is how a lost marker looks.
func writeBehindTheCoordinator(t *testing.T, bootstrap, topic string) {
	client := shop.Client(t, bootstrap, kgo.MaxVersions(kversion.V3_7_0())) // later versions add the partition themselves
	b := record.NewBuilder(0, record.None)
	b.SetProducer(777_000, 0, 0)
	b.SetTransactional()
	b.Append(time.Now().UnixMilli(), nil, []byte("paid"))
	batch, err := b.Build()
	shop.Check(t, err)
	resp, err := client.Broker(1).Request(t.Context(), &kmsg.ProduceRequest{
		TransactionID: new("lost"), Acks: -1, TimeoutMillis: 10_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}},
	})
	shop.Check(t, err)
	shop.Check(t, kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode))
}
