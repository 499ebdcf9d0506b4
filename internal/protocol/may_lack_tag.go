package protocol

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// mayLackTag is the number of a private tagged field in a partition of a Fetch response. With it, a leader tells a
// follower below which offset it may have lost records to a crash or to damage. Kafka skips the field.
const mayLackTag = 20328

// SetMayLackBelow adds the field to a partition of a response of version 12 or later. Tags must ascend, so call it
// after SetEpochStarts.
func (m *FetchResponsePartitionData) SetMayLackBelow(offset int64) {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: mayLackTag, Value: binary.BigEndian.AppendUint64(nil, uint64(offset))})
}

// MayLackBelow returns the offset of SetMayLackBelow, if the response has one.
func (m *FetchResponsePartitionData) MayLackBelow() (offset int64, ok bool) {
	for _, tag := range m.UnknownTags {
		if tag.Number == mayLackTag && len(tag.Value) >= 8 {
			return int64(binary.BigEndian.Uint64(tag.Value)), true
		}
	}
	return 0, false
}

// MayLackFrom reports whether the leader says that it may lack a record at or above offset. A leader of release
// 0.12.0 or earlier says only whether a compacted log is damaged, and not where.
func (m *FetchResponsePartitionData) MayLackFrom(offset int64) bool {
	if below, ok := m.MayLackBelow(); ok {
		return offset < below
	}
	notice, _ := m.CompactionNotice()
	return notice.Damaged
}
