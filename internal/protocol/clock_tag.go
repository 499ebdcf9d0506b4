package protocol

import (
	"encoding/binary"
	"time"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// clockTag is the number of the private tagged field that carries a time in Unix milliseconds: the
// broker's in a heartbeat, and the cluster's in the response. Kafka skips the field.
const clockTag = 20331

// SetClock adds the broker's wall clock time.
func (m *BrokerHeartbeatRequest) SetClock(t time.Time) {
	m.UnknownTags = append(m.UnknownTags, timeTag(t))
}

// Clock returns the time of SetClock, or zero.
func (m *BrokerHeartbeatRequest) Clock() time.Time { return taggedTime(m.UnknownTags) }

// SetClusterTime adds the cluster's time, unless it is zero.
func (m *BrokerHeartbeatResponse) SetClusterTime(t time.Time) {
	if !t.IsZero() {
		m.UnknownTags = append(m.UnknownTags, timeTag(t))
	}
}

// ClusterTime returns the time of SetClusterTime, or zero.
func (m *BrokerHeartbeatResponse) ClusterTime() time.Time { return taggedTime(m.UnknownTags) }

func timeTag(t time.Time) wire.Tag {
	return wire.Tag{Number: clockTag, Value: binary.BigEndian.AppendUint64(nil, uint64(t.UnixMilli()))}
}

func taggedTime(tags []wire.Tag) time.Time {
	if b := wire.TagValue(tags, clockTag); len(b) >= 8 {
		if ms := int64(binary.BigEndian.Uint64(b)); ms >= 0 {
			return time.UnixMilli(ms)
		}
	}
	return time.Time{}
}
