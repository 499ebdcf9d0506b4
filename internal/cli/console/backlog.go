package console

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// backlog holds the records that arrive while a chunk is in flight. If they stayed in the pipe or
// the terminal, a signal would drop them without a count.
type backlog struct {
	records  chan *kgo.Record
	bytes    atomic.Int64 // read, and not yet released
	maxBytes int64        // the last record may exceed it
	released chan struct{}
}

func newBacklog(maxBytes int64) *backlog {
	const maxRecords = 1 << 15
	return &backlog{records: make(chan *kgo.Record, maxRecords), maxBytes: maxBytes, released: make(chan struct{}, 1)}
}

var errInputLeft = errors.New("interrupted before the end of the input; any further lines were not sent")

// fill reads records until the input or ctx ends.
func (b *backlog) fill(ctx context.Context, reader *lineReader) error {
	for ctx.Err() == nil {
		if b.bytes.Load() > b.maxBytes {
			select {
			case <-b.released:
			case <-ctx.Done():
			}
			continue
		}
		r, err := reader.next()
		if errors.Is(err, io.EOF) && ctx.Err() != nil { // the same Ctrl-C may have ended the pipe's writer
			break
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		b.bytes.Add(recordBytes(r))
		if !b.put(ctx, r) {
			return errInputLeft
		}
	}
	return reader.interrupted()
}

// put reports false if ctx ends while the backlog is full.
func (b *backlog) put(ctx context.Context, r *kgo.Record) bool {
	if len(b.records) < cap(b.records) { // a select costs several times as much
		b.records <- r
		return true
	}
	select {
	case b.records <- r:
		return true
	case <-ctx.Done():
		return false
	}
}

// release frees the space of records that the sender has taken.
func (b *backlog) release(chunk []*kgo.Record) {
	b.bytes.Add(-recordBytes(chunk...))
	select {
	case b.released <- struct{}{}:
	default:
	}
}

// drain takes the records that are waiting.
func (b *backlog) drain() (chunk []*kgo.Record) {
	for len(b.records) > 0 {
		chunk = append(chunk, <-b.records)
	}
	return chunk
}
