//go:build interop

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// The names that ../applications/Apps.java expects. Each application has a group and a topic of its name.
const (
	input      = "in"
	javaCopy   = "copy-classic"
	streamsApp = "count-classic"
)

const (
	inputPartitions = 6
	patience        = time.Minute
)

// cutover is a migration between clusters of three nodes, with its clients.
type cutover struct {
	t     *testing.T
	begin time.Time
	seen  map[string][]string // by franz-go's and librdkafka's group

	writing      sync.Mutex // held during a transaction
	transactions int

	mu        sync.Mutex
	committed []string // the values in topic input
}

func TestClustersUnderLoad(t *testing.T) {
	thorough.Only(t)
	for _, source := range []struct {
		name  string
		start func(*testing.T) *trio
	}{{"Ottla", startOttlaSource}, {"Secured", startSecuredSource}, {"ZooKeeper", startZooKeeperSource}} {
		t.Run(source.name, func(t *testing.T) {
			c := &cutover{t: t, begin: time.Now(), seen: map[string][]string{}}
			c.run(source.start(t))
		})
	}
}

func (c *cutover) note(event string) {
	c.t.Helper()
	c.t.Logf("%3.0f s, %d records: %s", time.Since(c.begin).Seconds(), c.count(), event)
}

// run kills each node of both sides under load, promotes the mirror, and replaces Ottla by Kafka 4.4.0. Three groups
// and a Streams application read a part of the records from each of the three clusters.
func (c *cutover) run(old *trio) {
	t := c.t
	target := newTrio(t, (*servertest.Cluster).Launch)
	for _, n := range target.nodes {
		n.Format(t)
	}
	target.start(0, 1, 2)
	old.awaitBrokers(3)
	target.awaitBrokers(3)
	mirror := func(args ...string) { (&move{t: t, target: target.nodes[0], ottla: target.servers[0]}).mirror(args...) }
	for _, topic := range []string{input, javaCopy, streamsApp} {
		shop.CreateTopic(t, shop.Client(t, old.bootstrap()), topic, inputPartitions)
	}
	stopLoad := c.startLoad(old)
	c.awaitRecords(50)
	mirror(append([]string{"create", "--source", cmp.Or(old.mirrorAddress, old.bootstrap()), "--topics", ".*"}, old.mirrorFlags...)...)
	apps := c.launchApps(old) // the mirror has to follow the topics that Streams creates
	c.consume(old, 50)
	c.read(old, 50, kgo.ConsumeTopics(streamsApp))
	c.note("the applications run")

	for i := range old.nodes {
		other := (i + 1) % len(target.nodes)
		old.servers[i].Kill()
		target.servers[other].Kill()
		old.awaitBrokers(2)
		target.awaitBrokers(2)
		c.awaitRecords(c.count() + 50)
		c.read(target, c.count(), kgo.ConsumeTopics(input)) // the mirror goes on without both nodes
		target.start(other)
		old.start(i)
		old.awaitBrokers(3)
		target.awaitBrokers(3)
		c.note(fmt.Sprintf("source node %d and destination node %d were killed, and are back", i+1, other+1))
	}

	c.consume(old, c.count()/2)
	c.read(old, c.count(), kgo.ConsumeTopics(streamsApp))
	apps.Kill()
	if old.lacksTopicIDs {
		c.copyRepartitionTopicAgain(target)
	}
	c.awaitRecords(c.count() + 100) // which the applications can only process after the promotion
	stopLoad()
	_, _, err := shop.Client(t, old.bootstrap(), kgo.TransactionalID(javaCopy)).ProducerID(t.Context())
	shop.Check(t, err) // that has aborted the copier's transaction, whose timeout is a minute
	mirror("promote", "--quiet-time", "1s", "--timeout", "1m")
	mirror(append([]string{"verify"}, old.mirrorFlags...)...)
	mirror("delete")
	c.settleOutcomes(old)
	for _, s := range old.servers {
		s.Kill()
	}
	c.note("the mirror is promoted")

	c.launchApps(target)
	c.writeAndCheck(target)
	c.note("all clients have continued on Ottla")

	target.launch = (*servertest.Cluster).LaunchKafka
	for i, s := range target.servers {
		if s.Stop(t); strings.Contains(s.Log(), password) {
			t.Errorf("node %d has logged the secret", i+1)
		}
		target.start(i)
		target.awaitBrokers(3)
	}
	c.writeAndCheck(target)
	c.note("all clients have continued on Kafka")
}

// launchApps starts the Java copier and the Streams application. Streams has no local state, so it restores its counts.
func (c *cutover) launchApps(on *trio) *servertest.Server {
	return servertest.LaunchTool(c.t, "../applications/Apps.java", on.bootstrap(), c.t.TempDir(), javaCopy, streamsApp)
}

// copyRepartitionTopicAgain is the manual's step for a source without topic ids. If Streams has purged records
// there before they were copied, the mirror has stopped that partition.
func (c *cutover) copyRepartitionTopicAgain(target *trio) {
	const topic = streamsApp + "-KSTREAM-AGGREGATE-STATE-STORE-0000000002-repartition"
	admin := kadm.NewClient(shop.Client(c.t, target.bootstrap()))
	before, err := admin.ListTopics(c.t.Context(), topic)
	shop.Check(c.t, err)
	_, err = admin.DeleteTopic(c.t.Context(), topic)
	shop.Check(c.t, err)
	shop.Eventually(c.t, func() error {
		after, err := admin.ListTopics(c.t.Context())
		if !after.Has(topic) || after[topic].ID == before[topic].ID {
			return errors.Join(errors.New("the mirror has not created the repartition topic again"), err)
		}
		return nil
	})
}

func (c *cutover) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.committed)
}

func (c *cutover) awaitRecords(n int) {
	c.t.Helper()
	shop.Eventually(c.t, func() error {
		if got := c.count(); got < n {
			return fmt.Errorf("the load has committed %d of %d records", got, n)
		}
		return nil
	})
}

func (c *cutover) producer(on *trio) *kgo.Client {
	return shop.Client(c.t, on.bootstrap(), kgo.TransactionalID("load"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
}

// transact writes unique numbers to all partitions. It aborts every third transaction.
func (c *cutover) transact(producer *kgo.Client) error {
	const size = 2 * inputPartitions
	c.writing.Lock()
	defer c.writing.Unlock()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	c.transactions++
	var records []*kgo.Record
	var values []string
	for i := range size {
		values = append(values, strconv.Itoa(c.transactions*size+i))
		records = append(records, &kgo.Record{Topic: input, Partition: int32(i % inputPartitions), Value: []byte(values[i])})
	}
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	commits := c.transactions%3 != 0
	err := producer.EndTransaction(ctx, kgo.TransactionEndTry(commits))
	if err == nil && commits {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.committed = append(c.committed, values...)
	}
	return err
}

// startLoad runs up to 20 transactions a second. stop returns when none is open.
func (c *cutover) startLoad(on *trio) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		producer, pace := c.producer(on), time.NewTicker(50*time.Millisecond)
		defer pace.Stop()
		for c.t.Context().Err() == nil {
			<-pace.C
			if err := c.transact(producer); err != nil && c.t.Context().Err() == nil {
				c.note("the producer restarts after " + err.Error())
				producer.Close()
				producer = c.producer(on)
			} else if ctx.Err() != nil {
				return
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

// settleOutcomes takes what the source has committed as the truth, because a commit that failed may have succeeded.
func (c *cutover) settleOutcomes(old *trio) {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	consumer := shop.Client(c.t, old.bootstrap(), kgo.ConsumeTopics(input), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer consumer.Close()
	ends, err := kadm.NewClient(consumer).ListEndOffsets(ctx, input)
	shop.Check(c.t, errors.Join(err, ends.Error()))
	stored := map[string]bool{}
	for unfinished := inputPartitions; unfinished > 0; {
		for r := range consumer.PollFetches(ctx).RecordsAll() {
			if !r.Attrs.IsControl() {
				stored[string(r.Value)] = true
			}
			if r.Offset == ends[input][r.Partition].Offset-1 {
				unfinished--
			}
		}
		shop.Check(c.t, ctx.Err())
	}
	if i := slices.IndexFunc(c.committed, func(value string) bool { return !stored[value] }); i >= 0 {
		c.t.Fatalf("the source has lost the committed record %s", c.committed[i])
	}
	c.committed = slices.Collect(maps.Keys(stored))
}

// read returns the next n committed records, and commits their offsets if the options name a group.
func (c *cutover) read(from *trio, n int, options ...kgo.Opt) (records []*kgo.Record) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	consumer := shop.Client(c.t, from.bootstrap(), append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))...)
	defer consumer.Close()
	for len(records) < n {
		if records = append(records, consumer.PollRecords(ctx, n-len(records)).Records()...); ctx.Err() != nil {
			c.t.Fatalf("a consumer of %v has got %d of %d records", consumer.GetConsumeTopics(), len(records), n)
		}
	}
	if consumer.OptValue(kgo.ConsumerGroup) != "" {
		shop.Check(c.t, consumer.CommitRecords(ctx, records...))
	}
	return records
}

func valuesOf(records []*kgo.Record) (values []string) {
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return values
}

// consume runs franz-go's group until it has seen total records, and librdkafka's to the end of the topic.
func (c *cutover) consume(from *trio, total int) {
	c.t.Helper()
	records := c.read(from, total-len(c.seen["franz-go"]), kgo.ConsumeTopics(input), kgo.ConsumerGroup("franz-go"), kgo.DisableAutoCommit())
	c.seen["franz-go"] = append(c.seen["franz-go"], valuesOf(records)...)
	// kcat must have printed all that it has fetched when it exits, or its last commit can skip records.
	c.writing.Lock()
	defer c.writing.Unlock()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, "kcat", "-q", "-e", "-b", from.bootstrap(), "-G", "librdkafka", "-X", "auto.offset.reset=earliest", input).Output()
	shop.Check(c.t, err)
	c.seen["librdkafka"] = append(c.seen["librdkafka"], strings.Fields(string(out))...)
}

// writeAndCheck writes more records, and checks that every client has processed each record of the whole test once.
func (c *cutover) writeAndCheck(on *trio) {
	t, producer := c.t, c.producer(on)
	for range 6 {
		shop.Check(t, c.transact(producer))
	}
	want := slices.Sorted(slices.Values(c.committed))
	c.read(on, len(want), kgo.ConsumeTopics(input)) // kcat does not wait for the last markers
	c.consume(on, len(want))
	c.seen["Java"] = valuesOf(c.read(on, len(want), kgo.ConsumeTopics(javaCopy)))
	for client, seen := range c.seen {
		if slices.Sort(seen); !slices.Equal(seen, want) {
			t.Fatalf("the %s group has read %d records, %d of them distinct, which are not the %d committed ones",
				client, len(seen), len(slices.Compact(seen)), len(want))
		}
	}
	counts, wantCounts := map[string]int{}, map[string]int{}
	for _, value := range want {
		wantCounts[value[len(value)-1:]]++
	}
	for _, r := range c.read(on, len(want), kgo.ConsumeTopics(streamsApp)) {
		digit := string(r.Key)
		if counts[digit]++; string(r.Value) != strconv.Itoa(counts[digit]) {
			t.Fatalf("Streams counts %s for digit %s at offset %d, want %d", r.Value, digit, r.Offset, counts[digit])
		}
	}
	if !maps.Equal(counts, wantCounts) {
		t.Fatalf("Streams has the counts %v, want %v", counts, wantCounts)
	}
}
