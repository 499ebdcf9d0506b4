package protocol

import (
	"slices"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// crashTag is the number of an empty private tagged field. With it, a registering broker says that its previous process
// did not shut down. PreviousBrokerEpoch cannot show that, because a killed broker that can prove its logs complete
// sends the same epoch as one that has shut down. Kafka skips the field.
const crashTag = 20342

// SetCrashed adds the field, unless the request has it.
func (m *BrokerRegistrationRequest) SetCrashed() {
	if !m.HasCrashed() {
		m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: crashTag})
		slices.SortFunc(m.UnknownTags, func(a, b wire.Tag) int { return a.Number - b.Number }) // the encoding's order
	}
}

// HasCrashed reports whether the request has the field.
func (m *BrokerRegistrationRequest) HasCrashed() bool {
	return wire.HasTag(m.UnknownTags, crashTag)
}
