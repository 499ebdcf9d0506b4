package inject

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// request is a decoded request. Its records point into the frame.
type request struct {
	header protocol.RequestHeader
	body   protocol.Request
}

// decodeRequest returns a request without a body if the frame is invalid.
func decodeRequest(key int16, frame []byte) request {
	if len(frame) < 4 {
		return request{}
	}
	version := int16(binary.BigEndian.Uint16(frame[2:]))
	req := request{body: protocol.NewRequest(key)}
	d := wire.NewDecoder(frame)
	if req.header.Decode(d, protocol.RequestHeaderVersion(key, version)) != nil || req.body.Decode(d, version) != nil {
		return request{}
	}
	return req
}

func (r request) encode() (*env.Buffer, error) {
	version := r.header.RequestApiVersion
	b, err := r.header.Encode(nil, protocol.RequestHeaderVersion(r.header.RequestApiKey, version))
	if err != nil {
		return nil, err
	}
	if b, err = r.body.Encode(b, version); err != nil {
		return nil, err
	}
	frame := env.NewBuffer(len(b))
	copy(frame.B, b)
	return frame, nil
}

func (r request) responseHeaderVersion() int16 {
	return protocol.ResponseHeaderVersion(r.header.RequestApiKey, r.header.RequestApiVersion)
}

// decodeResponse decodes the broker's response to r. It fails only if a segment cannot be read, in
// which case the broker would close the connection too.
func (r request) decodeResponse(o env.Outgoing, body protocol.Response) (ok bool) {
	var frame []byte
	for _, p := range o.Parts {
		if p.File != nil {
			p.Bytes = make([]byte, p.Length)
			if _, err := p.File.ReadAt(p.Bytes, p.Offset); err != nil {
				return false
			}
		}
		frame = append(frame, p.Bytes...)
	}
	var header protocol.ResponseHeader
	d := wire.NewDecoder(frame)
	return header.Decode(d, r.responseHeaderVersion()) == nil && body.Decode(d, r.header.RequestApiVersion) == nil
}

func (r request) encodeResponse(body protocol.Response) (_ env.Outgoing, ok bool) {
	header := protocol.ResponseHeader{CorrelationId: r.header.CorrelationId}
	frame, err := header.Encode(nil, r.responseHeaderVersion())
	if err == nil {
		frame, err = body.Encode(frame, r.header.RequestApiVersion)
	}
	return env.Outgoing{Parts: []env.Part{{Bytes: frame}}}, err == nil
}

// correlationID returns -1 for a frame that is too short for a header, as raw SASL tokens can be.
func correlationID(response env.Outgoing) int32 {
	if len(response.Parts) == 0 || len(response.Parts[0].Bytes) < 4 {
		return -1
	}
	return int32(binary.BigEndian.Uint32(response.Parts[0].Bytes))
}
