package applications

import (
	"context"
	"flag"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

var copyRecords = flag.Int("records", 6000, "how many records the exactly-once copy moves")

const partitions = 6

func startCluster(t *testing.T, brokers int) *ottlatest.Cluster {
	options := []ottlatest.Option{ottlatest.Brokers(brokers), ottlatest.Topic("in", partitions), ottlatest.Topic("out", partitions), ottlatest.LogLevel(slog.LevelError)}
	for _, setting := range []string{
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "share.coordinator.state.topic.num.partitions=3",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=200",
		"group.consumer.min.heartbeat.interval.ms=100", "group.consumer.heartbeat.interval.ms=100", "group.consumer.assignment.interval.ms=0",
		"group.share.min.heartbeat.interval.ms=100", "group.share.heartbeat.interval.ms=100", "group.share.assignment.interval.ms=0",
	} {
		key, value, _ := strings.Cut(setting, "=")
		options = append(options, ottlatest.Setting(key, value))
	}
	return ottlatest.Start(t, options...)
}

func clientOptions(c *ottlatest.Cluster, more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(20 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 30 * time.Millisecond }), kgo.RequestRetries(1000),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.HeartbeatInterval(100 * time.Millisecond),
	}, more...)
}

func newClient(t *testing.T, c *ottlatest.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(clientOptions(c, options...)...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// fill writes the numbers from first up to end to the topic in, spread over its partitions.
func fill(t *testing.T, client *kgo.Client, first, end int) {
	t.Helper()
	var records []*kgo.Record
	for i := first; i < end; i++ {
		records = append(records, &kgo.Record{Topic: "in", Partition: int32(i % partitions), Value: []byte(strconv.Itoa(i))})
	}
	must(t, client.ProduceSync(within(t), records...).FirstErr())
}

// copyUntilCrash copies from in to out. It aborts its third transaction and leaves its ninth open.
func copyUntilCrash(ctx context.Context, options []kgo.Opt) error {
	s, err := kgo.NewGroupTransactSession(options...)
	if err != nil {
		return err
	}
	defer s.Close()
	_, _, err = s.Client().ProducerID(ctx) // aborts what the previous incarnation left open
	for i := 1; err == nil; i++ {
		records := s.PollRecords(ctx, *copyRecords/50).Records()
		if ctx.Err() != nil || s.Begin() != nil {
			break
		}
		for j, r := range records {
			records[j] = &kgo.Record{Topic: "out", Partition: r.Partition, Value: r.Value}
		}
		if s.ProduceSync(ctx, records...).FirstErr() != nil || i == 9 {
			break
		}
		_, err = s.End(ctx, i != 3)
	}
	return nil
}

func TestExactlyOnceCopy(t *testing.T) {
	for name, protocolOptions := range groupProtocols {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 3)
			ctx, cancel := context.WithCancel(within(t))
			var copiers sync.WaitGroup
			defer copiers.Wait()
			defer cancel()
			for _, id := range []string{"a", "b"} {
				options := append(clientOptions(c, kgo.TransactionalID(id), kgo.ConsumerGroup("copy"), kgo.ConsumeTopics("in"),
					kgo.SessionTimeout(6*time.Second), kgo.RebalanceTimeout(6*time.Second)), protocolOptions...)
				copiers.Go(func() {
					for ctx.Err() == nil {
						if err := copyUntilCrash(ctx, options); err != nil {
							t.Error(err)
							cancel()
						}
					}
				})
			}
			checkCopy(ctx, t, c)
		})
	}
}

// checkCopy feeds the copiers in four rounds, and in the middle of each kills or freezes a broker.
// Every partition of out must then count up without a gap or a repetition.
func checkCopy(ctx context.Context, t *testing.T, c *ottlatest.Cluster) {
	client := newClient(t, c, kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var counts [partitions]int
	total := 0
	readUntil := func(n int) {
		for total < n {
			for _, r := range client.PollFetches(ctx).Records() {
				if want := strconv.Itoa(counts[r.Partition]*partitions + int(r.Partition)); string(r.Value) != want {
					t.Fatalf("out-%d has %s at offset %d, want %s", r.Partition, r.Value, r.Offset, want)
				}
				counts[r.Partition]++
				total++
			}
			must(t, ctx.Err())
		}
	}
	for round := range 4 {
		end := *copyRecords * (round + 1) / 4
		fill(t, client, total, end)
		readUntil(total + 1)
		if node := c.Brokers()[round%3]; round == 3 {
			node.Freeze()
			<-time.After(500 * time.Millisecond)
			node.Thaw()
		} else {
			node.Kill()
			node.Start()
		}
		readUntil(end)
	}
}

var groupProtocols = map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}}

func TestTransactionOnOneNodeWithDefaults(t *testing.T) {
	t.Parallel()
	c, ctx := ottlatest.Start(t, ottlatest.Topic("in", partitions)), within(t)
	client := newClient(t, c, kgo.TransactionalID("x"), kgo.ConsumeTopics("in"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for i, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		must(t, client.BeginTransaction())
		fill(t, client, i*partitions, i*partitions+1)
		must(t, client.EndTransaction(ctx, end))
	}
	if got := client.PollFetches(ctx).Records(); len(got) != 1 || string(got[0].Value) != "6" {
		t.Errorf("read %v, want only the committed record", got)
	}
}
