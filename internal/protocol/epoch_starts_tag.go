package protocol

import "github.com/ottla-io/ottla/internal/protocol/wire"

// epochStartsTag is the number of a private tagged field in a partition of a Fetch response. With it, a leader tells
// a follower where the leader epochs of the response's offsets began, which the batches no longer show after
// compaction. The value has the format of the file leader-epoch-checkpoint. Kafka skips the field.
const epochStartsTag = 20326

// SetEpochStarts adds the field to a partition of a response of version 12 or later. Tags must ascend, so call it
// after SetCompactionNotice.
func (m *FetchResponsePartitionData) SetEpochStarts(value []byte) {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: epochStartsTag, Value: value})
}

// EpochStarts returns the field's value, and false if the partition has none.
func (m *FetchResponsePartitionData) EpochStarts() ([]byte, bool) {
	return wire.TagValue(m.UnknownTags, epochStartsTag), wire.HasTag(m.UnknownTags, epochStartsTag)
}
