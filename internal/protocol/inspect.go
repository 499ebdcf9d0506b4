package protocol

import "github.com/ottla-io/ottla/internal/protocol/wire"

// KeyInspect is an API that Kafka does not have: with it, the web console of a node reads the
// state of the other nodes. It is not in APIs, and ApiVersions does not advertise it.
const KeyInspect int16 = 20308

var inspectAPI = API{Key: KeyInspect, Name: "OttlaInspect", On: OnBroker | OnController, ClusterAction: true}

// InspectRequest carries a query of package inspect. On the wire it looks like an EnvelopeRequest.
type InspectRequest struct{ Query []byte }

// APIKey returns KeyInspect.
func (*InspectRequest) APIKey() int16 { return KeyInspect }

// SetDefaults empties the request.
func (m *InspectRequest) SetDefaults() { *m = InspectRequest{} }

// Encode appends the request to b.
func (m *InspectRequest) Encode(b []byte, version int16) ([]byte, error) {
	return (&EnvelopeRequest{RequestData: m.Query}).Encode(b, version)
}

// Decode reads the request. Query aliases the input of d.
func (m *InspectRequest) Decode(d *wire.Decoder, version int16) error {
	var e EnvelopeRequest
	err := e.Decode(d, version)
	m.Query = e.RequestData
	return err
}

// InspectResponse carries the result of a query in ResponseData.
type InspectResponse struct{ EnvelopeResponse }

// APIKey returns KeyInspect.
func (*InspectResponse) APIKey() int16 { return KeyInspect }
