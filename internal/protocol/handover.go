package protocol

import (
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// Leadership is one leader epoch of a partition.
type Leadership struct {
	PartitionID
	LeaderEpoch int32
}

// Handovers lists leaderships of one broker. In a ReportResponse, the controller asks the broker to
// release them. In a BrokerHealth, the broker has released them: its followers have every record that
// it has acknowledged, and that stays so until the leader epoch or ControllerEpoch ends.
type Handovers struct {
	ControllerEpoch int32 // of the controller that asks
	Leaderships     []Leadership
}

// handoversTag is the number of the tagged field that carries Handovers.
const handoversTag = 100

// tags returns the tagged field, or none for an empty list.
func (h *Handovers) tags() []wire.Tag {
	if len(h.Leaderships) == 0 {
		return nil
	}
	e := wire.NewEncoder(nil)
	e.Int32(h.ControllerEpoch)
	encodeList(&e, h.Leaderships, func(l Leadership) {
		e.UUID(l.TopicID)
		e.Int32(l.Partition)
		e.Int32(l.LeaderEpoch)
	})
	value, _ := e.Result("Handovers", 0) // integers always encode
	return []wire.Tag{{Number: handoversTag, Value: value}}
}

// taggedHandovers returns the Handovers among tags. The list is empty if they are missing or invalid.
func taggedHandovers(tags []wire.Tag) Handovers {
	const leadershipBytes = 24
	if !wire.HasTag(tags, handoversTag) {
		return Handovers{}
	}
	d := wire.NewDecoder(wire.TagValue(tags, handoversTag))
	h := Handovers{ControllerEpoch: d.Int32()}
	h.Leaderships = decodeList(d, leadershipBytes, func() Leadership {
		return Leadership{PartitionID{d.UUID(), d.Int32()}, d.Int32()}
	})
	if d.Failed() {
		return Handovers{}
	}
	return h
}

// suspectTag is the number of an empty private tagged field of a heartbeat's response. It follows
// clockTag. Kafka skips the field.
const suspectTag = 20333

// SetSuspect tells the broker that it looks sick. The broker may see no symptom itself, and then sends
// reports only because of this field. Call it after SetClusterTime.
func (m *BrokerHeartbeatResponse) SetSuspect() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: suspectTag})
}

// Suspect reports whether the response has the field.
func (m *BrokerHeartbeatResponse) Suspect() bool {
	return wire.HasTag(m.UnknownTags, suspectTag)
}
