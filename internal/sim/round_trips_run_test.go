package sim_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// tripRun has three controllers, three brokers and a client, with the same round trip between any two.
// Broker 1 leads WorkloadTopic, broker 2 coordinates transactions, and broker 3 groups.
type tripRun struct {
	*tableRun
	roundTrip time.Duration
}

func newTripRun(t *testing.T, roundTrip time.Duration, replicas int, settings ...string) *tripRun {
	t.Helper()
	c, err := NewClusterOf(1, envsim.Options{TraceLength: Number(t, "OTTLA_SIM_TRACE", 0)}, WithDefaultTimeouts(Layout{
		Controllers: 3, Brokers: 3, Settings: append(settings, "num.replica.fetchers=1", "auto.leader.rebalance.enable=false"),
	}))
	if err != nil {
		t.Fatal(err)
	}
	r := &tripRun{&tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}, roundTrip}
	t.Cleanup(func() {
		for _, stop := range r.Stops {
			stop()
		}
	})
	r.must(c.StartAll())
	for i, topic := range []string{WorkloadTopic, txn.StateTopic, group.OffsetsTopic} {
		_, err := r.Request(r.ActiveController(), CreateOn(topic, []int32{1, 2, 3, 1, 2}[i:i+replicas]), 7)
		r.must(err)
	}
	// Unlike the delay of a link's Shape, this latency also applies to the setup of connections.
	r.SetNetworkFaults(envsim.NetworkFaults{MinLatency: roundTrip / 2, MaxLatency: roundTrip / 2})
	r.RunFor(2 * time.Second)
	return r
}

// tripCounts collects the durations of steps, which may be repeated.
type tripCounts map[string][]time.Duration

// time runs a step and notes its duration.
func (c tripCounts) time(a *Actor, step string, fn func()) {
	began := a.Now()
	fn()
	c[step] = append(c[step], a.Now()-began)
}

// expect compares the median duration of each step with its limit, in round trips to the nearest half.
// The median leaves out the first use of a connection, and a step that meets the renewal of an idle fetch.
func (r *tripRun) expect(counts tripCounts, limits map[string]float64) {
	r.t.Helper()
	for step, limit := range limits {
		all := slices.Sorted(slices.Values(counts[step]))
		if len(all) == 0 {
			r.t.Fatalf("%s has not run", step)
		}
		trips := math.Round(2*float64(all[len(all)/2])/float64(r.roundTrip)) / 2
		if r.t.Logf("%s: %g round trips %v", step, trips, counts[step]); trips > limit {
			r.t.Errorf("%s takes %g round trips, want at most %g", step, trips, limit)
		}
	}
}

// succeed sends a request once, and fails the run unless it succeeds.
func succeed[R protocol.Response](a *Actor, to *Member, version int16, req protocol.Request, code func(R) int16) R {
	resp, ok := Call[R](a, to, version, req)
	if !ok {
		a.Fail(fmt.Errorf("%T got no response", req))
		a.Wait()
	} else if err := kerr.FromCode(code(resp)); err != nil {
		a.Fail(fmt.Errorf("%T: %w", req, err))
	}
	return resp
}

func produceCode(r *protocol.ProduceResponse) int16 {
	return r.Responses[0].PartitionResponses[0].ErrorCode
}

// writeUntilAcknowledged tries an acks=all write ten times per round trip, so that no client's backoff
// is counted.
func (r *tripRun) writeUntilAcknowledged(a *Actor, to *Member, topic string) {
	b := record.NewBuilder(0, record.None)
	b.Append(a.Client.Now().UnixMilli(), nil, []byte("v"))
	batch, err := b.Build()
	a.Fail(err)
	req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}
	acknowledged := false
	for deadline := a.Now() + 5*time.Second; !acknowledged && a.Now() < deadline; a.PauseFor(r.roundTrip / 10) {
		a.Send(a.Name, to, req, 9, func(resp protocol.Response, err error) {
			acknowledged = acknowledged || err == nil && produceCode(resp.(*protocol.ProduceResponse)) == kerr.None
		})
	}
}

// tripProducer sends each request of a transaction once.
type tripProducer struct{ Counter }

func newTripProducer(a *Actor, v2 bool) *tripProducer {
	a.Connect()
	return &tripProducer{Counter{Actor: a, ID: a.Name, V2: v2}}
}

func (p *tripProducer) init() {
	resp := succeed(p.Actor, p.Broker(2), 5,
		&protocol.InitProducerIdRequest{TransactionalId: &p.ID, TransactionTimeoutMs: 60_000, ProducerId: -1, ProducerEpoch: -1},
		func(r *protocol.InitProducerIdResponse) int16 { return r.ErrorCode })
	p.Producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
}

func (p *tripProducer) addPartition() {
	succeed(p.Actor, p.Broker(2), 3, &protocol.AddPartitionsToTxnRequest{
		V3AndBelowTransactionalId: p.ID, V3AndBelowProducerId: p.Producer.ID, V3AndBelowProducerEpoch: p.Producer.Epoch,
		V3AndBelowTopics: []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: WorkloadTopic, Partitions: []int32{0}}},
	}, func(r *protocol.AddPartitionsToTxnResponse) int16 {
		return r.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode
	})
}

// produce returns the offset of its record.
func (p *tripProducer) produce() int64 {
	return succeed(p.Actor, p.Broker(1), p.Version(11, 12), p.ProduceRequest(0, "v"), produceCode).Responses[0].PartitionResponses[0].BaseOffset
}

func (p *tripProducer) commitOffset() {
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.GroupId, req.ProducerId, req.ProducerEpoch = p.ID, p.ID, p.Producer.ID, p.Producer.Epoch
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{}}}}
	succeed(p.Actor, p.Broker(3), 5, req, func(r *protocol.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

func (p *tripProducer) commit() {
	resp := succeed(p.Actor, p.Broker(2), p.Version(4, 5),
		&protocol.EndTxnRequest{TransactionalId: p.ID, ProducerId: p.Producer.ID, ProducerEpoch: p.Producer.Epoch, Committed: true},
		func(r *protocol.EndTxnResponse) int16 { return r.ErrorCode })
	if p.V2 {
		p.Producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
	}
}

// timeUntilVisible notes how long it takes from now until a read_committed consumer has an offset.
func (p *tripProducer) timeUntilVisible(counts tripCounts, step string, offset int64) {
	req, began := FetchRequest(WorkloadTopic, 0, offset), p.Now()
	req.IsolationLevel, req.MaxWaitMs = 1, 4000
	p.Send("consumer", p.Broker(1), req, 12, func(resp protocol.Response, err error) {
		if err != nil || len(resp.(*protocol.FetchResponse).Responses[0].Partitions[0].Records) == 0 {
			p.Fail(fmt.Errorf("the consumer got no records: %w", err))
		}
		counts[step] = append(counts[step], p.Now()-began)
	})
}
