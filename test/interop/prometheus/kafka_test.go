//go:build interop

package prometheus

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestMain(m *testing.M) { servertest.Main(m) }

const requestMetrics = "kafka_network_requestmetrics_"

// samples are values by a metric's name and the values of its labels, sorted by label: "name a b".
type samples map[string]float64

var (
	sampleLine = regexp.MustCompile(`(?m)^(kafka_\w+)(\{.*\})? (\S+)$`)
	labelPair  = regexp.MustCompile(`\w+="([^"]+)"`)
)

// measured is a cluster in which Kafka or Ottla runs broker 1. Ottla runs the controller and broker 2.
type measured struct {
	t        *testing.T
	node     *servertest.Cluster
	follower *servertest.Server
	metrics  string
	client   *kgo.Client
}

func startMeasured(t *testing.T, isKafka bool) *measured {
	controllers, brokers := servertest.Nodes(t, 1, 2, "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=1",
		"auto.create.topics.enable=false", "broker.session.timeout.ms=60000", "ottla.demotion.enable=false")
	m := &measured{t: t, node: brokers[0], metrics: fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])}
	for _, n := range append(controllers, brokers...) {
		n.Format(t)
	}
	controllers[0].Start(t)
	if isKafka {
		agents, err := filepath.Glob(servertest.Jars(t, "jmx-exporter") + "/jmx_prometheus_javaagent*.jar")
		shop.Check(t, err)
		m.node.Under = []string{"env", "JAVA_TOOL_OPTIONS=-javaagent:" + agents[0] + "=" + m.metrics + ":testdata/exporter.yml"}
		m.node.StartKafka(t)
	} else {
		m.node.Set(t, "ottla.http.listener="+m.metrics)
		m.node.Start(t)
	}
	m.client = m.newClient("load")
	m.tool("topics --create --topic __consumer_offsets --partitions 1 --replication-factor 1") // on broker 1
	m.follower = brokers[1].Start(t)
	m.tool("topics --create --topic small --replica-assignment 1,1 --config max.message.bytes=1000")
	m.tool("topics --create --topic copied --replica-assignment 1:2")
	m.tool("topics --create --topic remote --replica-assignment 2")
	writes := 0.0
	shop.Eventually(t, func() error {
		writes++
		return m.produce("copied", -1, 10, 10_000)
	})
	m.awaitCounted(writes)
	return m
}

var phases = []string{"total", "local", "remote", "responsequeue", "responsesend"}

// awaitCounted waits until the counters have the first writes, the last of which has succeeded. A request counts after its response has been sent.
func (m *measured) awaitCounted(writes float64) {
	m.await(requestMetrics + "errors_total NONE Produce")
	shop.Eventually(m.t, func() error {
		now := m.scrape()
		for _, phase := range phases {
			if got := now[requestMetrics+phase+"timems_count Produce"]; got != writes {
				return fmt.Errorf("the phase %s has counted %v of %v writes", phase, got, writes)
			}
		}
		return nil
	})
}

// newClient sends requests in versions that name topics, and never repeats one.
func (m *measured) newClient(id string, options ...kgo.Opt) *kgo.Client {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), 9)
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(m.node.Bootstrap), kgo.MaxVersions(versions), kgo.ClientID(id), kgo.DisableClientMetrics())...)
	shop.Check(m.t, err)
	m.t.Cleanup(client.Close)
	return client
}

func (m *measured) tool(command string) {
	m.t.Helper()
	if out, err := servertest.Ottla(m.t, strings.Fields(command+" --bootstrap-server "+m.node.Bootstrap)...); err != nil {
		m.t.Fatalf("%s: %v\n%s", command, err, out)
	}
}

func (m *measured) send(req kmsg.Request) kmsg.Response {
	m.t.Helper()
	resp, err := m.client.SeedBrokers()[0].Request(m.t.Context(), req)
	shop.Check(m.t, err)
	return resp
}

func (m *measured) scrape() samples {
	resp, err := http.Get("http://" + m.metrics + "/metrics")
	shop.Check(m.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	shop.Check(m.t, err)
	all := samples{}
	for _, line := range sampleLine.FindAllStringSubmatch(string(text), -1) {
		key := line[1]
		for _, pair := range slices.Sorted(slices.Values(labelPair.FindAllString(line[2], -1))) {
			key += " " + labelPair.FindStringSubmatch(pair)[1]
		}
		all[key], err = strconv.ParseFloat(line[3], 64)
		shop.Check(m.t, err)
	}
	return all
}

// await returns a sample once it is at least 1.
func (m *measured) await(key string) (value float64) {
	m.t.Helper()
	shop.Eventually(m.t, func() error {
		value = m.scrape()[key]
		if value >= 1 {
			return nil
		}
		return fmt.Errorf("%s is %v", key, value)
	})
	return value
}

func produceRequest(topic string, bytes int) *kmsg.ProduceRequest {
	b := record.NewBuilder(0, record.None)
	b.Append(time.Now().UnixMilli(), nil, make([]byte, bytes))
	batch, _ := b.Build() // without compression it cannot fail
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	return req
}

// produce writes one record. The client library takes acks from its own options.
func (m *measured) produce(topic string, acks int16, bytes int, timeoutMs int32) error {
	required := map[int16]kgo.Acks{-1: kgo.AllISRAcks(), 0: kgo.NoAck(), 1: kgo.LeaderAck()}[acks]
	client := m.newClient("load", kgo.RequiredAcks(required), kgo.DisableIdempotentWrite())
	defer client.Close()
	req := produceRequest(topic, bytes)
	req.TimeoutMillis = timeoutMs
	resp, err := req.RequestWith(m.t.Context(), client.SeedBrokers()[0])
	if err == nil && acks != 0 && resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return fmt.Errorf("error code %d", resp.Topics[0].Partitions[0].ErrorCode)
	}
	return err
}

func fetchRequest(topic string, offset int64, waitMs int32, partitions ...int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.SessionEpoch = waitMs, 1<<20, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic}}
	for _, index := range partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = index, offset, 1<<20
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

// fail sends a fixed number of requests, most of which fail.
func (m *measured) fail() {
	for range 20 {
		_ = m.produce("small", 1, 2000, 1000) // the counters show the results
		_ = m.produce("small", 1, 10, 1000)
	}
	_ = m.produce("small", 0, 2000, 1000)
	_ = m.produce("missing", 1, 10, 1000)
	_ = m.produce("remote", 1, 10, 1000)
	m.follower.Signal(syscall.SIGSTOP)
	for range 5 {
		_ = m.produce("copied", -1, 10, 200)
	}
	m.follower.Signal(syscall.SIGCONT)
	for range 3 {
		m.send(fetchRequest("small", 0, 100, 0, 1))
		m.send(fetchRequest("small", 1000, 0, 0))
		m.send(fetchRequest("missing", 0, 0, 0))
	}
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "g"
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "small", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}, {Partition: 7}}}}
	for _, req := range []kmsg.Request{
		commit,
		&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberEpoch: -1}}},
		&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("small")}, {Topic: new("missing")}}},
		&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g", "h"}},
		&kmsg.HeartbeatRequest{Group: "g", MemberID: "nobody"},
		&kmsg.DeleteGroupsRequest{Groups: []string{"missing"}},
		&kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "small", NumPartitions: 1, ReplicationFactor: 1}}},
		&kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "small", Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{Timestamp: -1, CurrentLeaderEpoch: -1}, {Partition: 7, Timestamp: -1, CurrentLeaderEpoch: -1},
		}}}},
	} {
		m.send(req)
	}
}

var comparedCounter = regexp.MustCompile(`errors_total \w+ (Produce|Offset(Commit|Fetch)|Metadata|FindCoordinator|Heartbeat|DeleteGroups|CreateTopics|ListOffsets)$` +
	`|errors_total (OFFSET|UNKNOWN)\w+ Fetch$|timems_count (Produce|FetchConsumer)$|evictions_total`)

// counters returns what the failures add to the counters, and the mean times of the requests so far.
// A follower's fetches depend on timing, so the successes of Fetch are left out.
func (m *measured) counters() (added, times samples) {
	before := m.scrape()
	m.fail()
	var after samples
	shop.Eventually(m.t, func() error { // a request counts after its response has been sent
		after = m.scrape()
		if after[requestMetrics+"totaltimems_count ListOffsets"] == 0 {
			return errors.New("ListOffsets is not counted")
		}
		return nil
	})
	added, times = samples{}, samples{}
	for key, value := range after {
		if comparedCounter.MatchString(key) && value > before[key] && !strings.Contains(key, "requestqueue") && !strings.Contains(key, "throttle") && !strings.Contains(key, "conversions") {
			added[key] = value - before[key]
		}
	}
	for _, request := range []string{"Produce", "FetchConsumer"} {
		for _, phase := range phases {
			sum := func(s samples) float64 {
				name := requestMetrics + phase + "timems"
				return s[name+"_sum "+request] + s[name+"_mean "+request]*s[name+"_count "+request] // Ottla has the first, Kafka the second
			}
			times[request+" "+phase+", ms in all"] = sum(after) - sum(before)
		}
	}
	return added, times
}

// states brings about each state that a gauge shows.
func (m *measured) states() (exact, approximate samples) {
	exact, approximate = samples{}, samples{}
	waiting := m.newClient("waiting")
	go func() {
		_, _ = fetchRequest("small", 0, 60_000, 0, 1).RequestWith(m.t.Context(), waiting.SeedBrokers()[0])
	}()
	m.follower.Signal(syscall.SIGSTOP)
	go func() { _, _ = produceRequest("copied", 10).RequestWith(m.t.Context(), m.client.SeedBrokers()[0]) }()
	const parked = "kafka_server_delayedoperationpurgatory_"
	for _, key := range []string{parked + "numdelayedoperations Produce", "kafka_coordinator_group_groupmetadatamanager_numgroupsempty"} {
		exact[key] = m.await(key)
	}
	m.follower.Signal(syscall.SIGCONT)
	for _, key := range []string{parked + "purgatorysize Fetch", "kafka_server_brokermetadatametrics_last_applied_record_lag_ms"} {
		approximate[key] = m.await(key)
	}

	late, err := kgo.NewClient(kgo.SeedBrokers(m.node.Bootstrap), kgo.TransactionalID("late"))
	shop.Check(m.t, err)
	defer late.Close()
	shop.Check(m.t, late.BeginTransaction())
	shop.Check(m.t, late.ProduceSync(m.t.Context(), &kgo.Record{Topic: "small", Timestamp: time.Now().Add(-21 * time.Minute)}).FirstErr())
	shop.Check(m.t, late.ProduceSync(m.t.Context(), &kgo.Record{Topic: "copied", Timestamp: time.Now().Add(-18 * time.Minute)}).FirstErr())
	const lateCount = "kafka_server_replicamanager_partitionswithlatetransactionscount"
	exact[lateCount] = m.await(lateCount)

	m.tool("configs --alter --client limited --add-config producer_byte_rate=10000")
	shop.Eventually(m.t, func() error { // Kafka's broker can learn of the quota after the tool's response
		_, err := produceRequest("copied", 150_000).RequestWith(m.t.Context(), m.newClient("limited").SeedBrokers()[0])
		if err == nil && m.scrape()["kafka_server_produce_byte_rate limited"] == 0 {
			return errors.New("the quota has counted no write")
		}
		return err
	})
	for _, key := range []string{"kafka_server_produce_byte_rate limited", "kafka_server_produce_throttle_time limited"} {
		approximate[key] = m.await(key)
	}

	const lag = "kafka_server_replicafetchermanager_maxlag Replica"
	m.copySlowly()
	approximate[lag] = m.await(lag)
	return exact, approximate
}

// copySlowly makes broker 1 a follower that is up to 40 records behind.
func (m *measured) copySlowly() {
	client := m.newClient("load")
	value, random := make([]byte, 500_000), rand.NewChaCha8([32]byte{})
	for range 40 {
		_, _ = random.Read(value) // it never fails
		shop.Check(m.t, client.ProduceSync(m.t.Context(), &kgo.Record{Topic: "remote", Value: value}).FirstErr())
	}
	plan := `{"version":1,"partitions":[{"topic":"remote","partition":0,"replicas":[2,1]}]}`
	out, err := servertest.OttlaIn(m.t, plan, "reassign-partitions", "--bootstrap-server", m.node.Bootstrap,
		"--execute", "--throttle", "200000", "--reassignment-json-file", "/dev/stdin")
	if err != nil {
		m.t.Fatalf("reassign: %v\n%s", err, out)
	}
}

func TestMetricsAsInKafka(t *testing.T) {
	var exact, approximate [2]samples
	for i, name := range []string{"Kafka", "Ottla"} {
		t.Run(name, func(t *testing.T) {
			m := startMeasured(t, name == "Kafka")
			exact[i], approximate[i] = m.counters()
			gauges, estimates := m.states()
			maps.Copy(exact[i], gauges)
			maps.Copy(approximate[i], estimates)
		})
	}
	both := samples{}
	maps.Copy(both, exact[0])
	maps.Copy(both, exact[1])
	for _, key := range slices.Sorted(maps.Keys(both)) {
		report := t.Logf
		if exact[0][key] != exact[1][key] {
			report = t.Errorf
		}
		report("%s: Kafka %v, Ottla %v", key, exact[0][key], exact[1][key])
	}
	for _, key := range slices.Sorted(maps.Keys(approximate[1])) {
		t.Logf("about: %s: Kafka %.1f, Ottla %.1f", key, approximate[0][key], approximate[1][key])
	}
	for key, want := range (samples{"errors_total MESSAGE_TOO_LARGE Produce": 21, "errors_total REQUEST_TIMED_OUT Produce": 5}) {
		if got := exact[1][requestMetrics+key]; got != want {
			t.Errorf("%s is %v, want %v", key, got, want)
		}
	}
	// The timeouts are lower bounds on any machine.
	for key, least := range (samples{"Produce remote, ms in all": 900, "FetchConsumer remote, ms in all": 270}) {
		if got := approximate[1][key]; got < least {
			t.Errorf("%s is %v, want at least %v", key, got, least)
		}
	}
}
