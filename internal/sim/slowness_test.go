package sim_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// TestSlownessSeeds breaks nothing. Each seed has one bottleneck, producers that offer twice its rate, and a
// reassignment. It checks the rule of docs/design/4-streaming.md: requests are appended in their order,
// idempotent producers have no duplicates, one producer evicts no follower, and all recover when the
// bottleneck ends. Seeds that end in the same digit have the same kind of bottleneck.
func TestSlownessSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	step := Number(t, "OTTLA_SIM_STEP", 1)
	for seed := first; seed < first+n*step; seed += step {
		plan := drawSlownessPlan(uint64(seed))
		if err := plan.check(t); err != nil {
			t.Errorf("seed %d: %v\nplan: %+v", seed, err, plan)
		}
		if t.Failed() && Number(t, "OTTLA_SIM_KEEP_GOING", 0) == 0 {
			return
		}
	}
}

func TestBulkProducersSlowDown(t *testing.T) {
	thorough.Only(t)
	bulk := producerPlan{clientLibrary: librdkafka, batchBytes: 1_000_000, unacked: 16}
	small := producerPlan{clientLibrary: librdkafka, batchBytes: 500, unacked: 64}
	for name, p := range map[string]slownessPlan{
		"one on a slow link":           {bottleneck: slowLink, rates: []int{300_000}, phase: time.Minute, producers: 1, producer: bulk},
		"one with a quota":             {bottleneck: clientQuota, rates: []int{100_000}, phase: 150 * time.Second, producers: 1, producer: bulk},
		"one that gets a quota":        {bottleneck: clientQuota, rates: []int{100_000}, phase: 150 * time.Second, startsFast: true, producers: 1, producer: bulk},
		"while a follower is replaced": {bottleneck: slowFsyncs, rates: []int{0}, phase: 10 * time.Second, producers: 4, producer: small},
	} {
		t.Run(name, func(t *testing.T) {
			p.seed, p.topics, p.replicas, p.streaming = 1, 1, []int32{1, 2}, true
			if p.bottleneck == slowFsyncs {
				p.replicas = []int32{1, 2, 3}
			}
			r := p.start(t)
			r.must(r.play())
			r.must(r.checkNoRetries())
		})
	}
}

// A receive buffer that kept its size would hold requests for longer than their timeout.
func TestAFastProducerThatGetsAQuotaNeedsNoRetry(t *testing.T) {
	r := slownessPlan{
		seed: 1, bottleneck: clientQuota, topics: 1, replicas: []int32{1, 2}, streaming: true, producers: 1,
		producer: producerPlan{clientLibrary: librdkafka, batchBytes: 1_000_000, unacked: 16, burstBytes: 10_000_000, bytesPerSecond: 1},
	}.start(t)
	r.SetShape("client", "b1", envsim.Shape{BytesPerSecond: 100_000_000})
	r.startProducers()
	p := r.producers[0]
	r.await("the fast writes", time.Second, func() bool { return p.acked == 10 })
	r.setRate(100_000)
	p.burstBytes += 9_000_000
	r.await("the throttled writes", 3*time.Minute, func() bool { return p.acked == 19 })
	r.must(r.checkNoRetries())
	r.must(r.checkRecords())
}

// bottleneck is what limits the producers of a seed.
type bottleneck string

const (
	slowLink    bottleneck = "link"     // from the leader to broker 2
	slowDisk    bottleneck = "disk"     // of broker 2
	slowFsyncs  bottleneck = "fsyncs"   // of all brokers, with flush.messages=1, while broker 3 leaves and joins
	clientQuota bottleneck = "quota"    // shared by the producers
	throttle    bottleneck = "throttle" // on the copy, beside a slow link
	memoryLimit bottleneck = "memory"   // for the leader's requests, which wait for a slow link
	// With these two, the right rate is the one that Fetch reaches.
	longerRoute bottleneck = "route"  // the round trip to broker 2 grows
	slowWrites  bottleneck = "writes" // each takes 10 ms on broker 2, which copies small batches
)

type slownessPlan struct {
	seed       uint64
	bottleneck bottleneck
	// rates has the bottleneck's bytes per second in each phase. A quota of 0 is none.
	rates      []int
	phase      time.Duration
	startsFast bool          // for the first seconds, which fill the buffers
	delay      time.Duration // between the brokers
	replicas   []int32
	topics     int // that the producers share
	producers  int
	producer   producerPlan
	streaming  bool
	settings   []string
	onLog      func(slog.Record)
}

func drawSlownessPlan(seed uint64) slownessPlan {
	rand := envsim.NewWorld(seed, envsim.Options{}).Workload
	p := slownessPlan{
		seed: seed, bottleneck: [...]bottleneck{
			slowLink, slowLink, slowLink, slowDisk, slowFsyncs, clientQuota, throttle, memoryLimit, longerRoute, slowWrites,
		}[seed%10],
		rates: []int{pick(rand, 200_000, 300_000, 500_000)}, phase: 3 * time.Minute, delay: pick(rand, 0, time.Millisecond, 40*time.Millisecond),
		replicas: pick(rand, []int32{1, 2}, []int32{1, 2}, []int32{1, 2, 3}), streaming: rand.Chance(0.8),
		producers: pick(rand, 1, 1, 4, 20, 200), topics: pick(rand, 1, 1, 4, 20),
		producer: producerPlan{
			clientLibrary: pick(rand, javaClient, librdkafka, sarama, kafkaJS), idempotent: rand.Chance(0.3), batchBytes: pick(rand, 16_000, 100_000, 1_000_000),
		},
	}
	switch p.bottleneck {
	case slowDisk:
		p.rates, p.phase, p.replicas = []int{1_500_000}, 80*time.Second, []int32{1, 2}
	case slowFsyncs:
		p.rates, p.phase, p.replicas = []int{0}, 15*time.Second, []int32{1, 2, 3}
		p.producers, p.topics, p.producer.batchBytes = min(p.producers, 4), 1, 500
	case clientQuota:
		p.rates, p.producers = []int{100_000}, min(p.producers, 4)
	case memoryLimit:
		p.producers, p.producer.batchBytes, p.phase = 24, 1_000_000, time.Minute
	case longerRoute:
		p.rates, p.phase, p.streaming, p.replicas, p.topics, p.producers = []int{0}, 10*time.Second, true, []int32{1, 2}, 12, 0
	case slowWrites:
		p.rates, p.phase, p.streaming, p.replicas, p.producers = []int{0}, 5*time.Second, true, []int32{1, 2}, 0
		p.delay = min(p.delay, time.Millisecond)
	default:
		p.topics = min(p.topics, p.producers)
	}
	if rate := p.rates[0]; rate > 0 && p.bottleneck != memoryLimit && rand.Chance(0.4) {
		p.rates, p.phase = pick(rand, []int{2 * rate, rate}, []int{rate, 2 * rate}), p.phase/2
	}
	p.startsFast = p.producers <= 4 && (p.bottleneck == slowLink || p.bottleneck == clientQuota) && rand.Chance(0.5)
	if p.producers > 24 { // keeps the simulator's memory in bounds
		p.producer.batchBytes = min(p.producer.batchBytes, 100_000)
	}
	p.producer.unacked = min(12_000_000, 48_000_000/max(p.producers, 1)) / p.producer.batchBytes
	p.producer.unacked = min(p.producer.unacked, 64)
	p.producer.burstBytes = p.producer.unacked * p.producer.batchBytes
	p.producer.bytesPerSecond = 2 * slices.Max(p.rates) / max(p.producers, 1)
	return p
}

func (p slownessPlan) check(t *testing.T) error {
	r := p.start(t)
	switch p.bottleneck {
	case longerRoute:
		return p.compareWithFetch(t, r, (*slownessRun).lengthenRoute)
	case slowWrites:
		return p.compareWithFetch(t, r, (*slownessRun).copySmallBatches)
	default:
		err := r.play()
		if err != nil {
			r.Report(t.Output(), Number(t, "OTTLA_SIM_TRACE", 0))
		}
		return err
	}
}

// slownessRun is a cluster whose broker 1 leads all topics, each of which has one partition.
type slownessRun struct {
	*streamRun
	plan       slownessPlan
	topics     []string
	partitions []*replica.Partition // of those topics and the quiet one, on the leader
	producers  []*bulkProducer
	// alone has one replica, and quiet the same ones as the producers' topics.
	alone, quiet bystander
}

func (p slownessPlan) start(t *testing.T) *slownessRun {
	layout := WithDefaultTimeouts(Layout{Controllers: 1, Brokers: 3})
	layout.Settings = append(layout.Settings, "num.replica.fetchers=1", "min.insync.replicas=1")
	layout.Settings = append(layout.Settings, p.settings...)
	if !p.streaming {
		layout.Settings = append(layout.Settings, withoutStreaming)
	}
	if p.bottleneck == slowDisk { // a simulated node hangs during a write, and a real one goes on with its heartbeats and metadata
		layout.Settings = append(layout.Settings, "broker.session.timeout.ms=60000",
			"controller.quorum.fetch.timeout.ms=20000", "controller.quorum.request.timeout.ms=20000")
	}
	if p.bottleneck == slowFsyncs {
		layout.Settings = append(layout.Settings, "log.flush.interval.messages=1")
	}
	c, err := NewClusterOf(p.seed, envsim.Options{Network: Patient(GoodNetwork()), TraceLength: Number(t, "OTTLA_SIM_TRACE", 0), OnLog: p.onLog}, layout)
	r := &slownessRun{
		streamRun: &streamRun{c, t}, plan: p,
		alone: bystander{topic: "alone", valueBytes: 70_000}, quiet: bystander{topic: "quiet", valueBytes: 100},
	}
	r.must(err)
	r.must(c.StartAll())
	for i := range p.topics {
		r.topics = append(r.topics, fmt.Sprint("bulk", i))
		r.create(r.topics[i], p.replicas)
	}
	r.create(r.alone.topic, []int32{1})
	r.create(r.quiet.topic, p.replicas)
	if p.bottleneck == throttle {
		r.create("copied", []int32{1}, "leader.replication.throttled.replicas", "*", "follower.replication.throttled.replicas", "*")
	} else {
		r.create("copied", []int32{1})
	}
	for _, topic := range append(slices.Clone(r.topics), r.quiet.topic) {
		r.partitions = append(r.partitions, r.replica(1, topic))
	}
	r.shapeLinks(0, p.delay)
	return r
}

func (r *slownessRun) shapeLinks(bytesPerSecond int, delay time.Duration) {
	r.SetShape("b1", "b2", envsim.Shape{BytesPerSecond: bytesPerSecond, Delay: delay})
	for _, link := range [][2]string{{"b2", "b1"}, {"b1", "b3"}, {"b3", "b1"}} {
		r.SetShape(link[0], link[1], envsim.Shape{Delay: delay})
	}
}

// setRate sets the bottleneck, and 0 removes it. Fsyncs are slow from the first call to the second.
func (r *slownessRun) setRate(rate int) {
	switch r.plan.bottleneck {
	case slowDisk:
		r.Broker(2).Machine.Disk().SetFaults(envsim.DiskFaults{BytesPerSecond: rate})
	case slowFsyncs:
		for _, m := range r.Brokers() {
			m.Machine.Disk().SetFaults(envsim.DiskFaults{MinSync: 5 * time.Millisecond, MaxSync: 30 * time.Millisecond})
		}
	case clientQuota:
		_, err := r.Request(r.Broker(1), &protocol.AlterClientQuotasRequest{Entries: []protocol.AlterClientQuotasRequestEntryData{{
			Entity: []protocol.AlterClientQuotasRequestEntityData{{EntityType: "client-id", EntityName: new(bulkClientID)}},
			Ops:    []protocol.AlterClientQuotasRequestOpData{{Key: "producer_byte_rate", Value: float64(rate), Remove: rate == 0}},
		}}}, 1)
		r.must(err)
		r.RunFor(100 * time.Millisecond)
	case throttle:
		if rate > 0 {
			r.must(r.SetClusterDefault(pick(r.Workload, "leader", "follower")+".replication.throttled.rate", fmt.Sprint(rate/4)))
		}
		r.shapeLinks(rate, r.plan.delay)
	case memoryLimit:
		r.Broker(1).Machine.SetRequestMemory(64 << 20)
		r.shapeLinks(rate, r.plan.delay)
	default:
		r.shapeLinks(rate, r.plan.delay)
	}
}

func (r *slownessRun) startProducers() {
	for i := range r.plan.producers {
		p := &bulkProducer{producerPlan: r.plan.producer, c: r.Cluster, id: i, topic: r.topics[i%len(r.topics)]}
		if p.idempotent {
			r.must(r.Retry(func() error {
				resp, err := r.Request(r.Broker(1), InitProducerID(), 5)
				if err != nil {
					return err
				}
				p.producerID = resp.(*protocol.InitProducerIdResponse).ProducerId
				return kerr.FromCode(resp.(*protocol.InitProducerIdResponse).ErrorCode)
			}))
		}
		r.producers = append(r.producers, p)
	}
	for _, p := range r.producers {
		p.began = r.Now()
		r.Client.Do("connect", p.connect)
	}
}

const copiedBatchBytes = 20_000

// play runs the phases, lets the producers finish without the bottleneck, and checks the result.
func (r *slownessRun) play() error {
	p := &r.plan
	total := time.Duration(len(p.rates)) * p.phase
	// The copy starts after a sixth of the time, and ends in time if it gets about half of its share.
	copiedBatches := max(slices.Min(p.rates)*int(total.Seconds())/max(p.topics+1, 5)/3/copiedBatchBytes, 1)
	r.fill("copied", copiedBatches, copiedBatchBytes, ownKey)
	if p.startsFast {
		r.setRate(10 * p.rates[0])
		r.startProducers()
		r.RunFor(3 * time.Second)
	}
	if r.setRate(p.rates[0]); !p.startsFast {
		r.startProducers()
	}
	before := r.moved()
	began, capacity, moves := r.Now(), 0.0, 0
	var hasTimedOut, isExcused bool
	for phase, rate := range p.rates {
		if phase > 0 {
			r.setRate(rate)
		}
		capacity += p.reachableRate(rate) * p.phase.Seconds()
		for end := r.Now() + p.phase; r.Now() < end; {
			if moves == 0 && r.Now()-began > total/6 {
				r.assign("copied", 1, 2)
				moves++
			} else if moves > 0 && p.bottleneck == slowFsyncs {
				r.assign(r.topics[0], p.replicas[:2+moves%2]...)
				moves++
			}
			r.alone.tick(r.streamRun)
			r.quiet.tick(r.streamRun)
			if p.producers == 1 && !hasTimedOut && r.producers[0].firstProblem != "" {
				hasTimedOut = true
				isExcused = r.mayTimeOutBehindCopy(rate)
			}
			if r.RunUntil(time.Second, func() bool { return p.producers == 1 && r.hasShrunk() && !isExcused }) {
				return fmt.Errorf("one producer has pushed a follower out of the ISR after %s", (r.Now() - began).Round(time.Second))
			}
		}
	}
	err := r.checkBystanders()
	if p.producers == 1 { // many can overload the follower, as on Kafka
		err = errors.Join(err, checkRate(r.moved()-before, capacity), r.checkCopy(copiedBatches))
	}
	return errors.Join(err, r.finish())
}

// hasShrunk reports whether an ISR lacks a replica other than one that a reassignment is adding.
func (r *slownessRun) hasShrunk() bool {
	return slices.ContainsFunc(r.partitions, func(p *replica.Partition) bool {
		s := p.State()
		return len(s.ISR) < len(s.Replicas)-len(s.Adding)
	})
}

// mayTimeOutBehindCopy reports whether Fetch cannot avoid a timeout just now. A write waits for the response in
// progress and for its own, each with 1 MiB of the copy. After a timeout, its retries no longer wait for the follower.
func (r *slownessRun) mayTimeOutBehindCopy(rate int) bool {
	p := &r.plan
	isCopying := len(r.replica(1, "copied").State().Adding) > 0
	if !isCopying || p.streaming || p.bottleneck != slowLink && p.bottleneck != throttle {
		return false
	}
	return time.Duration(2<<20+p.producer.batchBytes)*time.Second/time.Duration(rate) > p.producer.timeout
}

// finish lets the producers end without the bottleneck, and checks their records.
func (r *slownessRun) finish() error {
	for _, producer := range r.producers {
		producer.stop = true
	}
	r.setRate(0)
	if !r.RunUntil(2*time.Minute, func() bool {
		return !slices.ContainsFunc(r.producers, func(p *bulkProducer) bool { return !p.isDone() })
	}) {
		return errors.New("the producers are stuck after the bottleneck has gone")
	}
	r.RunFor(5 * time.Second) // for requests on connections that their producer has given up
	for _, topic := range r.topics {
		hasRecovered := func() bool {
			state := r.replica(1, topic).State()
			return len(state.ISR) == len(state.Replicas) && r.logEnd(2, topic) == r.logEnd(1, topic)
		}
		if !r.RunUntil(time.Minute, hasRecovered) {
			return fmt.Errorf("the follower of %s is still behind after the bottleneck has gone", topic)
		}
	}
	return r.checkRecords()
}

// moved returns the bytes that have passed the bottleneck.
func (r *slownessRun) moved() (bytes int64) {
	for _, topic := range append(slices.Clone(r.topics), "copied") {
		if p := r.replica(2, topic); p != nil && (topic != "copied" || r.plan.bottleneck != clientQuota) {
			bytes += p.Log().Size()
		}
	}
	return bytes
}

// reachableRate returns how much of a bottleneck's rate the producers' requests in flight can use. If they travel
// together, they take one round trip with a stream and up to three with Fetch, beside their time in the bottleneck.
func (p slownessPlan) reachableRate(rate int) float64 {
	if rate == 0 || p.bottleneck == clientQuota {
		return float64(rate)
	}
	const readAhead = 6 // the default of ottla.max.in.flight.produce.requests
	inFlight, roundTrips := float64(p.producers*min(p.producer.maxInFlight(), readAhead)*p.producer.batchBytes), 2*p.delay
	if !p.streaming {
		roundTrips *= 3
	}
	return inFlight / (roundTrips.Seconds() + inFlight/float64(rate))
}

func (r *slownessRun) checkCopy(batches int) error {
	if copied := r.logEnd(2, "copied"); copied < int64(batches) {
		return fmt.Errorf("the copy has %d of %d batches, which is less than a fair share", copied, batches)
	}
	return nil
}

func checkRate(moved int64, capacity float64) error {
	if float64(moved) < 0.8*capacity {
		return fmt.Errorf("the producers and the copy use %.0f%% of the bottleneck", 100*float64(moved)/capacity)
	}
	return nil
}

func (r *slownessRun) checkBystanders() error {
	if r.alone.slowest > time.Second {
		return fmt.Errorf("a write to a topic without followers took %s", r.alone.slowest)
	}
	// With Fetch, a small write waits for the response in progress and for its own, each with up to 1 MB a
	// partition and 10 MB in all. A stream must not be worse.
	limit := 3 * time.Second
	if rate := slices.Min(r.plan.rates); rate > 0 && r.plan.bottleneck != clientQuota {
		limit += 2 * time.Duration(min(r.plan.topics+1, 10)) * time.Second << 20 / time.Duration(rate)
	}
	if r.quiet.slowest > limit && limit < 5*time.Second { // the timeout of its requests
		return fmt.Errorf("a small write to another topic took %s", r.quiet.slowest)
	}
	return nil
}

// compareWithFetch demands that a stream moves about as many bytes as Fetch does in its place.
func (p slownessPlan) compareWithFetch(t *testing.T, streamed *slownessRun, load func(*slownessRun) (bytes int64)) error {
	p.streaming = false
	if got, want := load(streamed), load(p.start(t)); got < want*8/10 {
		return fmt.Errorf("the stream moved %d bytes, and Fetch %d", got, want)
	}
	return nil
}

// lengthenRoute writes at a fixed rate, and returns what the follower gets of that after the round trip has grown.
func (r *slownessRun) lengthenRoute() int64 {
	const recordBytes = 500_000
	rand := envsim.NewWorld(r.plan.seed, envsim.Options{}).Workload
	pause, delay := rand.Between(70*time.Millisecond, 100*time.Millisecond), rand.Between(200*time.Millisecond, 300*time.Millisecond)
	r.shapeLinks(0, time.Millisecond)
	var records int64
	for i := range int(r.plan.phase / pause) {
		if i == 12 {
			r.shapeLinks(0, delay)
		}
		r.write(r.topics[i%len(r.topics)], "k", 1, recordBytes, func(time.Duration) {})
		r.RunFor(pause)
	}
	for _, topic := range r.topics {
		records += r.logEnd(2, topic)
	}
	return records * recordBytes
}

// copySmallBatches returns the bytes per second of a copy to a disk with slow writes.
func (r *slownessRun) copySmallBatches() int64 {
	const batches = 1200
	r.fill("copied", batches, 16_000, ownKey)
	r.Broker(2).Machine.Disk().SetFaults(envsim.DiskFaults{WriteTime: 10 * time.Millisecond})
	r.assign("copied", 1, 2)
	took := r.await("the copy", time.Minute, func() bool { return r.logEnd(2, "copied") == batches })
	return int64(batches * 16_000 / took.Seconds())
}
