package coordinator

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// load is the progress of replaying a log.
type load struct {
	started time.Duration
	offset  int64 // next to replay
	records int64
	bytes   int64
	// metDamage is set once the load has met damage that no repair has removed.
	metDamage bool
}

// start begins to load; the chunks follow as events of their own, so that requests which come meanwhile are
// told to wait instead of waiting.
func (sh *Shard) start(logs Logs) {
	if status(sh.status.Load()) != loading {
		return
	}
	sh.load.started = sh.env.Monotonic()
	log, err := logs.CoordinatorLog(sh.cfg.Topic, sh.partition)
	if err != nil {
		sh.fail(err)
		return
	}
	sh.log = log
	sh.load.offset = log.StartOffset()
	sh.chunk()
}

// repairPoll is how often a load checks whether damaged records have been repaired.
const repairPoll = 250 * time.Millisecond

// chunk replays about Config.LoadBufferSize bytes.
func (sh *Shard) chunk() {
	if status(sh.status.Load()) != loading {
		return
	}
	end := sh.log.EndOffset()
	if sh.load.offset >= end {
		sh.activate(end)
		return
	}
	b, err := sh.log.Read(sh.load.offset, sh.cfg.LoadBufferSize)
	salvager, canSalvage := sh.log.(Salvager)
	switch unrepaired := canSalvage && errors.Is(err, kerr.CorruptMessage); {
	case unrepaired && sh.cfg.SkipsDamage:
		if b, err = sh.skipDamage(salvager); err == nil && len(b) == 0 {
			sh.queue.Post("load chunk", sh.chunk)
			return
		}
	case unrepaired:
		if !sh.load.metDamage {
			sh.load.metDamage = true
			sh.logger.Error("Cannot load coordinator state past damaged records; "+
				"start a replica with a good copy, or discard them as the damaged_replica condition says", "error", err)
		}
		fallthrough
	case errors.Is(err, kerr.OffsetNotAvailable): // the records are damaged, and their repair is under way
		sh.queue.After(repairPoll, "load chunk", sh.chunk)
		return
	}
	if err == nil {
		err = sh.replay(b)
	}
	if err != nil {
		sh.fail(fmt.Errorf("load %s-%d at offset %d: %w", sh.cfg.Topic, sh.partition, sh.load.offset, err))
		return
	}
	if len(b) == 0 { // nothing up to the end: compaction left no batch
		sh.activate(end)
		return
	}
	sh.queue.Post("load chunk", sh.chunk)
}

// skipDamage moves the load past damaged records, and returns the batches that follow them.
func (sh *Shard) skipDamage(log Salvager) ([]byte, error) {
	b, from, err := log.ReadPastDamage(sh.load.offset, sh.cfg.LoadBufferSize)
	if err == nil && from > sh.load.offset {
		sh.logger.Error("Loading coordinator state without damaged records; updates in them are lost unless later ones "+
			"replaced them, so check the disk and the groups' offsets", "fromOffset", sh.load.offset, "toOffset", from-1)
		sh.load.offset, sh.load.metDamage = from, true
	}
	return b, err
}

// replay applies whole batches; a cut one at the end is read again with the next chunk.
func (sh *Shard) replay(b []byte) error {
	dec := record.GetDecompressor()
	defer dec.Release()
	sh.load.bytes += int64(len(b))
	for first := true; len(b) > 0; first = false {
		batch, rest, err := record.NextStored(b)
		if errors.Is(err, record.ErrShort) && !first {
			return nil
		}
		if err != nil {
			return err
		}
		if err := sh.replayBatch(batch, dec); err != nil {
			return err
		}
		b = rest
		sh.load.offset = batch.NextOffset()
	}
	return nil
}

func (sh *Shard) replayBatch(batch record.Batch, dec *record.Decompressor) error {
	producerID, producerEpoch := batch.ProducerID(), batch.ProducerEpoch()
	if !batch.IsTransactional() {
		producerID, producerEpoch = record.NoProducerID, record.NoProducerEpoch
	}
	it := batch.Iter(dec)
	var r record.Record
	for it.Next(&r) {
		if r.Offset < sh.load.offset {
			continue // the chunk began inside of a batch
		}
		sh.load.records++
		var err error
		if batch.IsControl() {
			var marker record.EndTxn
			var ok bool
			if marker, ok, err = r.EndTxn(); ok && err == nil {
				err = sh.state.ReplayEndTxn(batch.ProducerID(), batch.ProducerEpoch(), marker.Commit)
			}
		} else {
			sh.replayedTimeMs = r.Timestamp
			err = sh.state.Replay(r.Offset, producerID, producerEpoch, r.Key, r.Value)
		}
		if err != nil && sh.load.metDamage && sh.cfg.SkipsDamage {
			sh.logger.Error("Skipped a record that does not apply without the damaged ones", "offset", r.Offset, "error", err)
		} else if err != nil {
			return fmt.Errorf("replay offset %d: %w", r.Offset, err)
		}
	}
	return it.Err()
}

// activate opens the shard. What was loaded may still be above the high watermark: the first answers wait for it.
func (sh *Shard) activate(end int64) {
	sh.written = end
	sh.removeWatch = sh.log.OnHighWatermark(sh.watch)
	sh.advance(sh.log.HighWatermark())
	if !sh.status.CompareAndSwap(int32(loading), int32(active)) {
		return // unloaded meanwhile; unload is behind us on the queue
	}
	sh.loaded = true
	took := sh.env.Monotonic() - sh.load.started
	sh.loads.add(sh.partition, sh.load.records, took)
	sh.logger.Debug("Loaded coordinator state", "leaderEpoch", sh.epoch, "ms", took.Milliseconds(),
		"records", sh.load.records, "bytes", sh.load.bytes)
	sh.startCharging()
	sh.state.Loaded()
}

func (sh *Shard) fail(err error) {
	sh.status.CompareAndSwap(int32(loading), int32(failed))
	sh.logger.Error("Cannot load coordinator state; its clients are refused until the partition gets another leader",
		"leaderEpoch", sh.epoch, "error", err)
}
