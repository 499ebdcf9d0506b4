package sim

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
)

// tripRun has three controllers, three brokers and a client, with the same round trip between any two.
// Broker 1 leads workloadTopic, broker 2 coordinates transactions, and broker 3 groups.
type tripRun struct {
	*tableRun
	roundTrip time.Duration
}

func newTripRun(t *testing.T, roundTrip time.Duration, replicas int, settings ...string) *tripRun {
	t.Helper()
	c, err := NewClusterOf(1, envsim.Options{TraceLength: number(t, "OTTLA_SIM_TRACE", 0)}, withDefaultTimeouts(Layout{
		Controllers: 3, Brokers: 3, Settings: append(settings, "num.replica.fetchers=1", "auto.leader.rebalance.enable=false"),
	}))
	if err != nil {
		t.Fatal(err)
	}
	r := &tripRun{&tableRun{workloadRun: &workloadRun{Cluster: c}, t: t}, roundTrip}
	t.Cleanup(func() {
		for _, stop := range r.stops {
			stop()
		}
	})
	r.must(c.StartAll())
	for i, topic := range []string{workloadTopic, txn.StateTopic, group.OffsetsTopic} {
		_, err := r.request(r.activeController(), createOn(topic, []int32{1, 2, 3, 1, 2}[i:i+replicas]), 7)
		r.must(err)
	}
	// Unlike the delay of a link's Shape, this latency also applies to the setup of connections.
	r.SetNetworkFaults(envsim.NetworkFaults{MinLatency: roundTrip / 2, MaxLatency: roundTrip / 2})
	r.RunFor(2 * time.Second)
	return r
}

func createOn(topic string, replicas []int32) *protocol.CreateTopicsRequest {
	return &protocol.CreateTopicsRequest{TimeoutMs: 4000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{
		Name: topic, NumPartitions: -1, ReplicationFactor: -1,
		Assignments: []protocol.CreateTopicsRequestCreatableReplicaAssignment{{BrokerIds: replicas}},
	}}}
}

// tripCounts collects the durations of steps, which may be repeated.
type tripCounts map[string][]time.Duration

// time runs a step and notes its duration.
func (c tripCounts) time(a *actor, step string, fn func()) {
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

func (a *actor) pauseFor(d time.Duration) {
	a.client.AfterFunc(d, func() { a.resume() })
	a.wait()
}

// connect opens the actor's connections to all running brokers.
func (a *actor) connect() {
	for _, m := range a.Brokers() {
		call[*protocol.ApiVersionsResponse](a, m, 0, protocol.NewApiVersionsRequest())
	}
}

// succeed sends a request once, and fails the run unless it succeeds.
func succeed[R protocol.Response](a *actor, to *Member, version int16, req protocol.Request, code func(R) int16) R {
	resp, ok := call[R](a, to, version, req)
	if !ok {
		a.fail(fmt.Errorf("%T got no response", req))
		a.wait()
	} else if err := kerr.FromCode(code(resp)); err != nil {
		a.fail(fmt.Errorf("%T: %w", req, err))
	}
	return resp
}

func produceCode(r *protocol.ProduceResponse) int16 {
	return r.Responses[0].PartitionResponses[0].ErrorCode
}

// writeUntilAcknowledged tries an acks=all write ten times per round trip, so that no client's backoff
// is counted.
func (r *tripRun) writeUntilAcknowledged(a *actor, to *Member, topic string) {
	b := record.NewBuilder(0, record.None)
	b.Append(a.client.Now().UnixMilli(), nil, []byte("v"))
	batch, err := b.Build()
	a.fail(err)
	req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}
	acknowledged := false
	for deadline := a.Now() + 5*time.Second; !acknowledged && a.Now() < deadline; a.pauseFor(r.roundTrip / 10) {
		a.send(a.name, to, req, 9, func(resp protocol.Response, err error) {
			acknowledged = acknowledged || err == nil && produceCode(resp.(*protocol.ProduceResponse)) == kerr.None
		})
	}
}

// tripProducer sends each request of a transaction once.
type tripProducer struct{ counter }

func newTripProducer(a *actor, v2 bool) *tripProducer {
	a.connect()
	return &tripProducer{counter{actor: a, id: a.name, v2: v2}}
}

func (p *tripProducer) init() {
	resp := succeed(p.actor, p.broker(2), 5,
		&protocol.InitProducerIdRequest{TransactionalId: &p.id, TransactionTimeoutMs: 60_000, ProducerId: -1, ProducerEpoch: -1},
		func(r *protocol.InitProducerIdResponse) int16 { return r.ErrorCode })
	p.producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
}

func (p *tripProducer) addPartition() {
	succeed(p.actor, p.broker(2), 3, &protocol.AddPartitionsToTxnRequest{
		V3AndBelowTransactionalId: p.id, V3AndBelowProducerId: p.producer.ID, V3AndBelowProducerEpoch: p.producer.Epoch,
		V3AndBelowTopics: []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: workloadTopic, Partitions: []int32{0}}},
	}, func(r *protocol.AddPartitionsToTxnResponse) int16 {
		return r.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode
	})
}

// produce returns the offset of its record.
func (p *tripProducer) produce() int64 {
	return succeed(p.actor, p.broker(1), p.version(11, 12), p.produceRequest(0, "v"), produceCode).Responses[0].PartitionResponses[0].BaseOffset
}

func (p *tripProducer) commitOffset() {
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.GroupId, req.ProducerId, req.ProducerEpoch = p.id, p.id, p.producer.ID, p.producer.Epoch
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{{Name: workloadTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{}}}}
	succeed(p.actor, p.broker(3), 5, req, func(r *protocol.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

func (p *tripProducer) commit() {
	resp := succeed(p.actor, p.broker(2), p.version(4, 5),
		&protocol.EndTxnRequest{TransactionalId: p.id, ProducerId: p.producer.ID, ProducerEpoch: p.producer.Epoch, Committed: true},
		func(r *protocol.EndTxnResponse) int16 { return r.ErrorCode })
	if p.v2 {
		p.producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
	}
}

// timeUntilVisible notes how long it takes from now until a read_committed consumer has an offset.
func (p *tripProducer) timeUntilVisible(counts tripCounts, step string, offset int64) {
	req, began := fetchRequest(workloadTopic, 0, offset), p.Now()
	req.IsolationLevel, req.MaxWaitMs = 1, 4000
	p.send("consumer", p.broker(1), req, 12, func(resp protocol.Response, err error) {
		if err != nil || len(resp.(*protocol.FetchResponse).Responses[0].Partitions[0].Records) == 0 {
			p.fail(fmt.Errorf("the consumer got no records: %w", err))
		}
		counts[step] = append(counts[step], p.Now()-began)
	})
}
