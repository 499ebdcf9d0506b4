package protocol

import (
	"bytes"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// KeyMirror is an API of Ottla's own, with which tools manage mirrors and nodes coordinate them. It is
// not in APIs, and ApiVersions does not advertise it.
const KeyMirror int16 = 20340

var mirrorAPI = API{Key: KeyMirror, Name: "OttlaMirror", On: OnBroker | OnController}

// MirrorOp selects what a MirrorRequest does. Package mirrorapi has the bodies.
type MirrorOp int8

// The operations of the Mirror API.
const (
	MirrorDescribe MirrorOp = iota + 1
	MirrorCreate
	MirrorAlter
	MirrorPause
	MirrorResume
	MirrorDelete
	MirrorPromote
	MirrorStatus     // between brokers
	MirrorCopyGroups // between brokers
	MirrorWrite      // from a broker to the active controller
	MirrorPlan
	MirrorApplyRetention
)

// MirrorRequest carries one operation. Its body is JSON, and can hold secrets.
type MirrorRequest struct {
	Op   MirrorOp
	Body []byte
}

// APIKey returns KeyMirror.
func (*MirrorRequest) APIKey() int16 { return KeyMirror }

// SetDefaults empties the request.
func (m *MirrorRequest) SetDefaults() { *m = MirrorRequest{} }

// Encode appends the request to b.
func (m *MirrorRequest) Encode(b []byte, version int16) ([]byte, error) {
	e := wire.NewEncoder(b)
	e.Int8(int8(m.Op))
	e.Bytes(m.Body, true)
	e.NoTags()
	return e.Result("MirrorRequest", version)
}

// Decode reads the request. The result shares no memory with the input.
func (m *MirrorRequest) Decode(d *wire.Decoder, version int16) error {
	*m = MirrorRequest{Op: MirrorOp(d.Int8()), Body: bytes.Clone(d.Bytes(true))}
	d.SkipTags()
	if d.Failed() {
		return wire.DecodeError("MirrorRequest", version, d.Err())
	}
	return nil
}

// MirrorResponse has the result as JSON in Body, or with an error code, its message as text.
type MirrorResponse struct {
	ErrorCode int16
	Body      []byte
}

// APIKey returns KeyMirror.
func (*MirrorResponse) APIKey() int16 { return KeyMirror }

// SetDefaults empties the response.
func (m *MirrorResponse) SetDefaults() { *m = MirrorResponse{} }

// Encode appends the response to b.
func (m *MirrorResponse) Encode(b []byte, version int16) ([]byte, error) {
	e := wire.NewEncoder(b)
	e.Int16(m.ErrorCode)
	e.Bytes(m.Body, true)
	e.NoTags()
	return e.Result("MirrorResponse", version)
}

// Decode reads the response. The result shares no memory with the input.
func (m *MirrorResponse) Decode(d *wire.Decoder, version int16) error {
	*m = MirrorResponse{ErrorCode: d.Int16(), Body: bytes.Clone(d.Bytes(true))}
	d.SkipTags()
	if d.Failed() {
		return wire.DecodeError("MirrorResponse", version, d.Err())
	}
	return nil
}

// mirrorTag is the number of an empty private tagged field. With it, a registering broker says that it
// refuses writes to mirror topics. Kafka skips the field.
const mirrorTag = 20341

// SetEnforcesMirrors adds the field.
func (m *BrokerRegistrationRequest) SetEnforcesMirrors() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: mirrorTag})
}

// EnforcesMirrors reports whether the request has the field.
func (m *BrokerRegistrationRequest) EnforcesMirrors() bool {
	return wire.HasTag(m.UnknownTags, mirrorTag)
}
