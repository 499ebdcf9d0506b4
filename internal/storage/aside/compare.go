package aside

import (
	"bytes"
	"fmt"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// compare fails with the first batch in the first size bytes of f that the log neither holds nor has outlived.
func compare(f env.File, size int64, log *storage.Log) error {
	var problem error
	reader := logReader{log: log}
	err := segment.ScanBatches(f, size, func(b record.Batch, _ int64) bool {
		if !hasOutlived(log, b) {
			problem = reader.expect(b)
		}
		return problem == nil
	})
	if problem != nil {
		return problem
	}
	return err
}

// hasOutlived reports whether the partition has had a batch, and has since compacted it, moved it to remote storage
// or deleted it. The leader epoch proves the first, because a leader writes each offset only once.
func hasOutlived(log *storage.Log, b record.Batch) bool {
	if b.BaseOffset() >= max(log.LocalStartOffset(), log.CompactionHistory().GapsTo) {
		return false
	}
	return b.LeaderEpoch() >= 0 && log.EpochAt(max(b.BaseOffset(), log.StartOffset())) == b.LeaderEpoch()
}

// logReader reads a log's batches in the order of their offsets.
type logReader struct {
	log    *storage.Log
	unread []byte
}

const readBytes = 1 << 20

// expect fails unless the log has the batch at its offset.
func (r *logReader) expect(want record.Batch) error {
	if !r.startsWith(want) && want.BaseOffset() >= r.log.LocalStartOffset() {
		region, err := r.log.Read(want.BaseOffset(), readBytes, true /* minOne */, r.log.HighWatermark())
		if err != nil {
			return err
		}
		defer region.Release()
		if r.unread, err = region.Bytes(); err != nil {
			return err
		}
	}
	if !r.startsWith(want) {
		return fmt.Errorf("the log does not have its records from offset %d on", want.BaseOffset())
	}
	r.unread = r.unread[len(want):]
	return nil
}

// startsWith compares all bytes but the leader epoch, because a mirror gives the batches that it copies again its own.
func (r *logReader) startsWith(want record.Batch) bool {
	const afterEpoch = record.LogOverhead + 4
	return len(r.unread) >= len(want) && bytes.Equal(r.unread[:record.LogOverhead], want[:record.LogOverhead]) &&
		bytes.Equal(r.unread[afterEpoch:len(want)], want[afterEpoch:])
}
