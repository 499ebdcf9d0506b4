package controller

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

// newSlicingWorld returns a cluster whose three brokers replicate every partition, with slices of
// 100 changes.
func newSlicingWorld(t testing.TB, partitions int) *worldBase {
	w := newLoadedWorld(t, 3, 0)
	w.c.cfg.SliceChanges = 100
	w.c.state.replication.SliceChanges = 100
	w.create(t, &protocol.CreateTopicsRequest{
		Topics: []createTopic{{Name: "many", NumPartitions: int32(partitions), ReplicationFactor: 3}},
	})
	w.settle(t)
	return w
}

func (w *worldBase) requestFencing(id int32, done func()) {
	w.heartbeat(id, func(r *protocol.BrokerHeartbeatRequest) { r.WantFence = true },
		func(*protocol.BrokerHeartbeatResponse) { done() })
}

// recordTypes returns one letter for each record from an offset on: P for a partition change, R for
// a registration change and T for a topic.
func (w *worldBase) recordTypes(from int64) string {
	var s []byte
	for _, b := range w.quorum.log {
		for i, v := range b.Records {
			if b.BaseOffset+int64(i) < from {
				continue
			}
			switch v.Record.(type) {
			case *metadata.PartitionChangeRecord:
				s = append(s, 'P')
			case *metadata.BrokerRegistrationChangeRecord:
				s = append(s, 'R')
			case *metadata.TopicRecord:
				s = append(s, 'T')
			}
		}
	}
	return string(s)
}

func (w *worldBase) inISR(id int32) (n int) {
	for _, topic := range w.c.state.replication.Topics() {
		for _, p := range topic.Partitions() {
			if slices.Contains(p.ISR, id) {
				n++
			}
		}
	}
	return n
}

// A fencing changes the partitions in slices and the registration last. Requests that arrive
// meanwhile are served between the slices, and see the broker as leaving.
func TestRequestsRunBetweenFencingSlices(t *testing.T) {
	w := newSlicingWorld(t, 1000)
	from := w.quorum.LogEndOffset()
	var responses []string
	w.requestFencing(1, func() { responses = append(responses, "fenced") })
	w.env.runOne()
	for i := range 3 {
		req := protocol.NewCreateTopicsRequest()
		req.Topics = []createTopic{{Name: fmt.Sprint("small", i), NumPartitions: 1, ReplicationFactor: 3}}
		w.c.CreateTopics(&rpcContext, req, func(r *protocol.CreateTopicsResponse) {
			responses = append(responses, fmt.Sprint(r.Topics[0].Name, r.Topics[0].ErrorCode))
		})
	}
	w.heartbeat(1, func(*protocol.BrokerHeartbeatRequest) {}, func(r *protocol.BrokerHeartbeatResponse) {
		if !r.IsFenced || r.ShouldShutDown {
			t.Errorf("a broker that is being fenced got the response %+v", r)
		}
		responses = append(responses, "heartbeat")
	})
	w.settle(t)
	if want := []string{"small00", "small10", "small20", "heartbeat", "fenced"}; !slices.Equal(responses, want) {
		t.Errorf("responses came in the order %v, want %v", responses, want)
	}
	records := w.recordTypes(from)
	if len(records) != 1000+3+1 || records[len(records)-1] != 'R' || records[100:103] != "TTT" {
		t.Errorf("records %s: want 100 changes, the topics, 900 changes, the registration", records)
	}
	if n := w.inISR(1); n > 0 {
		t.Errorf("the fenced broker is still in %d ISRs", n)
	}
}

// A controller that resigns in the middle of a fencing leaves consistent metadata, and the next
// controller completes the fencing.
func TestInterruptedFencing(t *testing.T) {
	w := newSlicingWorld(t, 1000)
	responded := false
	w.requestFencing(1, func() { responded = true })
	for range 6 {
		w.env.runOne()
	}
	w.quorum.follow(7)
	w.settle(t)
	if n, b := w.inISR(1), w.c.state.cluster.Broker(1); !responded || n == 0 || n == 1000 || b.Fenced {
		t.Fatalf("responded %t, in %d ISRs, fenced %t: the fencing was not interrupted", responded, n, b.Fenced)
	}
	w.quorum.lead()
	w.settle(t)
	w.requestFencing(1, func() {})
	w.settle(t)
	if n, b := w.inISR(1), w.c.state.cluster.Broker(1); n > 0 || !b.Fenced {
		t.Errorf("in %d ISRs, fenced %t", n, b.Fenced)
	}
}

// A new incarnation registers only after the fencing of the previous one has finished.
func TestRegistrationWaitsForFencing(t *testing.T) {
	w := newSlicingWorld(t, 1000)
	from := w.quorum.LogEndOffset()
	w.requestFencing(1, func() {})
	w.env.runOne()
	req := protocol.NewBrokerRegistrationRequest()
	req.BrokerId, req.ClusterId, req.IncarnationId = 1, testClusterID, incarnation("next")
	req.LogDirs, req.Features = dirs([]string{"d1"}), allFeatures()
	req.PreviousBrokerEpoch = w.c.state.cluster.Broker(1).Epoch
	epoch := int64(-1)
	w.c.BrokerRegistration(&rpcContext, req, func(r *protocol.BrokerRegistrationResponse) { epoch = r.BrokerEpoch })
	w.settle(t)
	if records := w.recordTypes(from); len(records) != 1001 || records[1000] != 'R' || epoch != from+1001 {
		t.Errorf("records %s, then a registration at %d; want it at %d", records, epoch, from+1001)
	}
}

// BenchmarkFence200k fences a broker with 200,000 replicas, and reports the longest event.
func BenchmarkFence200k(b *testing.B) {
	w := newLoadedWorld(b, 3, 0)
	w.grow(b, 200_000)
	longest, events := 0.0, 0
	for b.Loop() {
		w.requestFencing(1, func() {})
		for {
			before := time.Now()
			if !w.env.runOne() {
				break
			}
			longest = max(longest, time.Since(before).Seconds())
			events++
		}
		b.StopTimer()
		w.heartbeat(1, func(*protocol.BrokerHeartbeatRequest) {}, func(*protocol.BrokerHeartbeatResponse) {})
		w.env.run()
		w.forgetLog()
		b.StartTimer()
	}
	b.ReportMetric(longest*1000, "ms-longest-event")
	b.ReportMetric(float64(events)/float64(b.N), "events/op")
}
