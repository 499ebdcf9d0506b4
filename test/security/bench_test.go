//go:build interop

package security

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// procFields returns the words of a file in /proc of a server.
func procFields(b *testing.B, s *servertest.Server, name string) []string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", s.PID(), name))
	check(b, err)
	return strings.Fields(string(text))
}

func number(text string) float64 {
	n, _ := strconv.ParseFloat(text, 64)
	return n
}

// cpuSeconds returns the CPU time that a server uses during some work.
func cpuSeconds(b *testing.B, s *servertest.Server, work func()) float64 {
	used := func() float64 {
		stat := procFields(b, s, "stat")
		return (number(stat[13]) + number(stat[14])) / 100
	}
	before := used()
	work()
	return used() - before
}

// gigabyte produces 1 GB in records of 1 KB, consumes it, and returns the server's CPU seconds.
func gigabyte(b *testing.B, n *node, addr string, opts ...kgo.Opt) (produced, consumed float64) {
	const records = 1_000_000
	ctx, topic, value := bounded(b), rand.Text(), make([]byte, 1000)
	tool(b, "topics", "--bootstrap-server", n.Bootstrap, "--create", "--topic", topic)
	c := connect(b, addr, append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	defer c.Close()
	produced = cpuSeconds(b, n.Server, func() {
		first := kgo.AbortingFirstErrPromise(c)
		for range records {
			c.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, first.Promise())
		}
		check(b, first.Err())
	})
	consumed = cpuSeconds(b, n.Server, func() {
		c.AddConsumeTopics(topic)
		for read := 0; read < records; {
			fetches := c.PollFetches(ctx)
			check(b, fetches.Err())
			read += fetches.NumRecords()
		}
	})
	tool(b, "topics", "--bootstrap-server", n.Bootstrap, "--delete", "--topic", topic)
	return produced, consumed
}

// BenchmarkCPUPerGB reports each server's best of four rounds, so that Kafka's JIT is warm.
func BenchmarkCPUPerGB(b *testing.B) {
	for name, start := range map[string]func(*servertest.Cluster, testing.TB) *servertest.Server{
		"Ottla": (*servertest.Cluster).Start, "Kafka": (*servertest.Cluster).StartKafka,
	} {
		b.Run(name, func(b *testing.B) {
			p := newPKI(b)
			n := configure(b, "SSL", p.settings(p.issue("node", time.Hour)), "log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=100")
			n.Under, n.Heap = []string{"env", "_JAVA_OPTIONS=-XX:TieredStopAtLevel=4"}, "1g"
			n.Server = start(n.Cluster, b)
			report := func(label, addr string, opts ...kgo.Opt) {
				produced, consumed := math.Inf(1), math.Inf(1)
				for range 4 {
					in, out := gigabyte(b, n, addr, opts...)
					produced, consumed = min(produced, in), min(consumed, out)
				}
				b.ReportMetric(produced, label+"-produce-s/GB")
				b.ReportMetric(consumed, label+"-consume-s/GB")
			}
			report("tls", n.addr, kgo.DialTLSConfig(p.config()))
			report("plain", n.Bootstrap)
		})
	}
}

// BenchmarkProduceWithACLs compares the CPU time of one-record produces without an authorizer, and
// with 100,000 ACLs of the producer's own principal.
func BenchmarkProduceWithACLs(b *testing.B) {
	const rounds, requests = 20, 4000
	nodes := []*node{start(b, "SASL_PLAINTEXT", passwordSettings), start(b, "SASL_PLAINTEXT", passwordSettings, authorizer, "super.users=User:ANONYMOUS")}
	for batch := range 20 {
		var topics []string
		for i := range 5000 {
			topics = append(topics, fmt.Sprint("topic-", 5000*batch+i))
		}
		pattern := []kadm.ACLPattern{kadm.ACLPatternLiteral, kadm.ACLPatternPrefixed}[batch%2]
		results, err := kadm.NewClient(connect(b, nodes[1].Bootstrap)).CreateACLs(bounded(b),
			kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics(topics...).Operations(kadm.OpWrite).ResourcePatternType(pattern))
		check(b, err)
		check(b, results[0].Err)
	}
	var producers []*kgo.Client
	for _, n := range nodes {
		tool(b, "topics", "--bootstrap-server", n.Bootstrap, "--create", "--topic", "topic-50000")
		producers = append(producers, connect(b, n.addr, kgo.SASL(alice.AsSha256Mechanism()), kgo.ProducerLinger(0)))
	}
	var with float64
	without := cpuSeconds(b, nodes[0].Server, func() {
		with = cpuSeconds(b, nodes[1].Server, func() {
			for i := range 2 * rounds * requests {
				check(b, producers[i/requests%2].ProduceSync(b.Context(), &kgo.Record{Topic: "topic-50000", Value: make([]byte, 100)}).FirstErr())
			}
		})
	})
	b.ReportMetric(1e6*without/rounds/requests, "µs/produce")
	b.ReportMetric(with/without, "ratio")
}

// BenchmarkIdleTLSConnection reports the RSS that a connection adds, garbage included, after it has
// sent one request.
func BenchmarkIdleTLSConnection(b *testing.B) {
	const connections = 10_000
	for name, size := range map[string]int{"small request": 10, "large request": 30_000} {
		b.Run(name, func(b *testing.B) {
			p := newPKI(b)
			n := start(b, "SSL", p.settings(p.issue("node", time.Hour)))
			resident := func() float64 { return number(procFields(b, n.Server, "statm")[1]) * float64(os.Getpagesize()) }
			before, client := resident(), p.config()
			client.DynamicRecordSizingDisabled = true
			for range connections {
				c, err := tls.Dial("tcp", n.addr, client)
				check(b, err)
				b.Cleanup(func() { c.Close() })
				if (rawClient{c}).ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: make([]byte, size)}) == nil {
					b.Fatal("no response")
				}
			}
			b.ReportMetric((resident()-before)/connections/1000, "KB/connection")
		})
	}
}
