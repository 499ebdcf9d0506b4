//go:build interop

package cluster

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

var resets = flag.Int("resets", 2, "how often TestForceMovesEveryClientsGroup resets each group")

const resetPartitions = 3

// readLog collects the lines that the Go clients' members would print.
type readLog struct {
	mu    sync.Mutex
	lines strings.Builder
}

func (l *readLog) add(group string, value []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(&l.lines, "READ %s %s\n", group, value)
}

func (l *readLog) Log() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.String()
}

// Three members of each kind of client read a topic under traffic, and commit five times a second. After each reset,
// they must read the record at the new offset again, and none before it.
func TestForceMovesEveryClientsGroup(t *testing.T) {
	thorough.Only(t)
	nodes := servertest.Combined(t, 3, "offsets.topic.replication.factor=3", "transaction.state.log.replication.factor=3",
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=3000")
	var seeds []string
	var servers []*servertest.Server
	for _, n := range nodes {
		n.Format(t)
		servers = append(servers, n.Launch(t))
		seeds = append(seeds, n.Bootstrap)
	}
	for _, s := range servers {
		s.WaitFor(t, servertest.Started)
	}
	at := strings.Join(seeds, ",")
	admin := feed(t, seeds)

	logs := map[string]interface{ Log() string }{}
	java := strings.Fields("java-eager java-cooperative java-static java-consumer java-transactions-eager java-transactions-consumer " +
		"streams-classic streams-once-classic streams-streams streams-once-streams")
	jvm := servertest.LaunchTool(t, "Members.java", append([]string{at, t.TempDir()}, java...)...)
	for _, group := range java {
		logs[group] = jvm
	}
	rdkafka := strings.Fields("rdkafka-eager rdkafka-cooperative rdkafka-consumer")
	python := servertest.LaunchProgram(t, "python3", append([]string{"members.py", at}, rdkafka...)...)
	for _, group := range rdkafka {
		logs[group] = python
	}
	own := new(readLog)
	logs["franz-cooperative"], logs["franz-consumer"] = own, own
	logs["sarama-eager"] = own
	for range 3 {
		runFranz(t, seeds, own, "franz-cooperative")
		runFranz(t, seeds, own, "franz-consumer", kgo.ServerSideBalancer())
		runSarama(t, seeds, own, "sarama-eager")
	}

	var all sync.WaitGroup
	for group, log := range logs {
		all.Go(func() { t.Run(group, func(t *testing.T) { resetRepeatedly(t, admin, at, group, log.Log) }) })
	}
	all.Wait()
}

// feed writes five records a second to each partition. A value is the record's partition and offset.
func feed(t *testing.T, seeds []string) *kadm.Client {
	producer, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(producer.Close)
	if _, err := kadm.NewClient(producer).CreateTopics(t.Context(), resetPartitions, 3, nil, "in", "out"); err != nil {
		t.Fatal(err)
	}
	go func() {
		for offset := 0; t.Context().Err() == nil; offset++ {
			for p := range int32(resetPartitions) {
				producer.Produce(t.Context(), &kgo.Record{Topic: "in", Partition: p, Value: fmt.Appendf(nil, "%d@%d", p, offset)}, nil)
			}
			time.Sleep(200 * time.Millisecond)
		}
	}()
	return kadm.NewClient(producer)
}

func hasCommitted(t *testing.T, admin *kadm.Client, group string, offset int64) bool {
	committed, _ := admin.FetchOffsets(t.Context(), group) // it is empty after an error
	for p := range int32(resetPartitions) {
		if committed["in"][p].At < offset {
			return false
		}
	}
	return true
}

func resetRepeatedly(t *testing.T, admin *kadm.Client, at, group string, log func() string) {
	tool := []string{"consumer-groups", "--topic", "in"}
	if strings.HasSuffix(group, "-streams") {
		tool = []string{"streams-groups", "--input-topic", "in"}
	}
	reads := func(text string, offset int) (partitions int) {
		for p := range resetPartitions {
			if strings.Contains(text, fmt.Sprintf("READ %s %d@%d\n", group, p, offset)) {
				partitions++
			}
		}
		return partitions
	}
	lostRaces := 0
	defer func() {
		deaths := regexp.MustCompile("DIED "+group+" .*").FindAllString(log(), -1)
		t.Logf("%d resets, %d lost races; %d members died; %d rewinds failed", *resets, lostRaces, len(deaths), strings.Count(log(), "UNKNOWN "+group+"\n"))
		for _, death := range deaths {
			t.Error(death)
		}
	}()
	for offset := 1; offset <= *resets; offset++ {
		poll.Until(t, 2*time.Minute, "commits beyond the new offset", func() bool { return hasCommitted(t, admin, group, int64(*resets+20)) })
		from := len(log())
		out, err := servertest.Ottla(t, append(tool, "-b", at, "--reset-offsets", "--group", group, "--to-offset", fmt.Sprint(offset), "--execute", "--force")...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		lostRaces += strings.Count(out, "a member has rejoined")
		poll.Until(t, 2*time.Minute, "reading from the new offset", func() bool { return reads(log()[from:], offset) == resetPartitions })
		if reads(log()[from:], offset-1) > 0 {
			t.Errorf("a member has gone back beyond offset %d", offset)
		}
	}
}

func runFranz(t *testing.T, seeds []string, log *readLog, group string, options ...kgo.Opt) {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.ConsumerGroup(group), kgo.ConsumeTopics("in"),
		kgo.AutoCommitInterval(200*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	go func() {
		for t.Context().Err() == nil {
			client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { log.add(group, r.Value) })
		}
	}()
}

type saramaReader struct {
	log   *readLog
	group string
}

func (saramaReader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaReader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r saramaReader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		r.log.add(r.group, m.Value)
		session.MarkMessage(m, "")
	}
	return nil
}

func runSarama(t *testing.T, seeds []string, log *readLog, group string) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = 200 * time.Millisecond
	member, err := sarama.NewConsumerGroup(seeds, group, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = member.Close() })
	go func() {
		for t.Context().Err() == nil {
			_ = member.Consume(t.Context(), []string{"in"}, saramaReader{log, group}) // it returns at each rebalance
		}
	}()
}
