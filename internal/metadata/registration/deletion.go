package registration

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// deletionTag is the field of an election's PartitionChangeRecord that has a Deletion. Kafka skips it.
const deletionTag = 20370

const offsetBytes, deletionBytes = 8, 12

// Deletion says that the records below Offset were deleted in every log that has the leader epoch LastEpoch, as far
// as their own epoch is at most that. Any other record may be live: an unclean election can give an offset out
// again. The statement therefore stays true, and a broker may act on it at any later time.
type Deletion struct {
	Offset    int64
	LastEpoch int32
}

// AddTo puts the deletion into the record of an election, unless it is zero.
func (d Deletion) AddTo(r *metadata.PartitionChangeRecord) {
	if d.Offset == 0 {
		return
	}
	value := binary.BigEndian.AppendUint64(nil, uint64(d.Offset))
	value = binary.BigEndian.AppendUint32(value, uint32(d.LastEpoch))
	r.UnknownTags = append(r.UnknownTags, wire.Tag{Number: deletionTag, Value: value})
}

// DeletionIn returns the deletion that a record carries, or the zero value.
func DeletionIn(r *metadata.PartitionChangeRecord) Deletion {
	b := wire.TagValue(r.UnknownTags, deletionTag)
	if len(b) < deletionBytes {
		return Deletion{}
	}
	return Deletion{Offset: int64(binary.BigEndian.Uint64(b)), LastEpoch: int32(binary.BigEndian.Uint32(b[offsetBytes:]))}
}
