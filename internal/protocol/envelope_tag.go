package protocol

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// highWatermarkTag is the number of the private tagged field that carries the high watermark of the
// metadata log after a forwarded request.
const highWatermarkTag = 20360

// SetHighWatermark adds the field.
func (m *EnvelopeResponse) SetHighWatermark(offset int64) {
	value := binary.BigEndian.AppendUint64(nil, uint64(offset))
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: highWatermarkTag, Value: value})
}

// HighWatermark returns the value of SetHighWatermark, or -1.
func (m *EnvelopeResponse) HighWatermark() int64 {
	if b := wire.TagValue(m.UnknownTags, highWatermarkTag); len(b) >= 8 {
		return int64(binary.BigEndian.Uint64(b))
	}
	return -1
}
