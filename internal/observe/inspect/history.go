package inspect

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/samples"
	"github.com/ottla-io/ottla/internal/structures/latency"
	"github.com/ottla-io/ottla/internal/uuid"
)

// History returns a node's samples of the last hour. With the id of a topic, they have only that topic's traffic.
var History = define("history", func(i *Inspector, _ context.Context, topic uuid.UUID) ([]samples.Sample, error) {
	return i.sampler.ring.Read(i.n.Env().Monotonic(), topic), nil
})

// TopicRates returns the present rates of a broker's busy topics.
var TopicRates = defineOnBroker("topic-rates", (*Inspector).topicRates)

// Rates is the result of TopicRates.
type Rates struct {
	// IsKnown is unset until the broker has a sample. Otherwise a topic that is not listed is idle.
	IsKnown bool
	// Serving and IsServing are those of the sample.
	Serving   int
	IsServing bool
	Topics    map[string]ByteRates
}

// ByteRates are bytes per second.
type ByteRates struct{ In, Out float64 }

func (i *Inspector) topicRates(context.Context, struct{}) (Rates, error) {
	s, busy, ok := i.sampler.ring.Newest(i.n.Env().Monotonic())
	rates, topics := Rates{ok, s.Serving, s.IsServing, map[string]ByteRates{}}, i.n.Image().Topics
	for _, b := range busy {
		if t := topics.ByID(b.ID); t != nil {
			rates.Topics[t.Name] = ByteRates{s.PerSecond(b.BytesIn), s.PerSecond(b.BytesOut)}
		}
	}
	return rates, nil
}

// sampler fills a node's ring. It is the only work that this package does unasked, and it waits for no disk and no queue.
type sampler struct {
	i    *Inspector
	n    *node.Node
	ring samples.Ring
	file *historyFile

	mu    sync.Mutex
	timer env.Timer     // nil once it has stopped
	due   time.Duration // the end of the running interval, on the monotonic clock
	last  reading
	ticks int
	// counted are the unhealthy partitions of countedIn, so that metadata that does not change costs nothing.
	counted   samples.Partitions
	countedIn *image.Image
}

// reading is a node's counters at one time.
type reading struct {
	at         time.Duration
	offset     int64 // of the metadata
	traffic    samples.Traffic
	replicated int64
	writes     latency.Totals
	unfenced   []int32
}

// start lets the intervals end at round times of the clock, so that those of all nodes end together.
func (s *sampler) start(i *Inspector) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := i.n
	now := n.Env().Now()
	left := now.Truncate(samples.Interval).Add(samples.Interval).Sub(now)
	s.i = i
	s.n = n
	s.file = openHistoryFile(n, &s.ring)
	s.due = n.Env().Monotonic() + left
	s.last.at = s.due - samples.Interval // the node has had no traffic before its start
	s.timer = n.Env().AfterFunc(left, s.tick)
}

func (s *sampler) stop(withSave bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer == nil {
		return
	}
	s.timer.Stop()
	s.timer = nil
	if withSave {
		s.finishInterval(max(s.n.Env().Monotonic(), s.due)) // the node has no traffic after its stop
		s.file.requestSave()
	}
	close(s.file.requests)
}

func (s *sampler) tick() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer == nil {
		return
	}
	now := s.n.Env().Monotonic()
	s.finishInterval(now)
	s.timer = s.n.Env().AfterFunc(s.due-now, s.tick)
	s.ticks++
	if s.ticks%samplesPerSave == 0 {
		s.file.requestSave()
	}
}

func (s *sampler) finishInterval(now time.Duration) {
	s.due += max(now-s.due, 0).Truncate(samples.Interval)
	sample, busy := s.take(now)
	if sample.Elapsed < 2*samples.Interval { // otherwise the process has stood still, which leaves a gap
		s.add(sample, busy)
	}
	s.due += samples.Interval
}

// add counts the unwritable partitions at once by this node's metadata, and then by the newest.
func (s *sampler) add(sample samples.Sample, busy []samples.TopicTraffic) {
	var led ledPartitions
	if s.n.Broker() != nil {
		led = ledPartitions{s.n.ID(), s.n.Unwritable()}
	}
	own := s.i.countLed(led)
	sample.Unwritable = own.Count
	sample.Besides = own.States
	s.ring.Add(s.due, sample, busy)
	if own.Count > 0 {
		go s.recountUnwritable(s.due, led, own)
	}
}

// take returns what has happened since its last call.
func (s *sampler) take(now time.Duration) (sample samples.Sample, busy []samples.TopicTraffic) {
	img, before := s.n.Image(), s.last
	s.last = s.read(now, img)
	serving := slices.Compact(slices.Sorted(slices.Values(slices.Concat(before.unfenced, s.last.unfenced))))
	sample = samples.Sample{
		Elapsed: max(now-before.at, time.Millisecond), Traffic: s.last.traffic.Minus(before.traffic), ReplicatedIn: s.last.replicated - before.replicated,
		WriteMedian: amount.Exactly(s.last.writes.QuantileSince(&before.writes, 0.5)),
		WriteP99:    amount.Exactly(s.last.writes.QuantileSince(&before.writes, 0.99)),
		Serving:     len(serving), IsServing: slices.Contains(serving, s.n.ID()), Partitions: s.partitions(img, before.offset),
	}
	if s.n.Broker() != nil {
		for id, c := range s.n.Replicas().TakeBusyTopics() {
			traffic := samples.Traffic{RecordsIn: c.MessagesIn, BytesIn: c.BytesIn, RecordsOut: c.MessagesOut, BytesOut: c.BytesOut}
			busy = append(busy, samples.TopicTraffic{ID: id, Traffic: traffic})
		}
	}
	return sample, busy
}

func (s *sampler) read(now time.Duration, img *image.Image) reading {
	r := reading{at: now, offset: img.Provenance.Offset}
	for b := range img.Cluster.Brokers() {
		if !b.Fenced {
			r.unfenced = append(r.unfenced, b.ID)
		}
	}
	if s.n.Broker() != nil {
		t := &s.n.Replicas().Traffic
		r.traffic = samples.Traffic{RecordsIn: t.MessagesIn.Load(), BytesIn: t.BytesIn.Load(), RecordsOut: t.MessagesOut.Load(), BytesOut: t.BytesOut.Load()}
		r.replicated, r.writes = t.ReplicationBytesIn.Load(), s.n.Server().WriteTimes()
	}
	return r
}
