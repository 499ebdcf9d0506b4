package sim_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

const (
	withoutStreaming = "ottla.replica.streaming.enable=false"
	streamDelay      = 20 * time.Millisecond
	streamRoundTrip  = 2 * streamDelay
)

// streamRun is a cluster of three brokers with a delay between them. Broker 1 leads every topic, and the
// clients are next to it.
type streamRun struct {
	*Cluster
	t *testing.T
}

func newStreamRun(t *testing.T, bytesPerSecond int, settings ...string) *streamRun {
	t.Helper()
	layout := WithDefaultTimeouts(Layout{Controllers: 1, Brokers: 3})
	layout.Settings = slices.Concat(layout.Settings, []string{"num.replica.fetchers=1", "min.insync.replicas=1"}, settings)
	c, err := NewClusterOf(1, envsim.Options{Network: Patient(GoodNetwork())}, layout)
	r := &streamRun{c, t}
	r.must(err)
	r.must(c.StartAll())
	for _, from := range c.Brokers() {
		for _, to := range c.Brokers() {
			c.SetShape(from.Name, to.Name, envsim.Shape{BytesPerSecond: bytesPerSecond, Delay: streamDelay})
		}
	}
	return r
}

func (r *streamRun) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *streamRun) await(what string, limit time.Duration, done func() bool) time.Duration {
	r.t.Helper()
	began := r.Now()
	if !r.RunUntil(limit, done) {
		r.t.Fatalf("%s has not happened within %s", what, limit)
	}
	return r.Now() - began
}

// create adds a topic with one partition. configs are pairs of key and value.
func (r *streamRun) create(name string, replicas []int32, configs ...string) {
	r.t.Helper()
	topic := protocol.NewCreateTopicsRequestCreatableTopic()
	topic.Name, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	topic.Assignments = []protocol.CreateTopicsRequestCreatableReplicaAssignment{{BrokerIds: replicas}}
	for pair := range slices.Chunk(configs, 2) {
		topic.Configs = append(topic.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: pair[0], Value: &pair[1]})
	}
	req := protocol.NewCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := r.Request(r.Broker(1), req, 7)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.CreateTopicsResponse).Topics[0].ErrorCode))
	r.RunFor(time.Second)
}

func (r *streamRun) assign(topic string, replicas ...int32) {
	r.t.Helper()
	req := protocol.NewAlterPartitionReassignmentsRequest()
	req.Topics = []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
		Name: topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: replicas}},
	}}
	_, err := r.Request(r.Broker(1), req, 1)
	r.must(err)
}

func (r *streamRun) replica(broker int32, topic string) *replica.Partition {
	p, _ := r.Broker(broker).Node.Replicas().Partition(replica.TopicPartition{Topic: topic})
	return p
}

func (r *streamRun) logEnd(broker int32, topic string) int64 {
	if p := r.replica(broker, topic); p != nil && p.Log() != nil {
		return p.Log().EndOffset()
	}
	return 0
}

func (r *streamRun) isrSize(topic string) int { return len(r.replica(1, topic).State().ISR) }

func (r *streamRun) streams() (n int, bytesInFlight int64) {
	return r.Broker(1).Node.Replicas().StreamStats()
}

// write sends one record, and calls done with the time that it took.
func (r *streamRun) write(topic, key string, acks int16, valueBytes int, done func(time.Duration)) {
	r.writeOn(fmt.Sprint(topic, acks), topic, key, acks, valueBytes, done)
}

func (r *streamRun) writeOn(connection, topic, key string, acks int16, valueBytes int, done func(time.Duration)) {
	b := record.NewBuilder(0, record.None)
	b.Append(r.Client.Now().UnixMilli(), []byte(key), make([]byte, valueBytes))
	batch, err := b.Build()
	r.must(err)
	req := &protocol.ProduceRequest{Acks: acks, TimeoutMs: 20_000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}
	began := r.Now()
	r.Client.Do("write", func() {
		r.Send(connection, r.Broker(1), req, 9, func(resp protocol.Response, err error) {
			if err == nil && resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode == kerr.None {
				done(r.Now() - began)
			}
		})
	})
}

// fill writes records with acks=1, one after the other.
func (r *streamRun) fill(topic string, records, valueBytes int, key func(i int) string) {
	r.t.Helper()
	for i := range records {
		written := false
		r.write(topic, key(i), 1, valueBytes, func(time.Duration) { written = true })
		r.await("a write", time.Second, func() bool { return written })
	}
}

func ownKey(i int) string { return fmt.Sprint("k", i) }

// latencies writes a small record with acks=all after each pause, and returns the sorted times.
func (r *streamRun) latencies(topic string, records int, pause time.Duration) (times []time.Duration) {
	r.t.Helper()
	for range records {
		r.write(topic, "k", -1, 100, func(d time.Duration) { times = append(times, d) })
		r.RunFor(pause)
	}
	r.await("the last response", 10*time.Second, func() bool { return len(times) == records })
	slices.Sort(times)
	return times
}

func TestAStreamedWriteTakesOneRoundTrip(t *testing.T) {
	for name, c := range map[string]struct {
		settings []string
		streams  int
	}{
		"streaming":                         {nil, 2},
		"streaming with fsyncs":             {recipe, 2},
		"streaming off":                     {[]string{withoutStreaming}, 0},
		"followers that wait for min.bytes": {[]string{"replica.fetch.min.bytes=2"}, 0},
		"no fetch sessions":                 {[]string{"max.incremental.fetch.session.cache.slots=0"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStreamRun(t, 0, c.settings...)
			r.create("t", []int32{1, 2, 3})
			times := r.latencies("t", 60, 9*time.Millisecond) // five in flight, which do not pause the connection
			if n, bytes := r.streams(); n != c.streams || bytes != 0 {
				t.Errorf("the leader has %d streams with %d bytes in flight, want %d without any", n, bytes, c.streams)
			}
			if slowest := times[len(times)-1]; (slowest < streamRoundTrip*5/4) != (c.streams > 0) || times[0] < streamRoundTrip {
				t.Errorf("the writes took %s to %s on a link with a round trip of %s", times[0], slowest, streamRoundTrip)
			}
		})
	}
}

func TestBothBrokersMustAgreeToStream(t *testing.T) {
	for off, want := range map[int32]int{1: 0, 2: 1} {
		r := newStreamRun(t, 0)
		m := r.Broker(off)
		r.must(cmp.Or(r.Shutdown(m), r.Configure(m, withoutStreaming)))
		r.Restart(m)
		r.await("the restart", time.Minute, r.AllRunning)
		r.create("t", []int32{1, 2, 3})
		r.latencies("t", 3, time.Millisecond)
		if n, _ := r.streams(); n != want {
			t.Errorf("with streaming off on broker %d, the leader has %d streams, want %d", off, n, want)
		}
	}
}

func TestSentIsNotReplicated(t *testing.T) {
	r := newStreamRun(t, 0)
	r.create("t", []int32{1, 2})
	r.Cut("b2", "b1")
	r.fill("t", 5, 100, ownKey)
	r.RunFor(time.Second)
	if received, committed := r.logEnd(2, "t"), r.replica(1, "t").HighWatermark(); received != 5 || committed != 0 {
		t.Errorf("without confirmations, the follower has %d records and %d are committed, want 5 and 0", received, committed)
	}
	// A leader that gets no updates falls silent too, so that its follower can report it.
	r.RunFor(2 * time.Second)
	r.fill("t", 1, 100, ownKey)
	if r.RunFor(time.Second); r.logEnd(2, "t") != 5 {
		t.Errorf("the leader still pushes to a follower that has been silent for 3 s")
	}
	r.HealAll()
	r.await("the commit", 2*time.Second, func() bool { return r.replica(1, "t").HighWatermark() == 6 })
}

// Under steady load a follower never confirms the leader's current log end offset.
func TestAFollowerWithRecordsInFlightJoinsAndStaysInTheISR(t *testing.T) {
	r := newStreamRun(t, 0, "replica.lag.time.max.ms=1000")
	r.create("t", []int32{1})
	joined := false
	for i := range 400 {
		if i == 20 {
			r.assign("t", 1, 2)
		}
		r.write("t", "k", 1, 10, func(time.Duration) {})
		r.RunFor(streamRoundTrip / 4)
		if joined && r.isrSize("t") < 2 {
			t.Fatalf("the follower has left the ISR after %d writes", i)
		}
		joined = r.isrSize("t") == 2
	}
	if !joined {
		t.Error("the follower has not joined the ISR")
	}
}

func TestACopyFillsTheLinkAndDoesNotDelaySmallPartitions(t *testing.T) {
	const linkRate, records, recordBytes = 20 << 20, 1000, 32 << 10
	r := newStreamRun(t, linkRate, "replica.fetch.max.bytes=262144")
	r.create("large", []int32{1})
	r.create("small", []int32{1, 2})
	r.fill("large", records, recordBytes, ownKey)
	r.assign("large", 1, 2)
	r.await("half of the copy", 2*time.Second, func() bool { return r.logEnd(2, "large") >= records/2 })
	began, from := r.Now(), r.logEnd(2, "large")
	times := r.latencies("small", 20, 20*time.Millisecond)
	if rate := float64((r.logEnd(2, "large")-from)*recordBytes) / (r.Now() - began).Seconds(); rate < 0.9*linkRate {
		t.Errorf("the copy uses %.0f%% of the link", 100*rate/linkRate)
	}
	if slowest := times[len(times)-1]; slowest > 2*streamRoundTrip {
		t.Errorf("a small write took %s during the copy, on a link with a round trip of %s", slowest, streamRoundTrip)
	}
}

// flood keeps several large acks=all writes to a topic in flight.
func (r *streamRun) flood(topic string, writes int) {
	var write func(time.Duration)
	write = func(time.Duration) { r.After(0, "flood", func() { r.write(topic, "k", -1, 256<<10, write) }) }
	for range writes {
		write(0)
	}
}

func TestABusyPartitionDoesNotStarveACopy(t *testing.T) {
	const linkRate, records, recordBytes = 4 << 20, 200, 32 << 10
	r := newStreamRun(t, linkRate)
	r.create("copied", []int32{1})
	r.create("busy", []int32{1, 2})
	r.fill("copied", records, recordBytes, ownKey)
	r.flood("busy", 16)
	r.RunFor(time.Second)
	r.assign("copied", 1, 2)
	busy := r.logEnd(2, "busy")
	took := r.await("the copy", 20*time.Second, func() bool { return r.logEnd(2, "copied") == records })
	capacity := linkRate * took.Seconds()
	if copied, busy := records*recordBytes/capacity, float64((r.logEnd(2, "busy")-busy)<<18)/capacity; copied < 0.3 || busy < 0.3 {
		t.Errorf("the copy got %.0f%% of the link, and the partition in the ISR %.0f%%", 100*copied, 100*busy)
	}
}

// The simulated sockets take any amount of data, as a large receive buffer in front of a slow disk does.
func TestABurstDoesNotFillTheBuffersAheadOfSmallPartitions(t *testing.T) {
	const linkRate, records, recordBytes = 20 << 20, 120, 256 << 10
	r := newStreamRun(t, linkRate)
	r.create("large", []int32{1, 2})
	r.create("small", []int32{1, 2})
	for range records { // at twice the link's rate
		r.fill("large", 1, recordBytes, ownKey)
		r.RunFor(time.Second * recordBytes / linkRate / 2)
	}
	began, from := r.Now(), r.logEnd(2, "large")
	if took := r.latencies("small", 1, 0)[0]; took > 7*streamRoundTrip {
		t.Errorf("a small write took %s behind a burst, on a link with a round trip of %s", took, streamRoundTrip)
	}
	r.await("the burst", 2*time.Second, func() bool { return r.logEnd(2, "large") == records })
	if rate := float64((records-from)*recordBytes) / (r.Now() - began).Seconds(); rate < 0.9*linkRate {
		t.Errorf("the burst uses %.0f%% of the link", 100*rate/linkRate)
	}
}

// A push for each record would need twice the link's rate.
func TestSmallRecordsShareTheirPushesOnASlowLink(t *testing.T) {
	r := newStreamRun(t, 60_000)
	r.create("t", []int32{1, 2})
	r.latencies("t", 1, 0)
	for range 2000 {
		r.write("t", "k", 1, 10, func(time.Duration) {})
		r.RunFor(2 * time.Millisecond)
	}
	r.await("the last record", 10*streamRoundTrip, func() bool { return r.replica(1, "t").HighWatermark() == 2001 })
}

func TestSmallPushesAreSpreadOverTheRoundTrip(t *testing.T) {
	r := newStreamRun(t, 0)
	r.create("t", []int32{1, 2})
	r.latencies("t", 1, 0)
	appends, end := 0, int64(1)
	countAppends := func() bool {
		if now := r.logEnd(2, "t"); now > end {
			appends, end = appends+1, now
		}
		return false
	}
	for range 1000 {
		r.write("t", "k", 1, 10, func(time.Duration) {})
		r.RunUntil(200*time.Microsecond, countAppends)
	}
	if r.RunUntil(streamDelay+5*time.Millisecond, countAppends); end != 1001 || appends > 150 {
		t.Errorf("the follower has %d of 1001 records, from %d pushes in 200 ms", end, appends)
	}
}

func TestAFollowerConfirmsOnlyAfterItsFsync(t *testing.T) {
	r := newStreamRun(t, 0, "log.flush.interval.messages=1")
	r.create("t", []int32{1, 2})
	r.latencies("t", 1, 0)
	r.Broker(2).Machine.Disk().SetFaults(envsim.DiskFaults{SyncError: 1})
	r.fill("t", 1, 10, ownKey)
	r.await("the follower's append", streamRoundTrip, func() bool { return r.logEnd(2, "t") == 2 })
	r.Cut("b2", "c101") // keeps the follower in the ISR
	if r.RunFor(2 * streamRoundTrip); r.replica(1, "t").HighWatermark() != 1 {
		t.Error("the leader has committed a record that its follower has failed to fsync")
	}
}

func TestOneUpdateReportsAPushAndConfirmsItsFsync(t *testing.T) {
	r := newStreamRun(t, 0, "log.flush.interval.messages=1")
	r.create("t", []int32{1, 2})
	r.latencies("t", 1, 0)
	r.write("t", "k", -1, 10, func(time.Duration) {})
	inFlight := func() int64 { _, bytes := r.streams(); return bytes }
	r.await("the push", streamRoundTrip, func() bool { return inFlight() > 0 })
	r.await("its report", 2*streamRoundTrip, func() bool { return inFlight() == 0 })
	if high := r.replica(1, "t").HighWatermark(); high != 2 {
		t.Errorf("seed 1: the high watermark is %d after the report of offset 1", high)
	}
}

func TestBytesInFlightAreBounded(t *testing.T) {
	const limit, recordBytes = 200_000, 10_000
	for _, setting := range []string{"ottla.replica.streaming.follower.max.bytes", "ottla.replica.streaming.max.bytes"} {
		r := newStreamRun(t, 0, fmt.Sprint(setting, "=", limit), "replica.fetch.max.bytes=30000")
		r.create("t", []int32{1, 2, 3})
		r.Broker(2).Machine.Freeze()
		r.fill("t", 60, recordBytes, ownKey)
		r.await("the copy to the other follower", 2*time.Second, func() bool { return r.logEnd(3, "t") == 60 })
		r.RunFor(streamRoundTrip)
		if _, bytes := r.streams(); bytes < recordBytes || bytes > limit+30_000 {
			t.Errorf("%s=%d: %d bytes are in flight to a stalled follower", setting, limit, bytes)
		}
		r.Kill(r.Broker(2))
		r.RunFor(time.Second)
		if n, bytes := r.streams(); n != 1 || bytes != 0 {
			t.Errorf("after the follower's exit, the leader has %d streams with %d bytes in flight", n, bytes)
		}
	}
}

func TestThrottlesHoldWithRecordsInFlight(t *testing.T) {
	const rate, records, recordBytes = 500_000, 300, 10_000
	for _, side := range []string{"leader", "follower"} {
		r := newStreamRun(t, 0)
		r.create("large", []int32{1}, side+".replication.throttled.replicas", "*")
		r.create("small", []int32{1, 2})
		r.fill("large", records, recordBytes, ownKey)
		r.must(r.SetClusterDefault(side+".replication.throttled.rate", fmt.Sprint(rate)))
		began := r.Now()
		r.assign("large", 1, 2)
		times := r.latencies("small", 20, 100*time.Millisecond)
		r.await("the copy", time.Minute, func() bool { return r.isrSize("large") == 2 })
		if took, want := (r.Now() - began).Seconds(), float64(records*recordBytes)/rate; took < 0.95*want || took > 1.15*want {
			t.Errorf("%s throttle: the copy took %.1f s, want %.1f s", side, took, want)
		}
		if slowest := times[len(times)-1]; slowest > streamRoundTrip*5/4 {
			t.Errorf("%s throttle: a write to another partition took %s", side, slowest)
		}
		if sent := r.Broker(1).Node.Replicas().Traffic.ReplicationBytesOut.Load(); sent > records*recordBytes*102/100 {
			t.Errorf("%s throttle: the leader has sent %d bytes for a log of %d", side, sent, records*recordBytes)
		}
	}
}

// A follower seeks if its log ends elsewhere than the leader assumes, and drops what is in flight.
func TestGapsOfCompactionCostNoSeek(t *testing.T) {
	r := newStreamRun(t, 0, "replica.fetch.max.bytes=3000", "log.cleaner.backoff.ms=500", "log.cleaner.io.buffer.size=65536")
	r.create("t", []int32{1}, "cleanup.policy", "compact", "internal.segment.bytes", "20000", "min.cleanable.dirty.ratio", "0.01")
	r.fill("t", 200, 1000, func(i int) string { return ownKey(i * (i % 2)) })
	log := r.replica(1, "t").Log()
	r.await("the compaction", time.Minute, func() bool { return log.Size() < 130_000 })
	r.RunFor(time.Second)
	r.assign("t", 1, 2)
	r.await("the copy", 10*streamRoundTrip, func() bool { return r.logEnd(2, "t") == 200 })
	if sent := r.Broker(1).Node.Replicas().Traffic.ReplicationBytesOut.Load(); sent != log.Size() {
		t.Errorf("the leader has sent %d bytes for a log of %d", sent, log.Size())
	}
}

func TestAPartitionJoinsARunningStream(t *testing.T) {
	r := newStreamRun(t, 0)
	r.create("first", []int32{1, 2})
	r.create("second", []int32{1})
	r.fill("second", 1, 10, ownKey)
	r.assign("second", 1, 2)
	r.await("the copy", streamRoundTrip*3/2, func() bool { return r.logEnd(2, "second") == 1 })
}

// A partition whose seek got no push would be read again for every later seek, so a leader change of
// thousands of idle partitions would stall the stream.
func TestASeekGetsAPushWithoutRecords(t *testing.T) {
	r := newStreamRun(t, 0, "replica.fetch.wait.max.ms=5000")
	r.create("t", []int32{1, 2, 3})
	r.latencies("t", 1, 0)
	if r.RunFor(streamRoundTrip); r.replica(2, "t").HighWatermark() != 0 {
		t.Fatal("the follower knows the high watermark before its seek")
	}
	r.assign("t", 1, 2) // starts a new leader epoch
	r.await("a push with the high watermark", 2*streamRoundTrip, func() bool { return r.replica(2, "t").HighWatermark() == 1 })
}
