package rpc

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/protocol"
)

// ErrUnsupportedVersion means that no version which the peer serves can express the request. The
// client has not sent it.
var ErrUnsupportedVersion = errors.New("the peer does not support the request")

// handshakeVersion is the version of ApiVersions that every KRaft release serves.
const handshakeVersion = 3

// Versions are the API versions that a peer serves, by API key.
type Versions map[int16]protocol.ApiVersionsResponseApiVersion

// Pick returns the highest version of an API, up to limit, that the peer serves.
func (v Versions) Pick(key, limit int16) (int16, error) {
	served, ok := v[key]
	if !ok || served.MinVersion > limit {
		return 0, fmt.Errorf("%w: %s up to version %d", ErrUnsupportedVersion, protocol.Lookup(key).Name, limit)
	}
	return min(limit, served.MaxVersion), nil
}

// handshake starts the exchanges that precede the first request. The client's lock is held.
func (s *session) handshake() error {
	if !s.client.negotiate {
		s.established()
		return nil
	}
	req := protocol.NewApiVersionsRequest()
	if s.client.dialer.AnyRelease {
		return s.exchange(req, 0, s.onAPIVersions)
	}
	req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", "4.4.0"
	req.SetLineage(s.client.lineage)
	return s.exchange(req, handshakeVersion, s.onAPIVersions)
}

func (s *session) onAPIVersions(resp protocol.Response) error {
	r := resp.(*protocol.ApiVersionsResponse)
	if r.ErrorCode != 0 {
		return fmt.Errorf("ApiVersions failed with error code %d", r.ErrorCode)
	}
	s.versions = make(Versions, len(r.ApiKeys))
	for _, api := range r.ApiKeys {
		s.versions[api.ApiKey] = api
	}
	return s.login()
}

// exchange sends one request of the handshake. then runs with the client's lock held, and starts
// the next exchange or calls established. Its error fails the connection attempt.
func (s *session) exchange(req protocol.Request, version int16, then func(protocol.Response) error) error {
	k := &call{}
	if err := s.client.encode(k, req, version); err != nil {
		return err
	}
	s.onHandshake = func(frame []byte) error {
		s.onHandshake = func([]byte) error { return errors.New("the peer sent an unrequested response") }
		resp, err := k.decode(frame)
		if err != nil {
			return err
		}
		return then(resp)
	}
	s.conn.Send(k.outgoing())
	return nil
}
