//go:build interop

package continuous

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestMain(m *testing.M) { servertest.Main(m) }

const partitions = 30

func tool(t *testing.T, at *servertest.Cluster, args string) string {
	t.Helper()
	out, err := servertest.Ottla(t, append(strings.Fields(args), "--bootstrap-server", at.Bootstrap)...)
	if err != nil {
		t.Fatalf("%s: %v\n%s", args, err, out)
	}
	return out
}

const setDefault = "configs --alter --entity-type brokers --entity-default --add-config "

func launch(t *testing.T, nodes ...*servertest.Cluster) (servers []*servertest.Server) {
	t.Helper()
	for _, n := range nodes {
		n.Format(t)
		servers = append(servers, n.Launch(t))
	}
	for _, s := range servers {
		s.WaitFor(t, servertest.Started)
	}
	return servers
}

// load writes records with acks=all, and remembers those that were acknowledged.
type load struct {
	client *kgo.Client
	mu     sync.Mutex
	acked  map[[2]int64]string // keys by partition and offset
	err    error
	next   int
}

func newLoad(t *testing.T, bootstrap string) *load {
	t.Helper()
	client := shop.Client(t, bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	return &load{client: client, acked: map[[2]int64]string{}}
}

// round writes one record to each partition. Their sizes differ by a factor of five.
func (l *load) round(unit int) {
	for p := range int32(partitions) {
		l.next++
		record := &kgo.Record{Topic: "orders", Partition: p, Key: fmt.Append(nil, l.next), Value: make([]byte, unit*int(1+p%5))}
		l.client.Produce(context.Background(), record, func(r *kgo.Record, err error) {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.err = errors.Join(l.err, err); err == nil {
				l.acked[[2]int64{int64(r.Partition), r.Offset}] = string(r.Key)
			}
		})
	}
	_ = l.client.Flush(context.Background())
}

// verify reads the topic, which must hold exactly the acknowledged records.
func (l *load) verify(t *testing.T, bootstrap string) {
	t.Helper()
	shop.Check(t, l.err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	consumer := shop.Client(t, bootstrap, kgo.ConsumeTopics("orders"))
	for read := 0; read < len(l.acked); {
		fetches := consumer.PollFetches(ctx)
		shop.Check(t, ctx.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if read++; l.acked[[2]int64{int64(r.Partition), r.Offset}] != string(r.Key) {
				t.Fatalf("partition %d has record %s at offset %d", r.Partition, r.Key, r.Offset)
			}
		})
	}
}

// spread returns the largest difference of a value from the mean, as a fraction of the mean.
func spread(values []float64) (worst float64) {
	var sum float64
	for _, v := range values {
		sum += v
	}
	for _, v := range values {
		worst = max(worst, math.Abs(v*float64(len(values))/sum-1))
	}
	return worst
}

// balanced returns an error unless the brokers have all replicas, with bytes and leaders within 10%
// of the mean.
func balanced(t *testing.T, client *kgo.Client, brokers []*servertest.Cluster) (summary string, err error) {
	t.Helper()
	described, err := kadm.NewClient(client).Metadata(t.Context(), "orders")
	if err != nil {
		return "", err
	}
	bytes, leaders := make([]float64, len(brokers)), make([]float64, len(brokers))
	for _, p := range described.Topics["orders"].Partitions {
		if len(p.Replicas) != 3 || len(p.ISR) != 3 || p.Leader != p.Replicas[0] {
			return "", fmt.Errorf("partition %+v has not settled", p)
		}
		if int(slices.Max(p.Replicas)) > len(brokers) {
			return "", fmt.Errorf("partition %+v has a replica on the lost broker", p)
		}
		leaders[p.Leader-1]++
	}
	for i, b := range brokers {
		segments, _ := filepath.Glob(filepath.Join(b.Data, "orders-*", "*.log"))
		for _, segment := range segments {
			if info, err := os.Stat(segment); err == nil && !strings.Contains(segment, "-delete") {
				bytes[i] += float64(info.Size())
			}
		}
	}
	summary = fmt.Sprintf("bytes %.0f are within %.1f%% of the mean, and leaders %v within %.1f%%",
		bytes, 100*spread(bytes), leaders, 100*spread(leaders))
	if spread(bytes) > 0.1 || spread(leaders) > 0.1 {
		return "", errors.New(summary)
	}
	return summary, nil
}

// Three brokers become six, and then five. The active controller is killed during the first copies.
func TestGrowAndLoseABroker(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 3, 6, "min.insync.replicas=2", "ottla.balancer.interval.ms=500",
		"ottla.balancer.broker.gone.ms=2000", "ottla.balancer.bytes.per.second=10000000", "ottla.balancer.max.disk.percent=100")
	servers := launch(t, slices.Concat(controllers, brokers[:3])...)
	first := brokers[0]
	tool(t, first, fmt.Sprint("topics --create --topic orders --replication-factor 3 --partitions ", partitions))
	l := newLoad(t, first.Bootstrap)
	for range 20 {
		l.round(30_000)
	}
	var leader int
	_, status, _ := strings.Cut(tool(t, first, "metadata-quorum describe --status"), "LeaderId:")
	_, err := fmt.Sscan(status, &leader)
	shop.Check(t, err)
	tool(t, first, setDefault+"ottla.balancer.enable=true")

	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() {
		for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
			l.round(100)
		}
	})
	awaitBalance := func(brokers []*servertest.Cluster) {
		began, summary := time.Now(), ""
		shop.Eventually(t, func() (err error) { summary, err = balanced(t, l.client, brokers); return err })
		t.Logf("%d brokers after %v: %s", len(brokers), time.Since(began).Round(100*time.Millisecond), summary)
	}
	added := launch(t, brokers[3:]...)
	active := servers[leader-101]
	active.WaitForMatch(t, `Balancer started moves.*bytes=[1-9]`)
	active.Kill()
	awaitBalance(brokers)
	added[2].Kill()
	awaitBalance(brokers[:5])
	stop()
	writing.Wait()
	l.verify(t, first.Bootstrap)
	t.Logf("all %d acknowledged records are there", len(l.acked))
}

// The balancer says why it does not run beside Kafka, and Kafka starts on a metadata log with a ledger.
func TestBesideKafka(t *testing.T) {
	t.Parallel()
	controllers, brokers := servertest.Nodes(t, 1, 3, "ottla.balancer.interval.ms=200", "ottla.balancer.bytes.per.second=1024",
		"ottla.balancer.max.disk.percent=100", "ottla.balancer.broker.gone.ms=600000")
	servers := launch(t, controllers[0], brokers[0], brokers[1])
	tool(t, brokers[0], "topics --create --topic orders --replica-assignment 1"+strings.Repeat(",1", partitions-1))
	l := newLoad(t, brokers[0].Bootstrap)
	for range 4 {
		l.round(100_000)
	}
	tool(t, brokers[0], setDefault+"ottla.balancer.enable=true")
	servers[0].WaitFor(t, "Balancer started moves")

	brokers[2].Format(t)
	brokers[2].StartKafka(t)
	servers[0].WaitFor(t, "brokers [3] have not reported their disks; each must run this version of Ottla")
	servers[0].Stop(t)
	controllers[0].StartKafka(t)
	servers[1].WaitFor(t, "so it runs Apache Kafka")
	tool(t, brokers[0], setDefault+"ottla.balancer.bytes.per.second=100000000")
	shop.Eventually(t, func() error {
		if out := tool(t, brokers[2], "reassign-partitions --list"); !strings.Contains(out, "No partition reassignments") {
			return errors.New(out)
		}
		return nil
	})
	l.verify(t, brokers[0].Bootstrap)
}

func TestSafeToStopOnKafka(t *testing.T) {
	t.Parallel()
	nodes := servertest.Combined(t, 3, "min.insync.replicas=2")
	var servers []*servertest.Server
	for _, n := range nodes {
		n.Format(t)
		servers = append(servers, n.LaunchKafka(t))
	}
	for _, s := range servers {
		s.WaitFor(t, servertest.Started)
	}
	tool(t, nodes[0], "topics --create --topic orders --partitions 3 --replication-factor 3")
	tool(t, nodes[0], "cluster safe-to-stop --wait --timeout 1m --id 1")
	servers[2].Kill()
	// Kafka keeps the dead broker in the ISRs until its session expires.
	shop.Eventually(t, func() error {
		out, err := servertest.Ottla(t, "cluster", "safe-to-stop", "--id", "1", "--bootstrap-server", nodes[0].Bootstrap)
		if err == nil {
			t.Fatalf("safe although node 3 is dead:\n%s", out)
		}
		if text := out + err.Error(); !strings.Contains(text, "voter 3 does not fetch") || !strings.Contains(text, "orders-0") {
			return errors.New(text)
		}
		return nil
	})
	tool(t, nodes[0], "cluster safe-to-stop --wait --timeout 1m --id 3")
}
