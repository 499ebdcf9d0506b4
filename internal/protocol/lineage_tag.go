package protocol

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

// lineageTag is the number of the private tagged field that carries a Lineage. Kafka skips the field.
const lineageTag = 20332

// Lineage places a connection in the series of connections that one client of a node makes. The client
// has given up every request on the connections of earlier generations.
type Lineage struct {
	Client     uuid.UUID // random
	Generation int64     // the number of connections that the client has established before
}

const lineageBytes = 16 + 8

// SetLineage adds the field to a request of version 3 or later.
func (m *ApiVersionsRequest) SetLineage(l Lineage) {
	value := binary.BigEndian.AppendUint64(l.Client[:], uint64(l.Generation))
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: lineageTag, Value: value})
}

// Lineage returns the value of SetLineage, and false if the request has none or an invalid one.
func (m *ApiVersionsRequest) Lineage() (Lineage, bool) {
	b := wire.TagValue(m.UnknownTags, lineageTag)
	if len(b) < lineageBytes {
		return Lineage{}, false
	}
	l := Lineage{uuid.UUID(b[:16]), int64(binary.BigEndian.Uint64(b[16:]))}
	return l, !l.Client.IsZero()
}
