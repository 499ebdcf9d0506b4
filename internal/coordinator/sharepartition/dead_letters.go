package sharepartition

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/record"
)

// This file builds the batches of dead letters. forwarder.go decides when and where they are written.

var errRemotePending = errors.New("the records are being downloaded")

// pointers builds a batch for the internal topic, and returns the part of the spans that has fitted.
func (p *partition) pointers(spans []span, maxBytes int) (record.Batch, []span, error) {
	return p.deadLetters(record.Zstd, spans, nil, maxBytes)
}

// copies is pointers for letters that also have their records' keys, values and headers. Errors: errRemotePending.
func (p *partition) copies(spans []span, maxBytes int) (record.Batch, []span, error) {
	originals, last := p.originals(spans, maxBytes)
	if len(originals) == 0 && p.log.IsRemote(spans[0].first) {
		return nil, nil, errRemotePending
	}
	return p.deadLetters(record.None, upTo(spans, last), originals, maxBytes)
}

func (p *partition) deadLetters(codec record.Compression, spans []span, originals map[int64]record.Record, maxBytes int) (record.Batch, []span, error) {
	b := record.NewBuilder(0, codec)
	last := p.appendDeadLetters(b, spans, originals, maxBytes)
	batch, err := b.Build()
	return batch, upTo(spans, last), err
}

// upTo returns the part of some spans that ends at an offset.
func upTo(spans []span, last int64) (part []span) {
	for _, s := range spans {
		s.last = min(s.last, last)
		if s.size() > 0 {
			part = append(part, s)
		}
	}
	return part
}

// appendDeadLetters appends at least one letter, and returns the offset up to which they have fitted.
func (p *partition) appendDeadLetters(b *record.Builder, spans []span, originals map[int64]record.Record, maxBytes int) int64 {
	now, limit := p.lane.env.Now().UnixMilli(), p.number(deliveryLimit)
	letter := deadletter.Letter{Group: p.key.Group, Topic: p.topicName(), TopicID: p.key.Topic, Partition: p.key.Partition}
	for _, s := range spans {
		for letter.Offset = s.first; letter.Offset <= s.last; letter.Offset++ {
			headers := letter.Headers(s.count, s.rejected || int64(s.count) < limit)
			r := originals[letter.Offset]
			r.Headers = slices.Concat(r.Headers, headers)
			if b.SizeWith(now, r.Key, r.Value, r.Headers) > maxBytes {
				if b.Count() > 0 {
					return letter.Offset - 1
				}
				r = record.Record{Headers: headers} // too large to copy; the headers still say where it is
			}
			b.Append(now, r.Key, r.Value, r.Headers...)
		}
	}
	return spans[len(spans)-1].last
}

// originals reads about maxBytes from the first span on, and returns the spans' records and how far it got. Records that
// cannot be read any more are missing.
func (p *partition) originals(spans []span, maxBytes int) (found map[int64]record.Record, last int64) {
	if start := p.log.StartOffset(); spans[0].first < start {
		return nil, start - 1
	}
	data, _, _ := p.log.Read(spans[0].first, maxBytes, false)
	decompressor := record.GetDecompressor()
	defer decompressor.Release()
	found = map[int64]record.Record{}
	last = spans[0].last
	for batch := range record.StoredBatches(data) {
		var r record.Record
		for it := batch.Iter(decompressor); it.Next(&r); {
			if r.Offset > spans[len(spans)-1].last || maxBytes < 0 {
				return found, r.Offset - 1
			}
			if contains(spans, r.Offset) {
				copied, size := copyOf(&r)
				found[r.Offset] = copied
				maxBytes -= size
			}
		}
		last = max(batch.LastOffset(), spans[0].first)
	}
	return found, last
}

func contains(spans []span, offset int64) bool {
	i, _ := slices.BinarySearchFunc(spans, offset, func(s span, o int64) int { return cmp.Compare(s.last, o) })
	return i < len(spans) && spans[i].first <= offset
}

func copyOf(r *record.Record) (copied record.Record, size int) {
	copied = record.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	size = len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		if !deadletter.IsReserved(string(h.Key)) {
			copied.Headers = append(copied.Headers, record.Header{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)})
			size += len(h.Key) + len(h.Value)
		}
	}
	return copied, size
}
