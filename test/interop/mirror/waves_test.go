//go:build interop

package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// refuses runs a subcommand that must fail, and print a text.
func (m *move) refuses(text string, args ...string) {
	m.t.Helper()
	out, err := servertest.Ottla(m.t, slices.Concat([]string{"mirror"}, args, []string{"--mirror", "old", "--bootstrap-server", m.target.Bootstrap})...)
	if m.t.Logf("mirror %s\n%s", args[0], out); err == nil || !strings.Contains(out, text) {
		m.t.Fatalf("mirror %s has succeeded, or does not say %q", args[0], text)
	}
}

// load writes to the only partition of a topic until it is stopped. Each value is the record's offset.
type load struct {
	stop    func()
	written int64 // valid after stop
}

func startLoad(t *testing.T, client *kgo.Client, topic string) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l := &load{stop: func() { cancel(); running.Wait() }}
	running.Go(func() {
		const enough = 100 // for the consumers of the test
		for ticks := time.Tick(5 * time.Millisecond); ctx.Err() == nil || l.written < enough; l.written++ {
			if err := client.ProduceSync(context.WithoutCancel(ctx), &kgo.Record{Topic: topic, Value: fmt.Append(nil, l.written)}).FirstErr(); err != nil {
				t.Error(err)
				return
			}
			<-ticks
		}
	})
	t.Cleanup(l.stop)
	return l
}

// expectRecords requires that a consumer's next records have the values from first to end-1, and finishes them.
func expectRecords(t *testing.T, consumer *kgo.Client, first, end int64, finish func(context.Context, ...*kgo.Record) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for next := first; next < end; {
		records := consumer.PollRecords(ctx, int(end-next)).Records()
		shop.Check(t, ctx.Err())
		for _, r := range records {
			if string(r.Value) != fmt.Sprint(next) {
				t.Fatalf("the consumer of %s got record %s, want %d", r.Topic, r.Value, next)
			}
			next++
		}
		shop.Check(t, finish(ctx, records...))
	}
}

// joinAndRead starts a member of a consumer group, which keeps running after it has read the records.
func joinAndRead(t *testing.T, bootstrap, group, topic string, first, end int64) *kgo.Client {
	t.Helper()
	consumer := shop.Client(t, bootstrap, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	expectRecords(t, consumer, first, end, consumer.CommitRecords)
	return consumer
}

func readShared(t *testing.T, bootstrap, group, topic string, first, end int64) {
	t.Helper()
	consumer := shop.Client(t, bootstrap, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
	defer consumer.Close()
	expectRecords(t, consumer, first, end, func(ctx context.Context, records ...*kgo.Record) error {
		for _, r := range records {
			r.Ack(kgo.AckAccept)
		}
		return consumer.FlushAcks(ctx)
	})
}

// TestRehearsalAndWaves moves three topics from Kafka while the others take records. Group billing reads a and b, group
// search is rewound after a smoke test, and two share groups read c. Each must go on at its first unprocessed record.
func TestRehearsalAndWaves(t *testing.T) {
	small := []string{"offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2"}
	old := servertest.New(t, small...)
	old.FormatByKafkaAs(t, "AAAAAAAAAAAAAAAAAAAAAg", "--standalone")
	m := newMove(t, old, old.StartKafka(t), small...)
	source, destination := old.Bootstrap, m.target.Bootstrap
	promote := func(args ...string) {
		m.mirror(append([]string{"promote", "--quiet-time", "500ms", "--timeout", "1m"}, args...)...)
	}
	for _, topic := range []string{"a", "b", "c"} {
		shop.CreateTopic(t, m.admin, topic, 1, "segment.bytes=2000000")
	}
	a, b, c := startLoad(t, m.admin, "a"), startLoad(t, m.admin, "b"), startLoad(t, m.admin, "c")
	out, err := servertest.Ottla(t, "configs", "--bootstrap-server", source, "--alter", "--group", "workers", "--add-config", "share.auto.offset.reset=earliest")
	if err != nil {
		t.Fatal(out)
	}
	joinAndRead(t, source, "billing", "a", 0, 10).Close()
	joinAndRead(t, source, "billing", "b", 0, 10).Close()
	joinAndRead(t, source, "search", "c", 0, 80).Close()
	m.mirror("create", "--source", source, "--topics", "[abc]")

	// The rehearsal needs no stop of the source's clients, and its consumer leaves no trace.
	m.refuses("Blocks: ", "plan")
	promote("--topic", "a", "--accept", "producers,consumers,records")
	joinAndRead(t, destination, "billing", "a", 10, 30).Close()
	a.stop()
	shop.Check(t, m.admin.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: fmt.Append(nil, a.written)}).FirstErr())
	m.refuses("that the promoted topic a lacks", "plan", "--topic", "a")
	_, err = kadm.NewClient(shop.Client(t, destination)).DeleteTopic(t.Context(), "a")
	shop.Check(t, err)

	promote("--topic", "a")
	billing := joinAndRead(t, destination, "billing", "a", 10, a.written+1)

	joinAndRead(t, source, "billing", "b", 10, 60).Close()
	b.stop()
	m.refuses("stop its consumers there for a moment", "promote", "--topic", "b", "--quiet-time", "0s", "--timeout", "1s")
	billing.Close()
	promote("--topic", "b")
	joinAndRead(t, destination, "billing", "b", 60, b.written).Close()

	admin := kadm.NewClient(shop.Client(t, destination))
	shop.Eventually(t, func() error {
		copied, err := admin.FetchOffsets(t.Context(), "search")
		if commit, _ := copied.Lookup("c", 0); err == nil && commit.At != 80 {
			err = fmt.Errorf("group search is at offset %d", commit.At)
		}
		return err
	})
	smokeTest := shop.Client(t, destination, kgo.ConsumerGroup("search"), kgo.ConsumeTopics("c"), kgo.DisableAutoCommit())
	expectRecords(t, smokeTest, 80, 81, func(context.Context, ...*kgo.Record) error { return nil })
	smokeTest.Close()
	shop.Commit(t, m.admin, "search", "c", 20)
	c.stop()
	readShared(t, source, "workers", "c", 0, c.written)
	const unprocessed = 60
	backlog := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	backlog.GroupID, backlog.Topics = "backlog", []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "c", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: c.written - unprocessed}}},
	}
	altered, err := backlog.RequestWith(t.Context(), m.admin)
	shop.Check(t, err)
	shop.Check(t, kerr.ErrorForCode(altered.ErrorCode))
	promote()
	m.mirror("plan", "--quiet-time", "0s")
	m.mirror("verify")
	shop.Check(t, shop.Client(t, destination).ProduceSync(t.Context(), &kgo.Record{Topic: "c", Value: fmt.Append(nil, c.written)}).FirstErr())
	joinAndRead(t, destination, "search", "c", 20, c.written+1).Close()
	readShared(t, destination, "workers", "c", c.written, c.written+1)
	readShared(t, destination, "backlog", "c", c.written-unprocessed, c.written+1)
	for entity, want := range map[string]string{"--topic=c": "segment.bytes=2000000", "--group=workers": "share.auto.offset.reset=earliest"} {
		if out, _ := servertest.Ottla(t, "configs", "--bootstrap-server", destination, "--describe", entity); !strings.Contains(out, want) {
			t.Errorf("%s lacks %s:\n%s", entity, want, out)
		}
	}
}

// TestKafkaBelowItsMinISR relies on Kafka to respond with its log end offset to ListOffsets with replica id -2.
func TestKafkaBelowItsMinISR(t *testing.T) {
	thorough.Only(t)
	source := newTrio(t, (*servertest.Cluster).LaunchKafka)
	source.formatAsSource()
	source.start(0, 1, 2)
	source.awaitBrokers(3)
	m := &move{t: t, target: servertest.New(t)}
	m.target.Format(t)
	m.ottla = m.target.Start(t)
	producer := shop.Client(t, source.bootstrap(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	shop.CreateTopic(t, producer, "t", 1, "min.insync.replicas=3")
	m.mirror("create", "--source", source.bootstrap(), "--topics", "t")
	source.servers[2].Stop(t)
	for range 30 {
		shop.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	}
	m.refuses("cannot commit its last 30 offsets", "promote", "--quiet-time", "0s", "--timeout", "10s")
	m.refuses("30 offsets that it has not committed", "verify")
	source.start(2)
	m.mirror("promote", "--quiet-time", "0s", "--timeout", "1m")
	m.mirror("verify")
	ends, err := kadm.NewClient(shop.Client(t, m.target.Bootstrap)).ListEndOffsets(t.Context(), "t")
	if end, _ := ends.Lookup("t", 0); err != nil || end.Offset != 30 {
		t.Errorf("the promoted topic ends at offset %d, %v", end.Offset, err)
	}
}
