package protocol

import (
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// startOverTag is the number of an empty private tagged field of a Fetch request. With it, a follower
// whose log is damaged asks to leave the ISR, so that it can copy the log again. An Ottla leader grants
// that with CompactionNotice.StartOver. Kafka skips the field.
const startOverTag = 20321

// SetWantsToStartOver adds the field to a partition of a request of version 12 or later.
func (m *FetchRequestFetchPartition) SetWantsToStartOver() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: startOverTag})
}

// WantsToStartOver reports whether the partition has the field.
func (m *FetchRequestFetchPartition) WantsToStartOver() bool {
	return wire.HasTag(m.UnknownTags, startOverTag)
}
