package console

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// outage is a sender whose topic has one replica. That has the record "stored", and is stopped.
type outage struct {
	*testing.T
	*sender
	cluster       *ottlatest.Cluster
	leader, other *ottlatest.Node
}

func newOutage(t *testing.T, props map[string]string) outage {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Controllers(1), ottlatest.Brokers(2))
	sender, err := newSender(admin.NewSettings(admin.ConsoleProducer, nil, props), strings.Split(c.BootstrapServers(), ","), io.Discard, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sender.close)
	if _, err := kadm.NewClient(sender.client).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	o := outage{t, sender, c, c.Leader("t", 0), c.Brokers()[0]}
	if o.other.ID() == o.leader.ID() {
		o.other = c.Brokers()[1]
	}
	o.awaitLeader()
	o.write("stored")
	c.AwaitRecords("t", 1)
	o.leader.Stop()
	return o
}

func (o outage) until(what string, condition func() bool) {
	o.Helper()
	poll.Until(o.T, time.Minute, what, condition)
}

// awaitLeader returns when the leader serves the partition. With acks=0, an earlier write would be lost.
func (o outage) awaitLeader() {
	client, err := kgo.NewClient(kgo.SeedBrokers(o.leader.Addr()), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		o.Fatal(err)
	}
	defer client.Close()
	o.until("the leader", func() bool {
		ends, _ := kadm.NewClient(client).ListEndOffsets(o.Context(), "t")
		end, listed := ends.Lookup("t", 0)
		return listed && end.Err == nil
	})
}

// reconnect replaces the client with one that has never known the leader.
func (o outage) reconnect() {
	o.Helper()
	o.options = append(o.options, kgo.SeedBrokers(o.other.Addr()))
	o.until("metadata without a leader", func() bool {
		if err := o.connect(); err != nil {
			o.Fatal(err)
		}
		metadata, err := kadm.NewClient(o.client).Metadata(o.Context(), "t")
		return err == nil && metadata.Topics["t"].Partitions[0].Leader < 0
	})
}

func record(topic string, key, value []byte) *kgo.Record {
	r := newRecord(topic)
	r.Key, r.Value = key, value
	return r
}

func (o outage) write(values ...string) {
	for _, value := range values {
		o.send([]*kgo.Record{record("t", nil, []byte(value))})
	}
}

func (o outage) expect(lost int, want ...string) {
	o.Helper()
	var got []string
	for _, r := range o.cluster.Records("t") {
		got = append(got, string(r.Value))
	}
	if o.lost != lost || !slices.Equal(got, want) {
		o.Errorf("%d records are lost, and the topic has %q; want %d and %q", o.lost, got, lost, want)
	}
}

func TestUnacknowledgedRecordsWithoutALeaderAreCounted(t *testing.T) {
	o := newOutage(t, map[string]string{"acks": "0"})
	o.reconnect()
	r := newRecord("t")
	originOf(r).readAt = time.Now().Add(-o.settings.Millis("delivery.timeout.ms"))
	o.send([]*kgo.Record{r})
	if o.lost != 1 {
		t.Errorf("%d records are lost, want 1", o.lost)
	}
}

// newSingleNode is an outage that has yet to begin, and in which no broker will be left to report it.
func newSingleNode(t *testing.T, acks string) outage {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Topic("t", 1))
	settings := admin.NewSettings(admin.ConsoleProducer, nil, map[string]string{"acks": acks, "retry.backoff.max.ms": "10"})
	sender, err := newSender(settings, []string{c.BootstrapServers()}, io.Discard, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sender.close)
	return outage{t, sender, c, c.Brokers()[0], nil}
}

// repeated returns records that were read just now.
func repeated(count, bytes int) (records []*kgo.Record) {
	value := make([]byte, bytes)
	for range count {
		records = append(records, record("t", nil, value))
	}
	return records
}

func TestChunkAfterATimeoutTakesTheWholeBuffer(t *testing.T) {
	o := newSingleNode(t, "all")
	o.write("stored")
	o.leader.Kill()
	o.settings.Set("delivery.timeout.ms", "1")
	o.write("lost")
	input := make(chan *kgo.Record, 40)
	for _, r := range repeated(cap(input), 1<<20) {
		input <- r
	}
	if got := len(o.fillChunk(t.Context(), repeated(1, 1<<20), input)); got != 32 {
		t.Errorf("the chunk has %d MiB, want 32", got)
	}
}

func TestRecordThatWasSentIsNotTakenBack(t *testing.T) {
	o := newSingleNode(t, "0")
	chunk := repeated(2, 1)
	a := o.buffer(chunk)
	o.flush(a)
	a.leaderless = chunk[1:]
	if got := o.takeBack(a, chunk); !slices.Equal(got, chunk[1:]) {
		t.Errorf("%d records would be sent again, want only the one without a leader", len(got))
	}
}

// expiries counts the records that have stayed in the client until a timeout.
type expiries struct{ atomic.Int32 }

func (e *expiries) OnProduceRecordUnbuffered(r *kgo.Record, _ error) {
	if cause := context.Cause(r.Context); errors.Is(cause, errDeliveryTimeout) || errors.Is(cause, errNoMetadata) {
		e.Add(1)
	}
}

func TestUnacknowledgedChunkWaitsOnceForAStoppedCluster(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	for timeout, knowsTopic := range map[string]bool{"delivery.timeout.ms": true, "max.block.ms": false} {
		t.Run(timeout, func(t *testing.T) {
			o := newSingleNode(t, "0")
			expired := new(expiries)
			o.options = append(o.options, kgo.WithHooks(expired))
			if err := o.connect(); err != nil {
				t.Fatal(err)
			}
			if knowsTopic {
				o.write("stored")
			}
			o.leader.Kill()
			o.settings.Set(timeout, "1")
			o.until("the client to notice", func() bool {
				o.write("probe")
				return o.lost > 0
			})
			expired.Store(0)
			o.send(repeated(8, 10_000)) // one flush for each
			if o.lost != 1+8 || expired.Load() != 1 {
				t.Errorf("%d records are lost after %d timeouts, want 8 after 1", o.lost-1, expired.Load())
			}
		})
	}
}

// partitioned tells when the client has given a record its partition.
type partitioned struct{ atomic.Bool }

func (p *partitioned) OnProduceRecordPartitioned(*kgo.Record, int32) { p.Store(true) }

func TestProducerThatStartsWithoutALeaderLosesNothing(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"acks", "retries"} {
		t.Run(key+"=0", func(t *testing.T) {
			o := newOutage(t, map[string]string{key: "0"})
			hook := new(partitioned)
			o.options = append(o.options, kgo.WithHooks(hook))
			o.reconnect()
			var writer sync.WaitGroup
			writer.Go(func() { o.write("waits") })
			o.until("the record to wait", hook.Load)
			o.leader.Start()
			writer.Wait()
			o.cluster.AwaitRecords("t", 2)
			o.expect(0, "stored", "waits")
		})
	}
}

// While its container starts, Docker's port forwarder accepts connections and closes them.
func TestProducerOutlastsARestartBehindAPortForwarder(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Topic("t", 1))
	settings := admin.NewSettings(admin.ConsoleProducer, nil, map[string]string{"retry.backoff.ms": "1", "retry.backoff.max.ms": "10"})
	sender, err := newSender(settings, []string{c.BootstrapServers()}, io.Discard, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer sender.close()
	var closed atomic.Int32
	sender.options = append(sender.options, kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if conn, err := c.DialContext(ctx, network, addr); err == nil {
			return conn, nil
		}
		conn, forwarder := net.Pipe()
		go func() {
			defer forwarder.Close()
			_, _ = forwarder.Read(make([]byte, 1024))
			closed.Add(1)
		}()
		return conn, nil
	}))
	if err := sender.connect(); err != nil {
		t.Fatal(err)
	}
	o := outage{t, sender, c, c.Brokers()[0], nil}
	o.write("first")
	o.leader.Stop()
	done := make(chan struct{}, 1)
	go func() {
		o.write("second")
		done <- struct{}{}
	}()
	o.until("30 closed connections", func() bool { return closed.Load() >= 30 || len(done) > 0 })
	o.leader.Start()
	<-done
	o.expect(0, "first", "second")
}

// The key a belongs to partition 0, and d to partition 1.
func TestADeadPartitionIsAwaitedOnce(t *testing.T) {
	thorough.Only(t)
	o := newOutage(t, nil)
	o.leader.Start()
	o.awaitLeader()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "k", NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{
		{Partition: 0, Replicas: []int32{o.other.ID()}}, {Partition: 1, Replicas: []int32{o.leader.ID()}},
	}}}
	if _, err := create.RequestWith(t.Context(), o.client); err != nil {
		t.Fatal(err)
	}
	o.cluster.Leader("k", 1)
	expect := func(timeoutMs string, deadBytes, lost int, waits bool) {
		t.Helper()
		o.settings.Set("delivery.timeout.ms", timeoutMs)
		last := record("k", []byte("d"), make([]byte, deadBytes))
		originOf(last).readAt = time.Now().Add(-time.Hour) // it has waited behind other lines for the longest timeout
		o.send([]*kgo.Record{record("k", []byte("a"), nil), last})
		if o.lost != lost || o.timedOut.delivery != waits {
			t.Fatalf("%d records are lost, want %d; waited in full: %t", o.lost, lost, o.timedOut.delivery)
		}
	}
	const forever = "3600000"
	expect(forever, 1, 0, false)
	o.leader.Stop()
	o.settings.Set("buffer.memory", "10000")
	expect("2000", 1, 1, true)
	expect(forever, 6000, 2, false)
	expect(forever, 6000, 3, false)
	expect("2000", 1, 4, true) // buffer.memory is used up
	if fresh := o.patience(&attempt{ofDead: 1}, 1); fresh != 2*time.Second {
		t.Errorf("a line that was just read waits for %v", fresh)
	}
	o.leader.Start()
	o.cluster.Leader("k", 1)
	o.until("the other broker's metadata", func() bool { return len(o.outages("k")) == 0 })
	expect(forever, 1, 4, false)
}

// requestSizes records the Produce requests of a client.
type requestSizes struct {
	mu    sync.Mutex
	bytes []int
}

func (r *requestSizes) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if key == kmsg.Produce.Int16() {
		r.bytes = append(r.bytes, bytes)
	}
}

func TestRequestsWithoutIdempotenceStartSmall(t *testing.T) {
	o := newSingleNode(t, "1")
	sizes := new(requestSizes)
	o.options = append(o.options, kgo.WithHooks(sizes))
	if err := o.connect(); err != nil {
		t.Fatal(err)
	}
	o.send(repeated(4000, 1000))
	sizes.mu.Lock()
	defer sizes.mu.Unlock()
	if o.lost > 0 || sizes.bytes[0] > 2*minFlushBytes || slices.Max(sizes.bytes) < 8*minFlushBytes {
		t.Errorf("%d records are lost, and the requests have %v bytes", o.lost, sizes.bytes)
	}
}
