package txn

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/support/requesttest"
)

var requestCheck = requesttest.Check{
	Start:        startSubject,
	Surroundings: []string{"svc"},
	// An abort without partitions is complete by the time of its response, but PrepareAbort shows before.
	Volatile: []string{"recordEnd", "TransactionState"},
	// A new producer aborts its predecessor's transaction, and is told to retry. The commit of an empty
	// transaction stores its state again before it fails; TestTransitions checks that state.
	IsSignal: func(c requesttest.Call, code int16) bool {
		if end, ok := c.Request.(*protocol.EndTxnRequest); ok {
			return c.Version >= 5 && end.Committed && code == kerr.InvalidTxnState.Code
		}
		return c.Name() == "InitProducerId" && code == kerr.ConcurrentTransactions.Code
	},
}

func TestRefusedRequestsChangeNothing(t *testing.T) {
	requestCheck.Refusals(t, 100, kerr.ProducerFenced, kerr.InvalidProducerIdMapping, kerr.InvalidTxnState,
		kerr.TransactionAbortable, kerr.UnknownTopicOrPartition, kerr.CoordinatorNotAvailable)
}

func TestOverlappingRequestsHaveAnOrder(t *testing.T) { requestCheck.Overlaps(t, 100) }

// slowCluster allocates producer ids and writes markers when the rig lets it.
type slowCluster struct {
	*rig
	requests *requesttest.Rig
	shard    *shard
}

func (c *slowCluster) Leader(_ string, partition int32) (int32, bool) { return 2, partition < 2 }

// NewProducerID returns the id after the one in use, so that an id which goes unused changes no outcome.
func (c *slowCluster) NewProducerID(done func(int64, *kerr.Error)) {
	c.requests.Later(func() { done(max(c.shard.transactions.get("x").producer.ID, 6)+1, nil) })
}

func (c *slowCluster) Send(broker int32, req protocol.Request, version int16, done func(protocol.Response, error)) {
	c.requests.Later(func() { c.rig.Send(broker, req, version, done) })
}

func startSubject(r *requesttest.Rig) requesttest.Subject {
	c := &slowCluster{rig: &rig{level: 2, leader: 2}, requests: r}
	svc := NewService(r.Node, Config{
		NodeID: 1, MaxTimeoutMs: 60_000, IDExpiration: time.Hour, AbortInterval: time.Second, ExpiryInterval: time.Minute,
		CommitTimeout: 5 * time.Second, LoadBufferSize: 1000, MarkerWait: 20 * time.Millisecond,
	}, c, &r.Logs)
	svc.OnElection(0, 0)
	r.Settle()
	svc.runtime.Do(0, "test", func(s *shard) { c.shard = s }, func(err error) { panic(err) })
	r.Settle()
	return requesttest.Subject{
		Service: svc, State: []any{c.shard, &c.markers},
		Next: func(random *rand.Rand) requesttest.Call { return randomRequest(random, c.shard.transactions.get("x")) },
	}
}

// randomRequest mostly comes from the owner of the transactional id x.
func randomRequest(r *rand.Rand, t transaction) requesttest.Call {
	p := t.producer
	p.Epoch += requesttest.Pick[int16](r, 0, 0, 0, 0, 0, -1, 1)
	p.ID += requesttest.Pick[int64](r, 0, 0, 0, 0, 0, 0, 0, 1)
	topics := []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: "t", Partitions: []int32{r.Int32N(2), r.Int32N(3)}}}
	switch n := r.IntN(8); {
	case n == 0 || t.producer == noProducer:
		p = requesttest.Pick(r, p, noProducer, noProducer)
		return requesttest.Call{Version: 5, Request: &protocol.InitProducerIdRequest{
			TransactionalId: new("x"), TransactionTimeoutMs: requesttest.Pick[int32](r, 5000, 6000, 6000, 0), ProducerId: p.ID, ProducerEpoch: p.Epoch,
		}}
	case n == 1:
		return requesttest.Call{Version: 3, Request: &protocol.AddPartitionsToTxnRequest{
			V3AndBelowTransactionalId: "x", V3AndBelowProducerId: p.ID, V3AndBelowProducerEpoch: p.Epoch, V3AndBelowTopics: topics,
		}}
	case n <= 3:
		return requesttest.Call{Version: 5, Request: &protocol.AddPartitionsToTxnRequest{Transactions: []addRequest{
			{TransactionalId: "x", ProducerId: p.ID, ProducerEpoch: p.Epoch, VerifyOnly: n == 2, Topics: topics},
		}}}
	case n == 4:
		return requesttest.Call{Version: 3, Request: &protocol.AddOffsetsToTxnRequest{TransactionalId: "x", ProducerId: p.ID, ProducerEpoch: p.Epoch}}
	case n == 5:
		return requesttest.Call{Request: &protocol.DescribeTransactionsRequest{TransactionalIds: []string{"x"}}}
	}
	return requesttest.Call{Version: requesttest.Pick[int16](r, 4, 5), Request: &protocol.EndTxnRequest{
		TransactionalId: "x", ProducerId: p.ID, ProducerEpoch: p.Epoch, Committed: r.IntN(2) == 0,
	}}
}
