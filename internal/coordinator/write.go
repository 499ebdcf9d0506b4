package coordinator

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// recordOverhead bounds the bytes that a record needs besides its key and value.
const recordOverhead = 32

// Write applies records atomically and calls done when they are committed, or cannot be any more.
// Without records it is WhenCommitted.
func (sh *Shard) Write(records []Record, done func(error)) {
	sh.Finish(sh.Apply(records), done)
}

// WriteEach is Write for records that need not be atomic. It fills as many batches as it takes, so
// a failure may leave a prefix of the records applied.
func (sh *Shard) WriteEach(records []Record, done func(error)) {
	var err error
	for i := 0; i < len(records) && err == nil; i++ {
		err = sh.Apply(records[i : i+1])
	}
	sh.Finish(err, done)
}

// Finish calls done once all earlier writes are committed, or immediately if err is set.
func (sh *Shard) Finish(err error, done func(error)) {
	if err != nil {
		done(err)
		return
	}
	sh.WhenCommitted(done)
}

// Apply adds records to the open batch, all of them to the same one, and replays them. The batch is
// appended after the events that are already queued, so concurrent writes share it. An error means
// that the state did not change. Errors: those of Append.
func (sh *Shard) Apply(records []Record) error {
	if len(records) == 0 {
		return nil
	}
	size, limit := 0, sh.log.MaxBatchBytes()
	for _, r := range records {
		size += len(r.Key) + len(r.Value) + recordOverhead
	}
	if record.BatchHeaderSize+size > limit { // it may still fit, above all when compressed: the log decides
		first, err := sh.Append(records)
		if err == nil {
			sh.replayOwn(first, record.NoProducerID, record.NoProducerEpoch, records)
		}
		return err
	}
	if sh.batchOpen && sh.builder.Size()+size > limit {
		sh.flush()
	}
	if err := sh.openBatch(); err != nil {
		return err
	}
	first := sh.written
	sh.written += int64(len(records))
	sh.fill(records)
	sh.replayOwn(first, record.NoProducerID, record.NoProducerEpoch, records)
	return nil
}

// openBatch starts a batch, unless one is open, and schedules its append.
func (sh *Shard) openBatch() error {
	if sh.batchOpen {
		return nil
	}
	if err := sh.resetBatch(sh.cfg.Compression); err != nil {
		return err
	}
	if err := sh.log.Writable(sh.epoch); err != nil {
		sh.noteWriteError(err)
		return AppendError(err)
	}
	sh.builder.SetSequence(0) // as Kafka's coordinator does, without a producer
	sh.batchOpen, sh.written = true, sh.log.EndOffset()
	sh.batchBase = sh.written
	if sh.cfg.AppendLinger > 0 {
		sh.linger.Reset(sh.cfg.AppendLinger)
	} else {
		sh.queue.Post("flush", sh.flush)
	}
	return nil
}

// resetBatch appends the open batch and empties the builder.
func (sh *Shard) resetBatch(codec record.Compression) error {
	sh.flush()
	if !sh.Active() {
		return kerr.NotCoordinator
	}
	sh.builder.Reset(0, codec)
	return nil
}

func (sh *Shard) fill(records []Record) {
	sh.chargeRecords(records)
	now := sh.env.Now().UnixMilli()
	for _, r := range records {
		sh.builder.Append(now, r.Key, r.Value)
	}
}

// flush appends the open batch. If the log refuses it, or puts it at other offsets than were
// replayed, the state no longer matches the log and the shard is discarded.
func (sh *Shard) flush() {
	if !sh.batchOpen || !sh.Active() {
		return
	}
	expected := sh.written
	if err := sh.appendBatch(sh.log.AppendAsLeader); err != nil || sh.written != expected {
		sh.discard(sh.leads())
	}
	sh.batchOpen = false
	sh.linger.Stop()
	sh.fsyncIfWanted()
}

// leads reports whether this node still leads the partition in the shard's epoch.
func (sh *Shard) leads() bool { return !errors.Is(sh.log.Writable(sh.epoch), kerr.NotLeaderOrFollower) }

func (sh *Shard) appendBatch(to Appender) error {
	batch, err := sh.builder.Build()
	if err != nil {
		return fmt.Errorf("append to %s-%d: %w", sh.cfg.Topic, sh.partition, err)
	}
	last, err := to(sh.epoch, batch)
	if err != nil {
		sh.noteWriteError(err)
		return withCause(AppendError(err), err)
	}
	sh.written = last + 1
	return nil
}

// Append writes records as a batch of their own and returns the offset of the first. It does not
// replay them and does not wait. Errors, after which nothing was written: NOT_COORDINATOR,
// COORDINATOR_NOT_AVAILABLE, UNKNOWN_SERVER_ERROR.
func (sh *Shard) Append(records []Record) (first int64, err error) {
	if len(records) == 0 {
		return 0, fmt.Errorf("append to %s-%d: no records", sh.cfg.Topic, sh.partition)
	}
	if err := sh.resetBatch(sh.cfg.Compression); err != nil {
		return 0, err
	}
	sh.builder.SetSequence(0)
	sh.fill(records)
	err = sh.appendBatch(sh.log.AppendAsLeader)
	return sh.written - int64(len(records)), err
}

// TxnWriter is a transactional producer's access to a coordinator's partition.
type TxnWriter struct {
	ProducerID    int64
	ProducerEpoch int16
	// Append carries what the partition needs to check the batch against the producer's state.
	Append Appender
}

// WriteInTransaction is Write for records that take effect when the producer's transaction commits.
func (sh *Shard) WriteInTransaction(w TxnWriter, records []Record, done func(error)) {
	err := sh.resetBatch(sh.cfg.Compression)
	if err == nil && len(records) > 0 {
		sh.builder.SetProducer(w.ProducerID, w.ProducerEpoch, 0)
		sh.builder.SetTransactional()
		sh.fill(records)
		if err = sh.appendBatch(w.Append); err == nil {
			sh.replayOwn(sh.written-int64(len(records)), w.ProducerID, w.ProducerEpoch, records)
		}
	}
	sh.Finish(err, done)
}

// WriteMarker ends the producer's transaction in this partition.
func (sh *Shard) WriteMarker(w TxnWriter, marker record.EndTxn, done func(error)) {
	err := sh.resetBatch(record.None)
	if err == nil {
		sh.builder.AppendEndTxn(sh.env.Now().UnixMilli(), w.ProducerID, w.ProducerEpoch, marker)
		if err = sh.appendBatch(w.Append); err == nil {
			err = sh.state.ReplayEndTxn(w.ProducerID, w.ProducerEpoch, marker.Commit)
		}
	}
	sh.Finish(err, done)
}

// replayOwn panics on a record that it cannot read back: going on would serve a state that no
// successor can load.
func (sh *Shard) replayOwn(first, producerID int64, producerEpoch int16, records []Record) {
	for i, r := range records {
		if err := sh.state.Replay(first+int64(i), producerID, producerEpoch, r.Key, r.Value); err != nil {
			panic(fmt.Sprintf("coordinator %s-%d cannot replay its own record at offset %d: %v", sh.cfg.Topic, sh.partition, first+int64(i), err))
		}
	}
}
