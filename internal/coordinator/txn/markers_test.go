package txn

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// enlist asks as a partition's leader does, and returns the error for partition t-index.
func (r *rig) enlist(p Producer, index int32, verifyOnly bool) (result string) {
	began := r.world.Now()
	r.svc.Enlist(Enlistment{TransactionalID: "x", Producer: p, Partitions: []Partition{{"t", index}}, VerifyOnly: verifyOnly}, func(errs []error) {
		result = kerr.Name(kerr.Code(errs[0]))
		if result != "CONCURRENT_TRANSACTIONS" && r.world.Now()-began >= r.svc.cfg.RetryTimeout {
			r.t.Errorf("%s was retried", result)
		}
	})
	r.world.RunFor(time.Second)
	return result
}

// beginEndTxn sends an EndTxn that commits. The result is empty until the response has come.
func (r *rig) beginEndTxn(version int16, p Producer) (result *string) {
	result = new(string)
	req := &protocol.EndTxnRequest{TransactionalId: "x", ProducerId: p.ID, ProducerEpoch: p.Epoch, Committed: true}
	r.svc.EndTxn(&rpc.Context{APIVersion: version}, req, func(resp *protocol.EndTxnResponse) {
		*result = fmt.Sprint(kerr.Name(resp.ErrorCode), " ", Producer{resp.ProducerId, resp.ProducerEpoch})
	})
	r.world.RunFor(time.Millisecond)
	return result
}

func TestMarkerWaitsForAnOfflinePartition(t *testing.T) {
	for _, leader := range []int32{1, 2} { // the coordinator's own broker, and another
		r := newRig(t, 0, 60_000)
		r.leader = -1
		r.commit(Producer{7, 0})
		r.world.RunFor(time.Minute)
		r.expect(r.state(), "PrepareCommit {7 1} []")
		r.leader = leader
		r.world.RunFor(time.Second)
		r.expect(r.state(), "CompleteCommit {7 1} [7/1 commit=true]")
	}
}

// Whatever the error, the marker is sent again.
func TestRefusedMarkerIsSentAgain(t *testing.T) {
	for _, refusal := range []error{
		kerr.NotLeaderOrFollower, kerr.UnknownTopicOrPartition, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend, kerr.RequestTimedOut,
		kerr.KafkaStorageError, kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, kerr.InvalidProducerEpoch, kerr.TransactionCoordinatorFenced,
	} {
		r := newRig(t, 0, 60_000)
		r.enlist(Producer{7, 0}, 1, false)
		r.refusals = map[int32]error{1: refusal}
		r.commit(Producer{7, 0})
		r.expect(r.state()[:len("PrepareCommit")], "PrepareCommit")
		r.refusals = nil
		r.world.RunFor(time.Second)
		r.expect(r.commit(Producer{7, 0}), "CompleteCommit {7 1}")
		r.expect(fmt.Sprint(r.lastMarker.Topics[0].PartitionIndexes), "[1]")
	}
}

func TestMarkerNamesItsCoordinatorAndVersion(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.failOver()
	r.commit(Producer{7, 0})
	r.expect(fmt.Sprint(r.lastMarker.CoordinatorEpoch, r.lastMarker.TransactionVersion), "2 2")
}

// The second marker of a producer waits behind the first, and its coordinator is deposed meanwhile.
func TestDeposedCoordinatorSendsNoMarker(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.markerTime = time.Minute
	r.commit(Producer{7, 0})
	r.failOver()
	r.svc.OnResignation(0, r.epoch+1)
	r.world.RunFor(time.Hour)
	r.expect(fmt.Sprint(r.markers), "[7/1 commit=true]")
}

func TestFinalStateIsWrittenAgain(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.markerTime = 2 * time.Second
	r.commit(Producer{7, 0})
	r.logs.Partition(0).Refuse(kerr.NotEnoughReplicas)
	r.world.RunFor(time.Minute)
	r.logs.Partition(0).Refuse(nil)
	r.world.RunFor(time.Second)
	r.expect(r.state(), "CompleteCommit {7 1} [7/1 commit=true]")
}

func TestRefusedDecisionChangesNothing(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.logs.Partition(0).Refuse(kerr.NotEnoughReplicas)
	r.expect(r.commit(Producer{7, 0}), "COORDINATOR_NOT_AVAILABLE")
	r.expect(r.state(), "Ongoing {7 0} []")
}

func TestRequestWaitsForMarkers(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.markerTime = 10 * time.Millisecond
	r.beginEndTxn(5, Producer{7, 0})
	r.expect(*r.beginEndTxn(5, Producer{7, 9}), "PRODUCER_FENCED {-1 -1}")
	retry := r.beginEndTxn(5, Producer{7, 0})
	r.expect(*retry, "")
	r.world.RunFor(r.markerTime)
	r.expect(*retry, "NONE {7 1}")

	r.markerTime = time.Hour
	r.enlist(Producer{7, 1}, 0, false)
	r.beginEndTxn(5, Producer{7, 1})
	r.expect(r.commit(Producer{7, 1}), "CONCURRENT_TRANSACTIONS")
	retry = r.beginEndTxn(5, Producer{7, 1})
	r.svc.OnResignation(0, r.epoch+1)
	r.world.RunFor(time.Millisecond)
	r.expect(*retry, "NOT_COORDINATOR {-1 -1}")
}

func TestEndTxnVersions(t *testing.T) {
	r := newRig(t, 5, 60_000)
	r.expect(*r.beginEndTxn(1, Producer{7, 4}), "INVALID_PRODUCER_EPOCH {-1 -1}")
	r.expect(*r.beginEndTxn(1, Producer{6, 5}), "INVALID_PRODUCER_ID_MAPPING {-1 -1}")
	r.expect(*r.beginEndTxn(2, Producer{7, 4}), "PRODUCER_FENCED {-1 -1}")
	r.expect(*r.beginEndTxn(4, Producer{7, 5}), "NONE {7 5}")
}

func TestLeaderAsksTheCoordinator(t *testing.T) {
	const verify, add = true, false
	for _, coordinator := range []int32{1, 2} {
		r := newRig(t, 5, 60_000)
		r.leader = coordinator
		r.expect(r.enlist(Producer{7, 5}, 0, verify), "NONE")
		r.expect(r.enlist(Producer{7, 5}, 1, verify), "TRANSACTION_ABORTABLE")
		r.expect(r.enlist(Producer{7, 4}, 0, verify), "PRODUCER_FENCED")
		r.expect(r.enlist(Producer{7, 4}, 1, add), "PRODUCER_FENCED")
		r.expect(r.enlist(Producer{7, 5}, 1, add), "NONE")
		r.expect(r.enlist(Producer{7, 5}, 1, verify), "NONE")

		// Only the addition outwaits slow markers, and not for ever.
		r.markerTime = 60 * time.Millisecond
		r.beginEndTxn(5, Producer{7, 5})
		r.expect(r.enlist(Producer{7, 6}, 0, verify), "CONCURRENT_TRANSACTIONS")
		r.expect(r.enlist(Producer{7, 6}, 0, verify), "TRANSACTION_ABORTABLE")
		r.enlist(Producer{7, 6}, 0, add)
		r.beginEndTxn(5, Producer{7, 6})
		r.expect(r.enlist(Producer{7, 7}, 0, add), "NONE")
		r.markerTime = time.Hour
		r.beginEndTxn(5, Producer{7, 7})
		r.expect(r.enlist(Producer{7, 8}, 0, add), "CONCURRENT_TRANSACTIONS")

		r.deleted = true
		r.expect(r.enlist(Producer{7, 8}, 0, add), "UNKNOWN_TOPIC_OR_PARTITION")
	}
	r := newRig(t, 5, 60_000)
	r.down = true
	r.expect(r.enlist(Producer{7, 5}, 0, verify), "NETWORK_EXCEPTION")
}

// Only a broker adds partitions for a client of transaction version 2.
func TestAddingPartitionsRecordsTheVersion(t *testing.T) {
	r := newRig(t, 5, 60_000)
	for i, fromBroker := range []bool{false, true} {
		r.svc.addOrVerify(Enlistment{TransactionalID: "x", Producer: Producer{7, 5}, Partitions: []Partition{{"t", int32(1 + i)}}}, fromBroker, func(outcomes) {})
		r.run(func(t transaction, _ input) (*transaction, error) {
			r.expect(fmt.Sprint(t.version == version2), fmt.Sprint(fromBroker))
			return nil, nil
		})
	}
}

func TestUnusedIDExpires(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.commit(Producer{7, 0})
	r.expect(r.init(noProducer), "Empty {7 2}")
	r.world.RunFor(2 * time.Hour)
	r.expect(r.init(noProducer), "Empty {8 0}")
}

func TestDeposedCoordinatorDropsItsDecision(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.logs.Partition(0).Hold()
	result := r.beginEndTxn(5, Producer{7, 0})
	r.logs.Partition(0).Lose()
	r.failOver()
	r.logs.Partition(0).Commit()
	r.expect(*result, "NOT_COORDINATOR {-1 -1}")
	r.expect(r.state(), "Ongoing {7 0} []")
}

// The abort needs a new producer id, and the producer commits while that is being allocated.
func TestTimeoutSparesATransactionThatHasJustEnded(t *testing.T) {
	r := newRig(t, lastUsableEpoch, 1000)
	r.idTime = 5 * time.Second
	r.world.RunUntil(time.Minute, func() bool { return r.lastID > 7 })
	r.run(func(t transaction, in input) (*transaction, error) { return t.endV1(in, t.producer, true) })
	r.world.RunFor(time.Minute)
	r.expect(r.state(), "CompleteCommit {7 32766} [7/32766 commit=true]")
}

// Markers are overdue only after some multiples of the time that their decision took to commit.
func TestRequestWaitsLongerInASlowCluster(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.markerTime = 200 * time.Millisecond
	r.logs.Partition(0).Hold()
	r.beginEndTxn(5, Producer{7, 0})
	r.world.RunFor(100 * time.Millisecond)
	r.logs.Partition(0).Commit()
	r.world.RunFor(time.Millisecond)
	r.expect(r.commit(Producer{7, 0}), "CompleteCommit {7 1}")
	r.svc.runtime.Do(0, "test", func(s *shard) { r.expect(fmt.Sprint(len(s.completions)), "0") }, func(err error) { t.Error(err) })
	r.world.RunFor(time.Second)
}

func TestTransactionEndsAtTheMemoryLimit(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.budget.SetLimit(1)
	var got []error
	note := func(_ transaction, err error) { got = append(got, kerr.FromCode(kerr.Code(err))) }
	client := &rpc.Context{}
	r.svc.run("test", "new", client, func(t transaction, in input) (*transaction, error) { return t.initProducer(in, noProducer, 1000) }, note)
	r.svc.run("test", "x", client, func(t transaction, in input) (*transaction, error) {
		return t.addPartitions(in, t.producer, []Partition{{"t", 1}}, version2)
	}, note)
	r.svc.run("test", "unknown", client, func(t transaction, _ input) (*transaction, error) { return nil, t.checkWriter(Producer{1, 1}) }, note)
	r.expect(r.commit(Producer{7, 0}), "PrepareCommit {7 1}")
	r.expect(fmt.Sprint(got), "[COORDINATOR_LOAD_IN_PROGRESS COORDINATOR_LOAD_IN_PROGRESS INVALID_PRODUCER_ID_MAPPING]")
}
