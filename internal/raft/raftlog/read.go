package raftlog

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/record"
)

// scanBytes is how much of the log LoadHistory reads at a time.
const scanBytes = 1 << 20

// ReadBatches calls fn for about maxBytes of batches, starting with the batch that holds
// fromOffset.
func (l *Log) ReadBatches(fromOffset int64, maxBytes int, fn func(record.Batch) error) error {
	region, err := l.Read(fromOffset, maxBytes)
	if err != nil {
		return err
	}
	defer region.Release()
	b, err := region.Bytes()
	if err != nil {
		return err
	}
	return codec.Each(b, fn)
}

// LoadHistory fills h from the header of the latest snapshot and the control records after it.
func (l *Log) LoadHistory(h *voterset.History) error {
	from := l.StartOffset()
	if id, ok := l.LatestSnapshot(); ok {
		r, err := snapshot.Open(l.fsys, l.dir, id)
		if err != nil {
			return err
		}
		h.Reset(id.EndOffset, r.Header().KRaftVersion, r.Header().Voters)
		if err := r.Close(); err != nil {
			return err
		}
		from = max(from, id.EndOffset)
	}
	for from < l.EndOffset() {
		next := from
		err := l.ReadBatches(from, scanBytes, func(b record.Batch) error {
			next = b.NextOffset()
			if b.LastOffset() < from {
				return nil
			}
			return ApplyControlRecords(b, h)
		})
		if err != nil {
			return fmt.Errorf("read metadata log from offset %d: %w", from, err)
		}
		if next == from {
			return fmt.Errorf("read metadata log: no batch at offset %d, below the log end offset %d", from, l.EndOffset())
		}
		from = next
	}
	return nil
}

// ApplyControlRecords adds the control records of b, if it has any, to h.
func ApplyControlRecords(b record.Batch, h *voterset.History) error {
	if !b.IsControl() {
		return nil
	}
	_, controls, err := codec.Decode(b)
	for _, c := range controls {
		h.Add(c.Offset, c.Message)
	}
	return err
}
