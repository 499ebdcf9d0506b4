package restore

import (
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// response is a response whose records stay in the buffers into which they were read.
type response struct {
	body    protocol.Response
	records [][][]byte    // for each partition of a Fetch response, in order
	buffers []*env.Buffer // each with a reference that the response owns
}

func (r response) release() {
	for _, b := range r.buffers {
		b.Release()
	}
}

// smallPartBytes is the size below which a copy is cheaper than a write of its own.
const smallPartBytes = 16 << 10

// keep makes the records of some pieces last until the response has been sent.
func (r *response) keep(records [][]byte, pieces []queued) [][]byte {
	if size := sizeOf(records); len(records) > 1 && size < len(records)*smallPartBytes {
		joined := env.NewBuffer(size)
		joined.B = joined.B[:0]
		for _, part := range records {
			joined.B = append(joined.B, part...)
		}
		r.buffers = append(r.buffers, joined)
		return [][]byte{joined.B}
	}
	for _, q := range pieces {
		if q.buffer != nil {
			q.buffer.Retain()
			r.buffers = append(r.buffers, q.buffer)
		}
	}
	return records
}

func sizeOf(parts [][]byte) (size int) {
	for _, part := range parts {
		size += len(part)
	}
	return size
}

// encode returns the frame, without a copy of the records.
func (r response) encode(to *protocol.RequestHeader) (parts []env.Part, _ error) {
	key, version := to.RequestApiKey, to.RequestApiVersion
	b, err := (&protocol.ResponseHeader{CorrelationId: to.CorrelationId}).Encode(nil, protocol.ResponseHeaderVersion(key, version))
	if err != nil {
		return nil, err
	}
	var splits []wire.Split
	if fetched, isFetch := r.body.(*protocol.FetchResponse); isFetch {
		b, splits, err = fetched.EncodeSplit(b, nil, version, func(i int) int { return sizeOf(r.records[i]) })
	} else {
		b, err = r.body.Encode(b, version)
	}
	if err != nil {
		return nil, err
	}
	from := 0
	for _, s := range splits {
		parts, from = append(parts, env.Part{Bytes: b[from:s.At]}), s.At
		for _, batches := range r.records[s.Index] {
			parts = append(parts, env.Part{Bytes: batches})
		}
	}
	return append(parts, env.Part{Bytes: b[from:]}), nil
}
