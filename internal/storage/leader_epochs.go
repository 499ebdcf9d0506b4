package storage

import (
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// LatestEpoch returns the latest leader epoch, or -1.
func (l *Log) LatestEpoch() int32 { return l.epochs.Latest() }

// EndOffsetForEpoch returns the largest known epoch at or below epoch, and its end offset. It
// returns -1, -1 if there is none, or if epoch is above all known epochs (KIP-279).
func (l *Log) EndOffsetForEpoch(epoch int32) (foundEpoch int32, endOffset int64) {
	return l.epochs.EndOffsetFor(epoch, l.EndOffset())
}

// EpochAt returns the leader epoch of the record at offset, or -1.
func (l *Log) EpochAt(offset int64) int32 { return l.epochs.At(offset) }

// EpochsBetween returns the leader epochs of the offsets in [from, to), which a copy of them passes to AppendUnflushed.
func (l *Log) EpochsBetween(from, to int64) []checkpoint.EpochStart {
	return l.epochs.Between(from, to)
}

// AssignEpochStart notes that a leader epoch starts at offset, unless the log already has that
// epoch or a later one.
func (l *Log) AssignEpochStart(epoch int32, offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.health.failure != nil {
		return l.health.failure
	}
	l.tail.Drop()
	if epoch > l.epochs.Latest() {
		l.assignEpoch(epoch, offset)
	}
	return nil
}

// assignEpoch adds a leader epoch in memory; FlushEpochs writes it to disk later. mu is held.
func (l *Log) assignEpoch(epoch int32, offset int64) {
	if l.epochs.Assign(epoch, offset) {
		l.host.onDirty(l)
	}
}

// adoptEpochs runs before the log appends batches that leave a gap in its offsets. It takes the start of each epoch
// that began in such a gap from the log's source. Recovery believes the file about the starts in a gap, so the
// file must durably have those, and no dropped ones, before the batches are written. mu is held.
func (l *Log) adoptEpochs(b []byte, source []checkpoint.EpochStart) error {
	for next := l.views.published.end; len(b) > 0; {
		batch := record.Batch(b[:record.Batch(b).Length()])
		l.epochs.AssignBatch(checkpoint.EpochStart{Epoch: batch.LeaderEpoch(), Start: batch.BaseOffset()}, next, source)
		next = batch.NextOffset()
		b = b[len(batch):]
	}
	return l.failOnError(l.epochs.Flush())
}

// FlushEpochs writes leader-epoch-checkpoint if it is outdated. The write takes two fsyncs, and
// runs without the log's lock so that appends can continue. A replica fetcher whose append had to
// wait would stall all its other partitions too.
func (l *Log) FlushEpochs() error {
	l.epochFlushMu.Lock()
	defer l.epochFlushMu.Unlock()
	l.mu.Lock()
	if l.health.closed || l.health.failure != nil {
		defer l.mu.Unlock()
		return l.health.failure
	}
	write := l.epochs.BeginFlush()
	l.mu.Unlock()
	err := write()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failOnError(err)
}
