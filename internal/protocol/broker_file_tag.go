package protocol

import (
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// The private tagged fields by which a broker's configuration file counts at the controller. Kafka skips them.
const (
	// BrokerFileTag has the settings of the file that concern the controller. It is a field of BrokerRegistration
	// and of RegisterBrokerRecord. In a response to BrokerHeartbeat it is empty, and says that the record lacks it.
	BrokerFileTag = 20343
	// noAuthorizerTag is an empty field of a response to BrokerHeartbeat.
	noAuthorizerTag = 20344
)

// BrokerFileIn returns the value of BrokerFileTag, or "" if the tags lack it.
func BrokerFileIn(tags []wire.Tag) string {
	return string(wire.TagValue(tags, BrokerFileTag))
}

// WithBrokerFile adds BrokerFileTag to tags, unless file is empty.
func WithBrokerFile(tags []wire.Tag, file string) []wire.Tag {
	if file == "" {
		return tags
	}
	return append(tags, wire.Tag{Number: BrokerFileTag, Value: []byte(file)})
}

// SetWantsFile asks the broker to register again, because its registration lacks BrokerFileTag.
func (m *BrokerHeartbeatResponse) SetWantsFile() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: BrokerFileTag})
}

// WantsFile reports whether SetWantsFile was called.
func (m *BrokerHeartbeatResponse) WantsFile() bool {
	return wire.HasTag(m.UnknownTags, BrokerFileTag)
}

// SetLacksAuthorizer tells a broker with an authorizer that the controller has none, and so checks no forwarded request.
func (m *BrokerHeartbeatResponse) SetLacksAuthorizer() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: noAuthorizerTag})
}

// LacksAuthorizer reports whether SetLacksAuthorizer was called.
func (m *BrokerHeartbeatResponse) LacksAuthorizer() bool {
	return wire.HasTag(m.UnknownTags, noAuthorizerTag)
}
