package server

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// header is a request header of version 1 or 2. Its byte slices point into the request's buffer.
type header struct {
	key, version  int16
	correlationID int32
	clientID      []byte // nil if it is null
	body          []byte
}

var errShortHeader = errors.New("request ends inside its header")

// parseHeader parses a request header. Header version 2 only adds tagged fields; unlike other
// strings of flexible versions, its client id keeps the two-byte length. For an unknown API,
// parseHeader returns an error, but still sets the key and the version.
func parseHeader(frame []byte) (h header, err error) {
	if len(frame) < 8 { // API key, API version and correlation id
		return h, errShortHeader
	}
	h.key = int16(binary.BigEndian.Uint16(frame))
	h.version = int16(binary.BigEndian.Uint16(frame[2:]))
	h.correlationID = int32(binary.BigEndian.Uint32(frame[4:]))
	headerVersion := protocol.RequestHeaderVersion(h.key, h.version)
	if headerVersion < 0 {
		return h, fmt.Errorf("unknown api key %d", h.key)
	}
	b := frame[8:]
	if len(b) < 2 {
		return h, errShortHeader
	}
	clientIDLen := int(int16(binary.BigEndian.Uint16(b)))
	b = b[2:]
	if clientIDLen >= 0 {
		if clientIDLen > len(b) {
			return h, errShortHeader
		}
		h.clientID, b = b[:clientIDLen], b[clientIDLen:]
	}
	if headerVersion >= 2 {
		if len(b) > 0 && b[0] == 0 {
			b = b[1:] // the usual case: no tagged fields
		} else {
			d := wire.NewDecoder(b)
			d.SkipTags()
			if d.Failed() {
				return h, fmt.Errorf("request header: %w", d.Err())
			}
			b = d.Rest()
		}
	}
	h.body = b
	return h, nil
}
