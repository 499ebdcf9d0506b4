package security

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// metrics is the HTTP listener of a node.
type metrics struct {
	t    testing.TB
	addr string
}

func newMetrics(t testing.TB) metrics {
	return metrics{t, fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])}
}

func (m metrics) setting() string { return "ottla.http.listener=" + m.addr }

// value returns the sample with a name and labels, or NaN.
func (m metrics) value(series string) float64 {
	m.t.Helper()
	resp, err := (&http.Client{Timeout: time.Minute}).Get("http://" + m.addr + "/metrics")
	check(m.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(m.t, err)
	for line := range strings.Lines(string(text)) {
		if number, ok := strings.CutPrefix(line, series+" "); ok {
			value, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
			check(m.t, err)
			return value
		}
	}
	return math.NaN()
}

func (m metrics) await(series string, want float64) {
	m.t.Helper()
	eventually(m.t, series, func() error {
		if got := m.value(series); got != want {
			return fmt.Errorf("it is %v, want %v", got, want)
		}
		return nil
	})
}

// startWaitingFetch sends one Fetch for both partitions of an empty topic, which waits until the test ends.
// A consumer would not do: its first Fetch can have only the partition whose offset it has learnt first.
func startWaitingFetch(t *testing.T, client *kgo.Client, topic string) {
	details, err := kadm.NewClient(client).ListTopics(bounded(t), topic)
	check(t, err)
	first, second := kmsg.NewFetchRequestTopicPartition(), kmsg.NewFetchRequestTopicPartition()
	second.Partition = 1
	fetch := kmsg.NewPtrFetchRequest()
	fetch.MinBytes, fetch.MaxWaitMillis = 1, int32(time.Hour.Milliseconds())
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: details[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{first, second}}}
	var waiting sync.WaitGroup
	t.Cleanup(waiting.Wait)
	waiting.Go(func() {
		if response, err := fetch.RequestWith(t.Context(), client.Broker(1)); t.Context().Err() == nil {
			t.Errorf("the Fetch has not waited: %+v, %v", response, err)
		}
	})
}

func TestFailuresAndWaitsAreCounted(t *testing.T) {
	t.Parallel()
	m := newMetrics(t)
	n := start(t, "PLAINTEXT", m.setting())
	tool(t, "topics", "--bootstrap-server", n.Bootstrap, "--create", "--topic", "small", "--partitions", "2", "--config", "max.message.bytes=200")
	producer := connect(t, n.addr, kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		if producer.ProduceSync(bounded(t), &kgo.Record{Topic: "small", Value: make([]byte, 300)}).FirstErr() == nil {
			t.Fatal("the topic took a large record")
		}
	}
	m.await(`kafka_network_requestmetrics_errors_total{request="Produce",error="MESSAGE_TOO_LARGE"}`, 3)
	startWaitingFetch(t, connect(t, n.addr), "small")
	m.await(`kafka_server_delayedoperationpurgatory_numdelayedoperations{delayedOperation="Fetch"}`, 1)
	m.await(`kafka_server_delayedoperationpurgatory_purgatorysize{delayedOperation="Fetch"}`, 2)
	m.await(`kafka_server_delayedoperationpurgatory_numdelayedoperations{delayedOperation="Produce"}`, 0)
}
