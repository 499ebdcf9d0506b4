package txn

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/memlog"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// rig is a coordinator whose cluster has one topic, t, on a broker that the test can take down.
// The responses of single requests are compared with Kafka's in test/requests.
type rig struct {
	t       *testing.T
	world   *sim.World
	logs    memlog.Logs
	svc     *Service
	epoch   int32
	lastID  int64
	level   int16
	down    bool
	deleted bool
	markers []string

	leader     int32           // of all partitions; the coordinator is broker 1
	refusals   map[int32]error // of markers, by partition
	markerTime time.Duration
	idTime     time.Duration // to allocate a producer id
	budget     *budget.Budget
	lastMarker protocol.WriteTxnMarkersRequestWritableTxnMarker
}

func (r *rig) Leader(string, int32) (int32, bool) { return r.leader, !r.deleted }
func (r *rig) PartitionCount(string) int32        { return 1 }
func (r *rig) MayPipeline(int32) bool             { return false }
func (r *rig) IsInternal(string) bool             { return false }
func (r *rig) OffsetsPartition(string) Partition  { return Partition{"t", 0} }
func (r *rig) FeatureLevel(string) int16          { return r.level }

func (r *rig) NewProducerID(done func(int64, *kerr.Error)) {
	r.lastID++
	id := r.lastID
	r.world.After(r.idTime, "producer id", func() { done(id, nil) })
}

func (r *rig) Send(broker int32, req protocol.Request, version int16, done func(protocol.Response, error)) {
	if r.down || broker != r.leader {
		done(nil, kerr.NetworkException)
		return
	}
	if add, ok := req.(*protocol.AddPartitionsToTxnRequest); ok { // the rig plays the other broker too
		r.svc.AddPartitionsToTxn(&rpc.Context{APIVersion: version}, add, func(resp *protocol.AddPartitionsToTxnResponse) { done(resp, nil) })
		return
	}
	resp := protocol.NewWriteTxnMarkersResponse()
	for _, m := range req.(*protocol.WriteTxnMarkersRequest).Markers {
		r.markers = append(r.markers, fmt.Sprintf("%d/%d commit=%t", m.ProducerId, m.ProducerEpoch, m.TransactionResult))
		r.lastMarker = m
		result := protocol.WriteTxnMarkersResponseWritableTxnMarkerResult{ProducerId: m.ProducerId}
		for _, t := range m.Topics {
			topic := protocol.WriteTxnMarkersResponseWritableTxnMarkerTopicResult{Name: t.Name}
			for _, p := range t.PartitionIndexes {
				topic.Partitions = append(topic.Partitions, protocol.WriteTxnMarkersResponseWritableTxnMarkerPartitionResult{
					PartitionIndex: p, ErrorCode: kerr.Code(r.refusals[p]),
				})
			}
			result.Topics = append(result.Topics, topic)
		}
		resp.Markers = append(resp.Markers, result)
	}
	if r.markerTime > 0 {
		r.world.After(r.markerTime, "markers", func() { done(resp, nil) })
		return
	}
	done(resp, nil)
}

// newRig starts with an open transaction of producer 7 under the transactional id x.
func newRig(t *testing.T, epoch int16, timeoutMs int32) *rig {
	r := &rig{t: t, world: sim.NewWorld(1, sim.Options{}), lastID: 7, level: 2, leader: 2}
	node := r.world.NewNode("n")
	r.budget = budget.NewBudget(node, "transactions", "setting", 1<<20)
	r.svc = NewService(node, Config{
		NodeID: 1, MaxTimeoutMs: 60_000, IDExpiration: time.Hour, AbortInterval: 10 * time.Second, ExpiryInterval: time.Minute,
		CommitTimeout: 5 * time.Second, LoadBufferSize: 1000, MarkerWait: 20 * time.Millisecond, RetryTimeout: 100 * time.Millisecond,
		Budget: r.budget,
	}, r, &r.logs)
	r.failOver()
	r.run(func(t transaction, in input) (*transaction, error) {
		t.producer, t.timeoutMs = Producer{7, epoch}, timeoutMs
		return t.addPartitions(in, t.producer, []Partition{{"t", 0}}, version2)
	})
	return r
}

func (r *rig) failOver() {
	r.epoch++
	r.svc.OnElection(0, r.epoch)
	r.world.RunFor(time.Second)
}

func (r *rig) run(step transition) (result string) {
	r.svc.run("test", "x", nil, step, func(t transaction, err error) {
		if result = fmt.Sprint(t.status, t.successor()); err != nil {
			result = err.Error()
		}
	})
	r.world.RunFor(time.Second)
	return result
}

func (r *rig) state() string {
	return fmt.Sprint(r.run(func(transaction, input) (*transaction, error) { return nil, nil }), " ", r.markers)
}

func (r *rig) commit(p Producer) string {
	return r.run(func(t transaction, in input) (*transaction, error) { return t.endV2(in, p, true) })
}

func (r *rig) init(p Producer) string {
	return r.run(func(t transaction, in input) (*transaction, error) { return t.initProducer(in, p, 1000) })
}

func (r *rig) expect(got, want string) {
	r.t.Helper()
	if got != want {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func TestEpochOverflowAtCommit(t *testing.T) {
	r, last := newRig(t, 32766, 60_000), Producer{7, 32766}
	r.down = true
	r.expect(r.commit(last), "PrepareCommit {8 0}")
	r.failOver()
	r.expect(r.commit(last), "CONCURRENT_TRANSACTIONS")
	r.expect(r.run(func(t transaction, in input) (*transaction, error) {
		return t.addPartitions(in, Producer{8, 0}, nil, version2)
	}),
		"CONCURRENT_TRANSACTIONS")
	r.down = false
	r.failOver()
	r.expect(r.commit(last), "CompleteCommit {8 0}")
	r.expect(r.state(), "CompleteCommit {8 0} [7/32767 commit=true]")
}

func TestEpochOverflowAtInit(t *testing.T) {
	r := newRig(t, 32765, 60_000)
	r.commit(Producer{7, 32765})
	r.expect(r.init(Producer{7, 32766}), "Empty {8 0}")
	r.expect(r.init(Producer{7, 32766}), "Empty {8 0}")
	r.expect(r.init(Producer{7, 32765}), "PRODUCER_FENCED")
}

func TestEpochOverflowAtFencing(t *testing.T) {
	for level, want := range []string{"Empty {8 0}", "Empty {8 0}", "Empty {8 1}"} {
		r := newRig(t, 32766, 60_000)
		r.level = int16(level)
		r.expect(r.init(noProducer), "CONCURRENT_TRANSACTIONS")
		r.expect(r.init(noProducer), want)
		r.expect(r.state(), want+" [7/32767 commit=false]")
	}
}

func TestMarkersWaitForTheDecision(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.logs.Partition(0).Hold()
	r.commit(Producer{7, 0})
	r.world.RunFor(20 * time.Second)
	r.expect(fmt.Sprint(r.markers), "[]")
	r.logs.Partition(0).Commit()
	r.world.RunFor(time.Second)
	r.expect(r.state(), "CompleteCommit {7 1} [7/1 commit=true]")
}

func TestDeletedTopicNeedsNoMarker(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.down = true
	r.commit(Producer{7, 0})
	r.world.RunFor(2 * time.Hour)
	r.expect(r.state(), "PrepareCommit {7 1} []")
	r.deleted = true
	r.world.RunFor(time.Second)
	r.expect(r.state(), "CompleteCommit {7 1} []")
}

func TestTimeoutAndExpiry(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.world.RunFor(50 * time.Second)
	r.expect(r.state(), "Ongoing {7 0} []")
	r.world.RunFor(59 * time.Minute)
	r.expect(r.state(), "CompleteAbort {7 1} [7/1 commit=false]")
	r.world.RunFor(5 * time.Minute)
	r.failOver()
	r.expect(r.commit(Producer{7, 1}), "INVALID_PRODUCER_ID_MAPPING")
}

func TestTwoPhaseCommitNeverTimesOut(t *testing.T) {
	if (transaction{status: ongoing, timeoutMs: math.MaxInt32}).timedOut(math.MaxInt64) {
		t.Error("a transaction with an external coordinator timed out")
	}
}

// The zombie would otherwise get its successor's epoch, in which its batches count as duplicates.
func TestZombieEndTxnIsNoRetryOfAnOlderClient(t *testing.T) {
	r := newRig(t, 5, 60_000)
	r.run(func(t transaction, in input) (*transaction, error) { return t.endV1(in, t.producer, true) })
	if got := r.commit(Producer{7, 4}); got != kerr.ProducerFenced.Error() {
		t.Errorf("got %s, want PRODUCER_FENCED", got)
	}
}

func TestTotalsFollowATransactionToItsExpiry(t *testing.T) {
	r := newRig(t, 0, 60_000)
	totals := func() (text string) {
		r.svc.Censuses(func(c []Census) { text = fmt.Sprint(c[0].IDs, " ids, ", c[0].Open, " open, ") })
		r.svc.runtime.Do(0, "test", func(s *shard) { text += fmt.Sprint(s.transactions.bytes, " bytes") }, func(err error) { t.Error(err) })
		r.world.RunFor(time.Second)
		return text
	}
	r.failOver()
	r.expect(totals(), "1 ids, 1 open, 274 bytes")
	r.commit(Producer{7, 0})
	r.expect(totals(), "1 ids, 0 open, 113 bytes")
	r.world.RunFor(2 * time.Hour)
	r.expect(totals(), "0 ids, 0 open, 0 bytes")
}

// A later release has committed the transaction. Its earlier state would time out, and be aborted.
func TestAnIDWithAValueOfAnUnknownVersionIsForgotten(t *testing.T) {
	r := newRig(t, 0, 1000_000)
	key := coordinator.EncodeKey(&protocol.TransactionLogKey{TransactionalId: "x"})
	r.svc.runtime.Do(0, "replay", func(s *shard) {
		if err := s.Replay(0, -1, -1, key, []byte{0, 99, 1, 2, 3}); err != nil {
			t.Error(err)
		}
	}, func(err error) { t.Error(err) })
	r.world.RunFor(time.Hour)
	if len(r.markers) > 0 {
		t.Errorf("the coordinator has written %v", r.markers)
	}
	r.expect(r.init(Producer{-1, -1}), "Empty {8 0}")
}
