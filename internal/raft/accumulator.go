package raft

import (
	"fmt"
	"sync"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/record"
)

// batchAccumulator is Kafka's BatchAccumulator. It assigns offsets to records before they are
// written, and is open only while this node leads. It has no linger time: records that are prepared
// during an fsync share the next batch.
type batchAccumulator struct {
	mu              sync.Mutex
	maxBytes        int
	open            bool
	epoch           int32
	nextOffset      int64
	batches         []preparedBatch
	spareBuilders   []*record.Builder // builders of written batches, kept for reuse
	appendPosted    bool              // an appendScheduled event is waiting in the quorum's queue
	upgradePrepared bool              // kraft.version was raised in this epoch
	values          []byte            // scratch space for the encoded records of one prepare call
	valueEnds       []int             // the end of each record in values
}

// preparedBatch holds either the records of one or more prepare calls, or control records.
type preparedBatch struct {
	builder     *record.Builder
	timestampMs int64
	batch       Batch
	isControl   bool
}

// maxSpareBuilders and maxSpareBuilderBytes limit the memory that is kept for reuse.
const (
	maxSpareBuilders     = 2
	maxSpareBuilderBytes = 1 << 20
)

func newBatchAccumulator(maxBytes int) *batchAccumulator {
	return &batchAccumulator{maxBytes: maxBytes}
}

// begin opens the accumulator for an epoch that this node leads, with its first record at
// nextOffset.
func (a *batchAccumulator) begin(epoch int32, nextOffset int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open, a.epoch, a.nextOffset, a.appendPosted, a.upgradePrepared = true, epoch, nextOffset, false, false
	a.batches = nil
}

// close drops the batches that were not written.
func (a *batchAccumulator) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open, a.appendPosted = false, false
	a.batches = nil
}

// prepare encodes the records, adds them all to one batch and returns the offset of the last one.
func (a *batchAccumulator) prepare(epoch int32, records []metadata.Versioned, now int64) (int64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case !a.open || epoch > a.epoch:
		return 0, ErrNotLeader
	case epoch < a.epoch:
		return 0, ErrEpochFenced
	case len(records) == 0:
		return a.nextOffset - 1, nil
	}
	a.values, a.valueEnds = a.values[:0], a.valueEnds[:0]
	size := record.BatchHeaderSize
	for i, v := range records {
		from := len(a.values)
		var err error
		if a.values, err = metadata.AppendRecord(a.values, v.Record, v.Version); err != nil {
			return 0, fmt.Errorf("prepare append: %w", err)
		}
		a.valueEnds = append(a.valueEnds, len(a.values))
		size += record.RecordSize(int32(i), 0, nil, a.values[from:], nil)
	}
	if size > a.maxBytes {
		return 0, fmt.Errorf("prepare append of %d bytes: %w", size, ErrBatchTooLarge)
	}
	// The records were sized as if they began a batch. Later in a batch their offset deltas are
	// longer, so each record gets two more bytes.
	p := a.batchFor(size-record.BatchHeaderSize+2*len(records), now)
	from := 0
	for _, end := range a.valueEnds {
		p.builder.Append(p.timestampMs, nil, a.values[from:end])
		from = end
	}
	a.nextOffset += int64(len(records))
	p.batch.LastOffset = a.nextOffset - 1
	p.batch.Records = append(p.batch.Records, records...)
	return a.nextOffset - 1, nil
}

// batchFor returns the last batch if it has space for the given number of bytes, or else a new one.
func (a *batchAccumulator) batchFor(bytes int, now int64) *preparedBatch {
	if n := len(a.batches); n > 0 && !a.batches[n-1].isControl && a.batches[n-1].builder.Size()+bytes <= a.maxBytes {
		return &a.batches[n-1]
	}
	return a.newBatch(now)
}

func (a *batchAccumulator) newBatch(now int64) *preparedBatch {
	var b *record.Builder
	if n := len(a.spareBuilders); n > 0 {
		b, a.spareBuilders = a.spareBuilders[n-1], a.spareBuilders[:n-1]
		b.Reset(a.nextOffset, record.None)
	} else {
		b = record.NewBuilder(a.nextOffset, record.None)
	}
	b.SetLeaderEpoch(a.epoch)
	a.batches = append(a.batches, preparedBatch{
		builder: b, timestampMs: now, batch: Batch{BaseOffset: a.nextOffset, Epoch: a.epoch, AppendTime: now},
	})
	return &a.batches[len(a.batches)-1]
}

// prepareControl puts control records into a batch of their own and returns the last offset.
func (a *batchAccumulator) prepareControl(epoch int32, now int64, messages ...protocol.Message) (int64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case !a.open || epoch > a.epoch:
		return 0, ErrNotLeader
	case epoch < a.epoch:
		return 0, ErrEpochFenced
	}
	p := a.newBatch(now)
	p.isControl = true
	for _, m := range messages {
		if err := codec.AppendControl(p.builder, now, m); err != nil {
			panic(fmt.Sprintf("raft: encode %T: %v", m, err))
		}
	}
	a.nextOffset += int64(len(messages))
	p.batch.LastOffset = a.nextOffset - 1
	return p.batch.LastOffset, nil
}

// markScheduled notes that the prepared batches are due to be written. It returns true if the
// caller must post an appendScheduled event, and false if one is posted already or nothing is
// prepared.
func (a *batchAccumulator) markScheduled() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.appendPosted || len(a.batches) == 0 {
		return false
	}
	a.appendPosted = true
	return true
}

// drain removes and returns all prepared batches.
func (a *batchAccumulator) drain() []preparedBatch {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := a.batches
	a.batches, a.appendPosted = nil, false
	return out
}

// recycle keeps the builders of written batches for reuse.
func (a *batchAccumulator) recycle(written []preparedBatch) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range written {
		if len(a.spareBuilders) < maxSpareBuilders && p.builder.Size() < maxSpareBuilderBytes {
			a.spareBuilders = append(a.spareBuilders, p.builder)
		}
	}
}

// appendScheduled is the event that makes the leader write the prepared batches.
type appendScheduled struct{}

func (appendScheduled) event() string { return "append" }

// onAppendScheduled writes all prepared batches with a single fsync.
func (q *Quorum) onAppendScheduled() {
	l, ok := q.state.(*leaderState)
	if !ok {
		return // the accumulator was emptied when leadership ended
	}
	batches := q.accumulator.drain()
	if len(batches) == 0 {
		return
	}
	for i := range batches {
		p := &batches[i]
		b, err := p.builder.Build()
		if err == nil {
			p.batch.Bytes = len(b)
			if end := q.raftLog.EndOffset(); b.BaseOffset() != end {
				panic(fmt.Sprintf("raft: batch starts at offset %d, but the log ends at %d", b.BaseOffset(), end))
			}
			err = q.raftLog.AppendAsLeader(b, q.election.Epoch)
		}
		if err == nil && p.isControl {
			err = q.applyControlRecords(b)
			q.votersChanged()
		}
		if err != nil {
			q.fault(fmt.Errorf("append to metadata log at offset %d: %w", p.batch.BaseOffset, err))
			return
		}
		q.uncommitted = append(q.uncommitted, p.batch)
		q.Counters.Appended.Add(b.NextOffset() - b.BaseOffset())
	}
	q.accumulator.recycle(batches)
	q.syncLeaderLog(l)
}

// syncLeaderLog fsyncs the leader's log. It then counts the new records towards the high watermark
// and sends them to the followers whose fetches are waiting.
func (q *Quorum) syncLeaderLog(l *leaderState) {
	if err := q.raftLog.Flush(); err != nil {
		q.fault(fmt.Errorf("sync metadata log: %w", err))
		return
	}
	l.syncedOffset = q.raftLog.EndOffset()
	q.updateLocalReplica(l)
	q.completeReadyFetches()
}
