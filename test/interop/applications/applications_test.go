//go:build interop

package applications

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

var (
	records = flag.Int("records", 12_000, "how many records each application processes")
	apps    = flag.String("apps", "copy-classic,copy-consumer,count-classic,count-streams,share", "the applications to run")
)

func TestMain(m *testing.M) { servertest.Main(m) }

const (
	partitions = 2
	rounds     = 4
)

// rig is a cluster, the applications, and the checks of what they write.
type rig struct {
	t       *testing.T
	ctx     context.Context
	brokers []*servertest.Cluster
	servers []*servertest.Server
	apps    []string
	client  *kgo.Client
	// calmFrom is the first record whose deliveries no fault has disturbed.
	calmFrom int

	fed    int
	done   map[string]int // by application
	counts map[string]int // by application and partition, word or value
}

func settings(replicas int) []string {
	all := []string{
		"broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=300", "group.streams.initial.rebalance.delay.ms=0",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=500", fmt.Sprint("default.replication.factor=", replicas),
		"group.share.min.record.lock.duration.ms=5000", "group.share.record.lock.duration.ms=5000", "group.share.delivery.count.limit=10",
	}
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		all = append(all, topic+".num.partitions=1", fmt.Sprint(topic, ".replication.factor=", replicas))
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		for _, setting := range []string{"heartbeat.interval.ms=200", "session.timeout.ms=6000"} {
			all = append(all, "group."+kind+"."+setting, "group."+kind+".min."+setting)
		}
	}
	return all
}

// newRig starts a cluster in which Kafka runs the broker with the index kafka, if there is one.
func newRig(t *testing.T, brokers, replicas, kafka int) *rig {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	cs, bs := servertest.Nodes(t, 1, brokers, settings(replicas)...)
	for _, n := range append(cs, bs...) {
		n.Format(t)
	}
	cs[0].Start(t)
	r := &rig{t: t, ctx: ctx, brokers: bs, apps: strings.Split(*apps, ","), done: map[string]int{}, counts: map[string]int{}}
	r.startBrokers(kafka)
	r.client = r.newClient(kgo.ConsumeTopics(r.apps...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))
	created, err := kadm.NewClient(r.client).CreateTopics(ctx, partitions, -1, nil, append([]string{"in"}, r.apps...)...)
	r.must(cmp.Or(err, created.Error()))
	_, err = servertest.Ottla(t, "configs", "--bootstrap-server", r.seeds(), "--alter", "--entity-type", "groups", "--entity-name", "share",
		"--add-config", "share.auto.offset.reset=earliest,share.isolation.level=read_committed")
	r.must(err)
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("%v; of %d records the applications have processed %v", err, r.fed, r.done)
	}
}

func (r *rig) startBrokers(kafka int) {
	r.servers = make([]*servertest.Server, len(r.brokers))
	if kafka >= 0 {
		r.servers[kafka] = r.brokers[kafka].StartKafka(r.t)
	}
	for i, b := range r.brokers {
		if i != kafka {
			r.servers[i] = b.Start(r.t)
		}
	}
}

func (r *rig) seeds() string {
	var all []string
	for _, b := range r.brokers {
		all = append(all, b.Bootstrap)
	}
	return strings.Join(all, ",")
}

func (r *rig) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(r.seeds(), ",")...), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.RequestRetries(1000),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	r.must(err)
	r.t.Cleanup(client.Close)
	return client
}

func (r *rig) launchApps(stateDir string) *servertest.Server {
	if strings.HasPrefix(*apps, "copy-rdkafka-") { // runs alone, and needs Python with confluent-kafka
		return servertest.LaunchProgram(r.t, "python3", "rdkafka_copy.py", r.seeds(), *apps)
	}
	return servertest.LaunchTool(r.t, "Apps.java", append([]string{r.seeds(), stateDir}, r.apps...)...)
}

// feed writes the next round of numbers.
func (r *rig) feed(producer *kgo.Client) {
	var batch []*kgo.Record
	for range *records / rounds {
		batch = append(batch, &kgo.Record{Topic: "in", Partition: int32(r.fed % partitions), Value: []byte(strconv.Itoa(r.fed))})
		r.fed++
	}
	r.must(producer.ProduceSync(r.ctx, batch...).FirstErr())
}

// poll waits for some output, and checks it.
func (r *rig) poll() {
	for _, rec := range r.client.PollFetches(r.ctx).Records() {
		r.check(rec)
	}
	r.must(r.ctx.Err())
}

func (r *rig) check(rec *kgo.Record) {
	key, got := rec.Topic+"/"+string(rec.Key), string(rec.Value)
	want := r.counts[key] + 1
	switch kind, _, _ := strings.Cut(rec.Topic, "-"); kind {
	case "copy":
		key += fmt.Sprint(rec.Partition)
		want = r.counts[key]*partitions + int(rec.Partition)
	case "share":
		r.checkDelivery(rec)
		return
	}
	if got != strconv.Itoa(want) {
		r.t.Fatalf("%s at offset %d: %s, want %d", key, rec.Offset, got, want)
	}
	r.counts[key]++
	r.done[rec.Topic]++
}

// checkDelivery checks the share consumer, which copies each record at its second delivery. A fault
// may add deliveries, but must not undo a confirmed acknowledgement.
func (r *rig) checkDelivery(rec *kgo.Record) {
	number, err := strconv.Atoi(string(rec.Value))
	r.must(err)
	key := fmt.Sprint("share/", number)
	if count := string(rec.Key); count == "stale" || number >= r.calmFrom && (count != "2" || r.counts[key] > 0) {
		r.t.Fatalf("record %d has the delivery count %s, after %d copies", number, count, r.counts[key])
	}
	if r.counts[key]++; r.counts[key] == 1 {
		r.done[rec.Topic]++
	}
}

// awaitAll waits until every application has processed exactly what was fed.
func (r *rig) awaitAll() {
	for _, name := range r.apps {
		for r.done[name] < r.fed {
			r.poll()
		}
		if r.done[name] > r.fed {
			r.t.Fatalf("%s processed %d of %d records", name, r.done[name], r.fed)
		}
	}
	r.t.Logf("%d records processed", r.fed)
	r.calmFrom = math.MaxInt
}

func TestApplicationsSurviveFaults(t *testing.T) {
	thorough.Only(t)
	r, stateDir := newRig(t, 3, 3, -1), t.TempDir()
	jvm := r.launchApps(stateDir)
	for _, fault := range [rounds]func(){
		func() {},
		func() {
			for i, b := range r.brokers {
				r.servers[i].Kill()
				r.servers[i] = b.Start(t)
			}
		},
		func() { jvm.Kill(); jvm = r.launchApps(stateDir) },
		func() {
			for _, process := range []*servertest.Server{jvm, r.servers[0]} {
				process.Signal(syscall.SIGSTOP)
				<-time.After(3500 * time.Millisecond)
				process.Signal(syscall.SIGCONT)
			}
		},
	} {
		r.feed(r.client)
		r.poll()
		fault()
		r.awaitAll()
	}
	r.calmFrom = r.fed
	r.feed(r.client)
	r.awaitAll()
}

// One of two brokers is Kafka, and every partition has one replica, so each coordinator works with
// partitions of the other implementation. Then the brokers swap implementations twice, on the same
// directories, while all four group types have members and a transaction is open.
func TestMixedClusterAndMigration(t *testing.T) {
	r := newRig(t, 2, 1, 0)
	r.launchApps(t.TempDir())
	r.feed(r.client)
	r.awaitAll()
	producer := r.newClient(kgo.TransactionalID("open"), kgo.TransactionTimeout(5*time.Minute))
	for _, kafka := range []int{1, 0} {
		r.must(producer.BeginTransaction())
		r.feed(producer)
		for _, s := range r.servers {
			s.Stop(t)
		}
		r.startBrokers(kafka)
		r.feed(producer)
		r.must(producer.EndTransaction(r.ctx, kgo.TryCommit))
		r.awaitAll()
	}
}
