//go:build interop

package mirror

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestMain(m *testing.M) { servertest.Main(m) }

const (
	partitions = 3
	password   = "very-secret"
)

var quickRestart = []string{"broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=300"}

func writeFile(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	shop.Check(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

// move is a migration from a Kafka broker to an Ottla node.
type move struct {
	t            *testing.T
	old, target  *servertest.Cluster
	kafka, ottla *servertest.Server
	sourceFlags  []string // for create and verify

	admin, transactional *kgo.Client
	rounds               int
	committed            []string // the values in topic orders
}

func newMove(t *testing.T, old *servertest.Cluster, kafka *servertest.Server, targetSettings ...string) *move {
	m := &move{t: t, old: old, kafka: kafka, target: servertest.New(t, slices.Concat(quickRestart, targetSettings)...)}
	m.target.Format(t)
	m.ottla = m.target.Start(t)
	manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
	m.admin = shop.Client(t, old.Bootstrap, manual, kgo.ProducerBatchCompression(kgo.GzipCompression()))
	m.transactional = shop.Client(t, old.Bootstrap, manual, kgo.TransactionalID("shop"), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	create := func(topic string, partitions int32, settings map[string]*string) { // Kafka 2.0 has no default replication factor
		_, err := kadm.NewClient(m.admin).CreateTopic(t.Context(), partitions, 1, settings, topic)
		shop.Check(t, err)
	}
	create("orders", partitions, nil)
	create("stock", 1, map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new("100"), "min.cleanable.dirty.ratio": new("0")})
	create("trimmed", 1, nil)
	return m
}

func (m *move) mirror(args ...string) string {
	m.t.Helper()
	out, err := servertest.Ottla(m.t, slices.Concat([]string{"mirror"}, args, []string{"--mirror", "old", "--bootstrap-server", m.target.Bootstrap})...)
	if m.t.Logf("mirror %s\n%s", args[0], out); err != nil || strings.Contains(out, password) {
		m.t.Fatalf("mirror %s: %v\n%s", args[0], err, m.ottla.Log())
	}
	return out
}

// write runs transactions over all partitions of orders, aborts every third, and updates the other topics.
func (m *move) write(rounds int) {
	ctx := m.t.Context()
	for range rounds {
		m.rounds++
		commits := m.rounds%3 != 0
		shop.Check(m.t, m.transactional.BeginTransaction())
		var records []*kgo.Record
		for i := range int32(4 * partitions) {
			value := fmt.Sprintf("%d/%d/%s", m.rounds, i, strings.Repeat("x", 100))
			records = append(records, &kgo.Record{Topic: "orders", Partition: i % partitions, Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "h"}}})
			if commits {
				m.committed = append(m.committed, value)
			}
		}
		shop.Check(m.t, m.transactional.ProduceSync(ctx, records...).FirstErr())
		shop.Check(m.t, m.transactional.EndTransaction(ctx, kgo.TransactionEndTry(commits)))
		shop.Check(m.t, m.admin.ProduceSync(ctx, &kgo.Record{Topic: "trimmed", Value: []byte("x")},
			&kgo.Record{Topic: "stock", Key: fmt.Append(nil, m.rounds%5), Value: fmt.Append(nil, m.rounds)}).FirstErr())
	}
}

// consume reads n committed records of orders in group billing, and commits their offsets.
func (m *move) consume(bootstrap string, n int) (values []string) {
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	consumer := shop.Client(m.t, bootstrap, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	for len(values) < n {
		records := consumer.PollRecords(ctx, n-len(values)).Records()
		shop.Check(m.t, ctx.Err())
		shop.Check(m.t, consumer.CommitRecords(ctx, records...))
		for _, r := range records {
			values = append(values, string(r.Value))
		}
	}
	return values
}

// run mirrors the source while both sides restart, and promotes the mirror. One group reads the records in
// four parts: from the source, then from Ottla with franz-go and with librdkafka, and last from Kafka 4.4.0 on
// Ottla's directories, with Java. It must see every record once.
func (m *move) run(sourceAddress string, restartSource func()) {
	t := m.t
	m.write(10)
	trim := kadm.Offsets{}
	trim.AddOffset("trimmed", 0, 7, -1)
	_, err := kadm.NewClient(m.admin).DeleteRecords(t.Context(), trim)
	shop.Check(t, err)
	m.mirror(append([]string{"create", "--source", sourceAddress, "--topics", ".*"}, m.sourceFlags...)...)
	m.write(20)
	m.ottla.Kill()
	m.write(10)
	m.ottla = m.target.Start(t)
	m.write(10)
	restartSource()
	m.write(10)
	seen := m.consume(m.old.Bootstrap, 100)
	if out := m.mirror("promote", "--quiet-time", "1s", "--timeout", "1m"); strings.Contains(out, "not compared: source broker") {
		t.Error("the source has not responded to a request of the comparison")
	}
	m.mirror(append([]string{"verify"}, m.sourceFlags...)...)
	m.mirror("describe")
	m.mirror("delete")
	m.kafka.Kill()

	seen = append(seen, m.consume(m.target.Bootstrap, 100)...)
	out := servertest.Run(t, "", "kcat", "-q", "-b", m.target.Bootstrap, "-G", "billing", "-e", "-X", "auto.offset.reset=earliest", "orders")
	seen = append(seen, strings.Fields(out)...)
	m.ottla.Stop(t)
	if log := m.ottla.Log(); strings.Contains(log, password) || strings.Contains(log, "ERROR") {
		t.Errorf("Ottla has logged an error or the secret:\n%s", log)
	}

	// Kafka hands out producer id 0 again, which the source has used too.
	m.target.StartKafka(t)
	m.admin = shop.Client(t, m.target.Bootstrap)
	m.transactional = shop.Client(t, m.target.Bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("shop"))
	m.write(5)
	out = servertest.Kafka(t, "org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", m.target.Bootstrap, "--topic", "orders",
		"--group", "billing", "--isolation-level", "read_committed", "--timeout-ms", "20000", "--max-messages", fmt.Sprint(len(m.committed)-len(seen)))
	seen = append(seen, slices.DeleteFunc(strings.Fields(out), func(word string) bool { return !strings.HasSuffix(word, "xxx") })...)
	if slices.Sort(seen); !slices.Equal(seen, slices.Sorted(slices.Values(m.committed))) {
		t.Errorf("the group has read %d records, which are not the %d committed ones", len(seen), len(m.committed))
	}
}

// newSecuredMove returns the address of Kafka's listener with TLS and SCRAM. The last of sourceFlags is its client file.
func newSecuredMove(t *testing.T) (_ *move, address string) {
	notAfter := time.Now().Add(time.Hour)
	authority, err := certs.NewAuthority(notAfter)
	shop.Check(t, err)
	keys, err := authority.Issue("kafka", notAfter, "127.0.0.1")
	shop.Check(t, err)
	old, secured := servertest.New(t, quickRestart...), fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	listeners := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,USERS://%s", old.Bootstrap, old.Controller, secured)
	const module = "org.apache.kafka.common.security.scram.ScramLoginModule required"
	old.Set(t, "listeners="+listeners, "advertised.listeners="+listeners, "log.cleaner.backoff.ms=200",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_SSL",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+writeFile(t, string(keys)), "listener.name.users.sasl.enabled.mechanisms=SCRAM-SHA-512",
		"listener.name.users.scram-sha-512.sasl.jaas.config="+module+";",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	old.FormatByKafkaAs(t, "AAAAAAAAAAAAAAAAAAAAAg", "--standalone", "--add-scram", "SCRAM-SHA-512=[name=mirror,password="+password+"]")
	m := newMove(t, old, old.StartKafka(t))
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs), kadm.NewACLs().Groups("*").Operations(kadm.OpDescribe),
	} {
		_, err := kadm.NewClient(m.admin).CreateACLs(t.Context(), acls.Allow("User:mirror").ResourcePatternType(kadm.ACLPatternLiteral))
		shop.Check(t, err)
	}
	m.sourceFlags = []string{"--source-config", writeFile(t, "security.protocol=SASL_SSL", "ssl.truststore.type=PEM",
		"ssl.truststore.location="+writeFile(t, string(authority.PEM)), "sasl.mechanism=SCRAM-SHA-512",
		"sasl.jaas.config="+module+` username="mirror" password="`+password+`";`)}
	return m, secured
}

// restartKafka first reads up to the last transaction's markers. A Kafka that is killed before it has written them can
// end up without them, and the next transaction's markers then decide both.
func (m *move) restartKafka() {
	committedIn(m.t, m.old.Bootstrap, "orders")
	m.kafka.Kill()
	m.kafka = m.old.StartKafka(m.t)
}

func TestKafkaWithTLSAndSCRAM(t *testing.T) {
	m, secured := newSecuredMove(t)
	m.run(secured, m.restartKafka)
}

// TestKafkaUnderZooKeeper has a source without topic ids, and topics in message formats 0 and 1.
func TestKafkaUnderZooKeeper(t *testing.T) {
	old := servertest.New(t)
	servertest.UseKafkaRelease(t, "2.7.2", []*servertest.Cluster{old})
	zooKeeper, _ := old.StartZooKeeper(t)
	old.Properties = writeFile(t, "broker.id=1", "zookeeper.connect="+zooKeeper, "listeners=PLAINTEXT://"+old.Bootstrap, "log.dirs="+old.Data,
		"offsets.topic.num.partitions=2", "offsets.topic.replication.factor=1", "transaction.state.log.num.partitions=2",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "group.initial.rebalance.delay.ms=0", "log.cleaner.backoff.ms=200")
	start := func() *servertest.Server {
		s := old.LaunchKafka(t)
		s.WaitFor(t, "[KafkaServer id=1] started")
		return s
	}
	m := newMove(t, old, start())
	for _, format := range []string{"0.9.0", "0.10.2"} {
		topic := "format-" + format
		shop.CreateTopic(t, m.admin, topic, 1, "message.format.version="+format)
		for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression()} {
			producer := shop.Client(t, old.Bootstrap, kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(codec), kgo.DefaultProduceTopic(topic))
			value := strings.Repeat("x", 500)
			shop.Check(t, producer.ProduceSync(t.Context(), kgo.KeyStringRecord("a", value), kgo.StringRecord(value), kgo.StringRecord(value)).FirstErr())
		}
	}
	m.run(old.Bootstrap, func() {
		m.kafka.Stop(t)
		m.kafka = start()
	})
}
