package coordinator_test

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/memlog"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

func TestLateNewsOfLeadersChangesNothing(t *testing.T) {
	r := newRig()
	r.rt.Load(0, 5)
	loaded := r.last
	for _, epoch := range []int32{4, 5} {
		r.rt.Load(0, epoch)
		r.rt.Unload(0, epoch)
	}
	r.settle()
	expect(t, "the shard is the same, and active", []bool{r.last == loaded, loaded.sh.Active()}, []bool{true, true})
	r.rt.Unload(0, -1)
	expect(t, "active without the replica", loaded.sh.Active(), false)
}

// The shard is replaced while events for it are on their way.
func TestDeposedShardRunsNothing(t *testing.T) {
	r, log := loadedRig()
	old := r.last.sh
	var got []string
	ran := func() { got = append(got, "ran") }
	note := func(err error) { got = append(got, kerr.Name(kerr.Code(err))) }
	old.Post("event", ran)
	r.rt.Do(0, "event", func(*counter) { ran() }, note)
	r.rt.Load(0, 1)
	r.settle()
	old.Resume("event", ran, note)
	r.settle()
	expect(t, "results", got, []string{"NOT_COORDINATOR", "NOT_COORDINATOR"})

	// It is deposed in the middle of an event.
	writer := coordinator.TxnWriter{ProducerID: 7, Append: log.AppendAsLeader}
	got = r.run(func(sh *coordinator.Shard, done func(error)) {
		expect(t, "the open batch", sh.Apply(ones(1)), nil)
		r.rt.Unload(0, 2)
		sh.WhenCommitted(done)
		sh.WriteInTransaction(writer, ones(1), done)
		sh.WriteMarker(writer, record.EndTxn{}, done)
		expect(t, "a batch of its own", func() error { _, err := sh.Append(ones(1)); return err }(), kerr.NotCoordinator)
	})
	expect(t, "results", got, []string{"NOT_COORDINATOR", "NOT_COORDINATOR", "NOT_COORDINATOR"})
	expect(t, "batches", len(log.Batches()), 0)
}

func TestRefusedTransactionalWritesChangeNothing(t *testing.T) {
	r, log := loadedRig()
	writer := coordinator.TxnWriter{ProducerID: 7, Append: log.AppendAsLeader}
	zombie := coordinator.TxnWriter{ProducerID: 7, Append: func(int32, record.Batch) (int64, error) { return 0, kerr.InvalidProducerEpoch }}
	got := r.run(func(sh *coordinator.Shard, done func(error)) {
		sh.WriteInTransaction(writer, nil, done)
		sh.WriteInTransaction(writer, ones(1), done)
		sh.WriteInTransaction(zombie, ones(1), done)
		sh.WriteMarker(zombie, record.EndTxn{Commit: true}, done)
	})
	expect(t, "results", got, []string{"NONE", "NONE", "INVALID_PRODUCER_EPOCH", "INVALID_PRODUCER_EPOCH"})
	expect(t, "sum, and the open transaction", []int{r.last.sum, r.last.open[7]}, []int{0, 1})
}

// Somebody else has appended at the offsets that the shard has replayed its open batch at.
func TestShardWhoseOffsetsAreTakenLoadsAgain(t *testing.T) {
	r, log := loadedRig()
	got := r.run(func(sh *coordinator.Shard, done func(error)) {
		sh.Write(ones(1), done)
		b := record.NewBuilder(0, record.None)
		b.SetProducer(7, 0, 0) // but in no transaction
		b.Append(0, nil, []byte{5})
		batch, _ := b.Build()
		_, err := log.AppendAsLeader(0, batch)
		sh.WhenCommitted(done)
		expect(t, "the other append", err, nil)
	})
	expect(t, "results", got, []string{"NOT_COORDINATOR", "NOT_COORDINATOR"})
	expect(t, "sum", r.last.sum, 6)
}

func TestShardThatNoLongerLeadsIsNotLoadedAgain(t *testing.T) {
	r, log := loadedRig()
	r.run(func(sh *coordinator.Shard, done func(error)) {
		sh.Write(ones(1), done)
		log.Refuse(memlog.NotLeader)
	})
	r.world.RunFor(time.Second)
	expect(t, "partitions", r.rt.Partitions(), []int32{})
}
