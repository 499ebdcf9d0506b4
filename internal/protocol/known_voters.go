package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

// knownVotersTag is the number of the private tagged field in which a Fetch of the metadata log lists the
// directory ids in its sender's voter set. Entries with a zero directory id follow if the quorum may still be static.
// Kafka skips the field.
const knownVotersTag = 20334

// KnownVoter is an entry of that list.
type KnownVoter struct {
	ID          int32
	DirectoryID uuid.UUID
}

const knownVoterBytes = 4 + 16

// SetKnownVoters adds the list, unless it is empty, to a request of version 12 or later.
func (m *FetchRequest) SetKnownVoters(voters []KnownVoter) {
	b := make([]byte, 0, len(voters)*knownVoterBytes)
	for _, v := range voters {
		b = append(binary.BigEndian.AppendUint32(b, uint32(v.ID)), v.DirectoryID[:]...)
	}
	if len(b) > 0 {
		m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: knownVotersTag, Value: b})
	}
}

// KnownVoters returns what SetKnownVoters has listed.
func (m *FetchRequest) KnownVoters() (voters []KnownVoter) {
	value := wire.TagValue(m.UnknownTags, knownVotersTag)
	if len(value)%knownVoterBytes != 0 {
		return nil
	}
	for b := range slices.Chunk(value, knownVoterBytes) {
		voters = append(voters, KnownVoter{int32(binary.BigEndian.Uint32(b)), uuid.UUID(b[4:])})
	}
	return voters
}

// KnownDirectory returns the directory id that SetKnownVoters has listed for a node, or zero.
func (m *FetchRequest) KnownDirectory(id int32) uuid.UUID {
	for _, voter := range m.KnownVoters() {
		if voter.ID == id {
			return voter.DirectoryID
		}
	}
	return uuid.Zero
}
