package coordinator_test

import (
	"fmt"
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
	old.WhenCommitted(note)
	expect(t, "results", got, []string{"NOT_COORDINATOR", "NOT_COORDINATOR", "NOT_COORDINATOR"})
	expect(t, "a write", old.Apply(ones(1)), kerr.NotCoordinator)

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
	expect(t, "batches", len(log.Batches()), 1)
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

// hookedLog lets a test act in the middle of a shard's event, as another goroutine can, and damage a log's start.
type hookedLog struct {
	*memlog.Log
	onAppend, onWatch func()
	start             int64
	isDamaged         bool
}

func (l *hookedLog) CoordinatorLog(string, int32) (coordinator.Log, error) { return l, nil }
func (l *hookedLog) StartOffset() int64                                    { return l.start }

func (l *hookedLog) AppendAsLeader(epoch int32, b record.Batch) (int64, error) {
	if l.onAppend != nil {
		l.onAppend()
		return 0, memlog.NotLeader
	}
	return l.Log.AppendAsLeader(epoch, b)
}

func (l *hookedLog) OnHighWatermark(fn func(int64)) func() {
	if l.onWatch != nil {
		l.onWatch()
	}
	return l.Log.OnHighWatermark(fn)
}

func (l *hookedLog) Read(offset int64, maxBytes int) ([]byte, error) {
	if l.isDamaged && offset == 0 {
		return nil, kerr.CorruptMessage
	}
	return l.Log.Read(offset, maxBytes)
}

func (l *hookedLog) ReadPastDamage(offset int64, _ int) ([]byte, int64, error) {
	return nil, offset + 1, nil
}

// add appends one batch, as somebody else than the shard.
func (l *hookedLog) add(values ...[]byte) {
	b := record.NewBuilder(0, record.None)
	for _, value := range values {
		b.Append(0, nil, value)
	}
	batch, _ := b.Build()
	_, _ = l.Log.AppendAsLeader(0, batch)
}

func hookedRig(cfg coordinator.Config) (*rig, *hookedLog) {
	r, log := newRig(), &hookedLog{Log: &memlog.Log{}}
	cfg.CommitTimeout, cfg.LoadBufferSize = time.Minute, 100
	r.rt = coordinator.NewRuntime(r.world.NewNode("hooked"), cfg, log, func(sh *coordinator.Shard) *counter {
		r.last = &counter{sh: sh, open: map[int64]int{}}
		return r.last
	})
	return r, log
}

func (r *rig) load(epoch int32) {
	r.rt.Load(0, epoch)
	r.settle()
}

func TestFailedAppendSparesTheNextShard(t *testing.T) {
	r, log := hookedRig(coordinator.Config{})
	r.load(0)
	log.onAppend = func() { r.rt.Load(0, 1) }
	r.run(func(sh *coordinator.Shard, done func(error)) { sh.Write(ones(1), done) })
	expect(t, "epoch, and active", fmt.Sprint(r.last.sh.Epoch(), r.last.sh.Active()), "1 true")
}

func TestShardThatIsDeposedWhileLoadingNeverStarts(t *testing.T) {
	r, log := hookedRig(coordinator.Config{})
	log.onWatch = func() { r.rt.Unload(0, 1) }
	r.load(0)
	expect(t, "events", r.last.events, []string{})
}

func TestOthersRecordsDoNotCommitAnOpenBatch(t *testing.T) {
	r, log := hookedRig(coordinator.Config{AppendLinger: time.Second})
	r.load(0)
	var got []string
	r.add(1, &got)
	log.add([]byte{5})
	r.world.RunFor(900 * time.Millisecond)
	expect(t, "results while the batch lingers", got, []string{})
	r.world.RunFor(time.Second)
	expect(t, "results", got, []string{"1 NOT_COORDINATOR"})
}

func TestLoadStartsInsideABatch(t *testing.T) {
	r, log := hookedRig(coordinator.Config{})
	log.add([]byte{1}, []byte{2})
	log.start = 1
	r.load(0)
	expect(t, "sum", r.last.sum, 2)
}

func TestOnlyDamageExcusesARecordThatDoesNotApply(t *testing.T) {
	for _, isDamaged := range []bool{false, true} {
		r, log := hookedRig(coordinator.Config{SkipsDamage: true})
		log.isDamaged = isDamaged
		log.add([]byte{1})
		log.add([]byte("no number"))
		r.load(0)
		expect(t, "active", r.last.sh.Active(), isDamaged)
	}
}

func TestRepairedDamageExcusesNothing(t *testing.T) {
	r, log := hookedRig(coordinator.Config{})
	log.isDamaged = true
	log.add([]byte("no number"))
	r.load(0)
	log.isDamaged = false
	r.world.RunFor(time.Second)
	expect(t, "active", r.last.sh.Active(), false)
}
