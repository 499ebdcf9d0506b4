package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

// outOfSpaceTag is the number of the private tagged field in which a follower lists the partitions
// whose records it has no disk space for. Kafka skips the field.
const outOfSpaceTag = 20330

// FollowedPartition is a partition and the leader epoch in which a broker follows it.
type FollowedPartition struct {
	TopicID            uuid.UUID
	Index, LeaderEpoch int32
}

const followedPartitionBytes = 16 + 4 + 4

// SetOutOfSpace adds the list, unless it is empty, to a request of version 12 or later.
func (m *FetchRequest) SetOutOfSpace(partitions []FollowedPartition) {
	var b []byte
	for _, p := range partitions {
		b = append(b, p.TopicID[:]...)
		b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(p.Index)), uint32(p.LeaderEpoch))
	}
	if len(b) > 0 {
		m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: outOfSpaceTag, Value: b})
	}
}

// OutOfSpace returns the list of SetOutOfSpace, or nil if the request has none or an invalid one.
func (m *FetchRequest) OutOfSpace() (partitions []FollowedPartition) {
	list := wire.TagValue(m.UnknownTags, outOfSpaceTag)
	if len(list)%followedPartitionBytes != 0 {
		return nil
	}
	for b := range slices.Chunk(list, followedPartitionBytes) {
		partitions = append(partitions, FollowedPartition{
			uuid.UUID(b[:16]), int32(binary.BigEndian.Uint32(b[16:])), int32(binary.BigEndian.Uint32(b[20:])),
		})
	}
	return partitions
}
