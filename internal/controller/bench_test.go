package controller

import (
	"fmt"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// newLoadedWorld returns an active controller with unfenced brokers, and topics of one partition
// each.
func newLoadedWorld(tb testing.TB, brokers, topics int) *worldBase {
	w := &worldBase{}
	w.open(tb, FromNode(testNode(tb), testClusterID))
	w.c.logger = slog.New(slog.DiscardHandler)
	w.c.state = w.c.newState()
	w.c.state.registry.Snapshot(-1)
	w.quorum.lead()
	w.env.run()
	for id := range int32(brokers) {
		req := protocol.NewBrokerRegistrationRequest()
		req.BrokerId, req.ClusterId, req.IncarnationId = id, testClusterID, incarnation(fmt.Sprint(id))
		req.LogDirs = dirs([]string{fmt.Sprint("d", id)})
		req.Features = allFeatures()
		w.c.BrokerRegistration(&rpc.Context{APIVersion: 4}, req, func(*protocol.BrokerRegistrationResponse) {})
		w.env.run()
		w.heartbeat(id, func(*protocol.BrokerHeartbeatRequest) {}, func(*protocol.BrokerHeartbeatResponse) {})
		w.env.run()
	}
	for at := 0; at < topics; at += 4000 {
		req := protocol.NewCreateTopicsRequest()
		for i := at; i < min(at+4000, topics); i++ {
			req.Topics = append(req.Topics, createTopic{
				Name: fmt.Sprintf("topic-%06d", i), NumPartitions: 1, ReplicationFactor: 1,
			})
		}
		w.create(tb, req)
	}
	if topics > 0 {
		w.forgetLog()
	}
	return w
}

type createTopic = protocol.CreateTopicsRequestCreatableTopic

var rpcContext = rpc.Context{APIVersion: 7, Listener: "PLAINTEXT"}

// forgetLog drops the in-memory log, which is larger than the state and would distort a benchmark.
func (w *worldBase) forgetLog() {
	w.quorum.log, w.quorum.numCommitted = w.quorum.log[len(w.quorum.log)-1:], 1
}

// grow adds partitions with three replicas, in topics of 100 partitions.
func (w *worldBase) grow(tb testing.TB, partitions int) {
	for at := 0; at < partitions; at += 1000 {
		req := protocol.NewCreateTopicsRequest()
		for i := range 10 {
			req.Topics = append(req.Topics, createTopic{
				Name: fmt.Sprint("topic-", at/100+i), NumPartitions: 100, ReplicationFactor: 3,
			})
		}
		w.create(tb, req)
		w.forgetLog()
	}
}

func (w *worldBase) create(tb testing.TB, req *protocol.CreateTopicsRequest) {
	ok := false
	w.c.CreateTopics(&rpc.Context{APIVersion: 7, Listener: "PLAINTEXT"}, req, func(r *protocol.CreateTopicsResponse) {
		ok = r.Topics[0].ErrorCode == 0
		if !ok {
			tb.Fatal(*r.Topics[0].ErrorMessage)
		}
	})
	w.env.run()
	if !ok {
		tb.Fatal("not answered")
	}
}

// Creating 9,000 partitions in one request takes linear time, not quadratic.
func TestManyPartitionsInOneRequest(t *testing.T) {
	w := newLoadedWorld(t, 1, 0)
	start := time.Now()
	req := protocol.NewCreateTopicsRequest()
	req.Topics = []createTopic{{Name: "many", NumPartitions: 9000, ReplicationFactor: 1}}
	w.create(t, req)
	if took := time.Since(start); took > 5*time.Second { // about 20 ms on an idle machine
		t.Errorf("took %v", took)
	}
	w.settle(t)
}

func BenchmarkCreate9000Partitions(b *testing.B) {
	w := newLoadedWorld(b, 3, 0)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		req := protocol.NewCreateTopicsRequest()
		req.Topics = []createTopic{{Name: fmt.Sprint("many", i), NumPartitions: 9000, ReplicationFactor: 3}}
		w.create(b, req)
	}
}

func BenchmarkCreateOneTopicAmong(b *testing.B) {
	for _, n := range []int{10, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			w := newLoadedWorld(b, 3, n)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				req := protocol.NewCreateTopicsRequest()
				req.Topics = []createTopic{{Name: fmt.Sprint("more", i), NumPartitions: 1, ReplicationFactor: 1}}
				w.create(b, req)
			}
		})
	}
}

// BenchmarkGrow creates 200,000 partitions with three replicas and reports the heap that they
// occupy.
func BenchmarkGrow(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		w := newLoadedWorld(b, 3, 0)
		before := heapBytes()
		b.StartTimer()
		w.grow(b, 200_000)
		b.StopTimer()
		b.ReportMetric(float64(heapBytes()-before)/200_000, "B/partition")
		b.StartTimer()
		runtime.KeepAlive(w)
	}
}

func heapBytes() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkFence fences and unfences the only replica of 3,333 partitions, which takes two records
// for each.
func BenchmarkFence(b *testing.B) {
	w := newLoadedWorld(b, 3, 0)
	for i := range 5 {
		req := protocol.NewCreateTopicsRequest()
		req.Topics = []createTopic{{Name: fmt.Sprint("t", i), NumPartitions: 2000, ReplicationFactor: 1}}
		w.create(b, req)
	}
	b.ReportAllocs()
	for b.Loop() {
		w.heartbeat(1, func(r *protocol.BrokerHeartbeatRequest) { r.WantFence = true },
			func(*protocol.BrokerHeartbeatResponse) {})
		w.env.run()
		w.heartbeat(1, func(*protocol.BrokerHeartbeatRequest) {}, func(*protocol.BrokerHeartbeatResponse) {})
		w.env.run()
	}
}
