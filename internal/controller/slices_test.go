package controller

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

// crowd is a cluster whose brokers 0, 1 and 2 have all of so many partitions.
func crowd(t testing.TB, partitions int) *worldBase {
	w := loaded(t, 3, 0)
	w.c.cfg.SliceChanges = 100
	w.c.state.replication.SliceChanges = 100
	w.create(t, &protocol.CreateTopicsRequest{Topics: []createTopic{{Name: "many", NumPartitions: int32(partitions), ReplicationFactor: 3}}})
	w.settle(t)
	return w
}

func (w *worldBase) askToFence(id int32, answered func()) {
	w.beat(id, func(r *protocol.BrokerHeartbeatRequest) { r.WantFence = true }, func(*protocol.BrokerHeartbeatResponse) { answered() })
}

// kinds are the records from an offset on, one letter each: P for a change of a partition, R for one of a registration, T for a topic.
func (w *worldBase) kinds(from int64) string {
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

// TestFencingLetsOthersIn: the partitions of a fenced broker change in steps, what comes meanwhile is answered before they are done, and
// sees a broker that is leaving. The registration changes last.
func TestFencingLetsOthersIn(t *testing.T) {
	w := crowd(t, 1000)
	from := w.quorum.LogEndOffset()
	var answers []string
	w.askToFence(1, func() { answers = append(answers, "fenced") })
	w.env.runOne()
	for i := range 3 {
		req := protocol.NewCreateTopicsRequest()
		req.Topics = []createTopic{{Name: fmt.Sprint("small", i), NumPartitions: 1, ReplicationFactor: 3}}
		w.c.CreateTopics(&rpcContext, req, func(r *protocol.CreateTopicsResponse) {
			answers = append(answers, fmt.Sprint(r.Topics[0].Name, r.Topics[0].ErrorCode))
		})
	}
	w.beat(1, func(*protocol.BrokerHeartbeatRequest) {}, func(r *protocol.BrokerHeartbeatResponse) {
		if !r.IsFenced || r.ShouldShutDown {
			t.Errorf("a broker that is being fenced is answered %+v", r)
		}
		answers = append(answers, "heartbeat")
	})
	w.settle(t)
	if want := []string{"small00", "small10", "small20", "heartbeat", "fenced"}; !slices.Equal(answers, want) {
		t.Errorf("answered in the order %v, want %v", answers, want)
	}
	said := w.kinds(from)
	if len(said) != 1000+3+1 || said[len(said)-1] != 'R' || said[100:103] != "TTT" {
		t.Errorf("records %s: want 100 changes, the topics, 900 changes, the registration", said)
	}
	if n := w.inISR(1); n > 0 {
		t.Errorf("the fenced broker is still in %d ISRs", n)
	}
}

// TestFencingCutShort: a controller that loses its leadership while it fences a broker leaves a ledger that is whole, and the next one
// does it all.
func TestFencingCutShort(t *testing.T) {
	w := crowd(t, 1000)
	answered := false
	w.askToFence(1, func() { answered = true })
	for range 6 {
		w.env.runOne()
	}
	w.quorum.follow(7)
	w.settle(t)
	if n, b := w.inISR(1), w.c.state.cluster.Broker(1); !answered || n == 0 || n == 1000 || b.Fenced {
		t.Fatalf("answered %t, in %d ISRs, fenced %t: it was not cut short", answered, n, b.Fenced)
	}
	w.quorum.lead()
	w.settle(t)
	w.askToFence(1, func() {})
	w.settle(t)
	if n, b := w.inISR(1), w.c.state.cluster.Broker(1); n > 0 || !b.Fenced {
		t.Errorf("in %d ISRs, fenced %t", n, b.Fenced)
	}
}

// TestRegistrationWaits: a broker registers anew while its last incarnation is being fenced.
func TestRegistrationWaits(t *testing.T) {
	w := crowd(t, 1000)
	from := w.quorum.LogEndOffset()
	w.askToFence(1, func() {})
	w.env.runOne()
	req := protocol.NewBrokerRegistrationRequest()
	req.BrokerId, req.ClusterId, req.IncarnationId = 1, testClusterID, incarnation("next")
	req.LogDirs, req.Features = dirs([]string{"d1"}), allFeatures()
	req.PreviousBrokerEpoch = w.c.state.cluster.Broker(1).Epoch
	epoch := int64(-1)
	w.c.BrokerRegistration(&rpcContext, req, func(r *protocol.BrokerRegistrationResponse) { epoch = r.BrokerEpoch })
	w.settle(t)
	if said := w.kinds(from); len(said) != 1001 || said[1000] != 'R' || epoch != from+1001 {
		t.Errorf("records %s, then a registration at %d; want it at %d", said, epoch, from+1001)
	}
}

// BenchmarkFence200k: what it costs to fence a broker that has a replica of 200,000 partitions, and the longest event of it.
func BenchmarkFence200k(b *testing.B) {
	w := loaded(b, 3, 0)
	w.grow(b, 200_000)
	longest, events := 0.0, 0
	for b.Loop() {
		w.askToFence(1, func() {})
		for {
			before := time.Now()
			if !w.env.runOne() {
				break
			}
			longest = max(longest, time.Since(before).Seconds())
			events++
		}
		b.StopTimer()
		w.beat(1, func(*protocol.BrokerHeartbeatRequest) {}, func(*protocol.BrokerHeartbeatResponse) {})
		w.env.run()
		w.forgetLog()
		b.StartTimer()
	}
	b.ReportMetric(longest*1000, "ms-longest-event")
	b.ReportMetric(float64(events)/float64(b.N), "events/op")
}
