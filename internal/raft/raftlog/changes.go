package raftlog

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/record"
)

// Changes names the records that change the metadata or the voters, in the batches from one offset up to
// another. It returns at most limit names, and none for NoOpRecords and leader changes.
func (l *Log) Changes(from, to int64, limit int) ([]string, error) {
	var names []string
	for from < to && len(names) < limit {
		next := from
		err := l.ReadBatches(from, scanBytes, func(b record.Batch) error {
			next = b.NextOffset()
			if next > from && b.BaseOffset() < to && len(names) < limit {
				names = append(names, changesOf(b)...)
			}
			return nil
		})
		if err != nil {
			return names, fmt.Errorf("read metadata log from offset %d: %w", from, err)
		}
		if next <= from {
			return names, fmt.Errorf("read metadata log: no batch at offset %d", from)
		}
		from = next
	}
	return names[:min(len(names), limit)], nil
}

// changesOf counts a batch that it cannot decode as a change.
func changesOf(b record.Batch) (names []string) {
	decoded, controls, err := codec.Decode(b)
	if err != nil {
		return []string{fmt.Sprintf("an unreadable batch at offset %d", b.BaseOffset())}
	}
	for _, c := range controls {
		switch c.Message.(type) {
		case *protocol.LeaderChangeMessage:
		case *protocol.KRaftVersionRecord:
			names = append(names, "KRAFT_VERSION")
		default:
			names = append(names, "KRAFT_VOTERS")
		}
	}
	for _, r := range decoded.Records {
		switch rec := r.Record.(type) {
		case *metadata.NoOpRecord:
		case *metadata.TopicRecord:
			names = append(names, metadata.Name(rec.RecordKey())+" of "+rec.Name)
		default:
			names = append(names, metadata.Name(rec.RecordKey()))
		}
	}
	return names
}
