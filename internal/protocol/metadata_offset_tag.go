package protocol

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// metadataOffsetTag is the number of the private tagged field of Fetch with which a broker whose metadata is late
// learns whether its peers' is late too. Kafka skips the field.
const metadataOffsetTag = 20327

// AskForMetadataOffset adds the field, which is empty in a request.
func (m *FetchRequest) AskForMetadataOffset() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: metadataOffsetTag})
}

// AsksForMetadataOffset reports whether AskForMetadataOffset was called.
func (m *FetchRequest) AsksForMetadataOffset() bool {
	return wire.HasTag(m.UnknownTags, metadataOffsetTag)
}

// SetMetadataOffset adds the offset of the last metadata record that the broker has applied.
func (m *FetchResponse) SetMetadataOffset(offset int64) {
	value := binary.BigEndian.AppendUint64(nil, uint64(offset))
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: metadataOffsetTag, Value: value})
}

// MetadataOffset returns the value of SetMetadataOffset, and false if the response has none.
func (m *FetchResponse) MetadataOffset() (offset int64, ok bool) {
	b := wire.TagValue(m.UnknownTags, metadataOffsetTag)
	if len(b) < 8 {
		return 0, false
	}
	return int64(binary.BigEndian.Uint64(b)), true
}
