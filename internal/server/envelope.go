package server

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// envelopes serves the requests that brokers forward for their clients (KIP-590). An envelope adds
// the client's principal and address to the request.
type envelopes struct {
	table       map[int16]*api // of the controller listener
	forwardable map[int16]bool // the API keys that may be forwarded
	maxElements int
	send        ToController
	quorum      *raft.Quorum
}

func newEnvelopes(t *Targets) *envelopes {
	if t.Controller == nil {
		return nil
	}
	return &envelopes{
		forwardable: forwardableAPIs(), quorum: t.Quorum, send: WithAuthorization(channel.LocalController(t.Controller, t.Quorum)),
	}
}

// forwardableAPIs returns the APIs whose handler in the dispatch table is forward, and those that a broker
// forwards after checks of its own: config changes and delegation token requests.
func forwardableAPIs() map[int16]bool {
	forwarded := map[int16]bool{
		protocol.KeyAlterConfigs: true, protocol.KeyIncrementalAlterConfigs: true,
		protocol.KeyCreateDelegationToken: true, protocol.KeyRenewDelegationToken: true, protocol.KeyExpireDelegationToken: true,
	}
	for _, r := range apis {
		if r.kind == OnBroker && r.handler == forward {
			forwarded[r.key] = true
		}
	}
	return forwarded
}

// Open handles Envelope, API key 58, version 0.
//
// Errors: PRINCIPAL_DESERIALIZATION_FAILURE; INVALID_REQUEST for a malformed address or an API that
// may not be forwarded; UNSUPPORTED_VERSION for a request that cannot be decoded; NOT_CONTROLLER.
// All other errors are in the inner response.
func (e *envelopes) Open(ctx *rpc.Context, req *protocol.EnvelopeRequest, respond func(*protocol.EnvelopeResponse)) {
	reject := func(err *kerr.Error) {
		resp := protocol.NewEnvelopeResponse()
		resp.ErrorCode = err.Code
		respond(resp)
	}
	inner, body, err := e.unpack(ctx, req)
	if err != nil {
		reject(err)
		return
	}
	served := e.send(inner, body, func(innerResp protocol.Response) {
		if channel.IsNotController(innerResp) {
			reject(kerr.NotController)
			return
		}
		resp := protocol.NewEnvelopeResponse()
		var err error
		if resp.ResponseData, err = innerResp.Encode(responseHeader(nil, inner), inner.APIVersion); err != nil {
			ctx.CloseConn(fmt.Sprintf("response in an envelope cannot be encoded: %v", err))
			reject(kerr.UnknownServerError)
			return
		}
		if ctx.IsFromOttla() {
			resp.SetHighWatermark(e.quorum.HighWatermark()) // the controller responds after the commit
		}
		respond(resp)
	})
	if !served {
		reject(kerr.InvalidRequest)
	}
}

// unpack decodes an envelope, checking its parts in Kafka's order.
func (e *envelopes) unpack(ctx *rpc.Context, req *protocol.EnvelopeRequest) (*rpc.Context, protocol.Request, *kerr.Error) {
	principal, usedToken, ok := readPrincipal(req.RequestPrincipal)
	if !ok {
		return nil, nil, kerr.PrincipalDeserializationFailure
	}
	addr, ok := netip.AddrFromSlice(req.ClientHostAddress)
	if !ok {
		return nil, nil, kerr.InvalidRequest
	}
	h, err := parseHeader(req.RequestData)
	if err != nil {
		return nil, nil, kerr.UnsupportedVersion
	}
	if !e.forwardable[h.key] {
		return nil, nil, kerr.InvalidRequest
	}
	a := e.table[h.key]
	if a == nil || h.version < a.min || h.version > a.max {
		return nil, nil, kerr.UnsupportedVersion
	}
	body := protocol.NewRequest(h.key)
	d := wire.NewDecoder(h.body)
	d.LimitElements(0, wire.FixedBudget(e.maxElements))
	if err := body.Decode(d, h.version); err != nil {
		return nil, nil, kerr.UnsupportedVersion
	}
	inner := *ctx
	inner.ClientID, inner.CorrelationID = string(h.clientID), h.correlationID
	inner.APIKey, inner.APIVersion = h.key, h.version
	inner.Principal, inner.RemoteAddr, inner.Forwarded = principal, addr.String(), true
	inner.TokenAuthenticated = usedToken
	inner.ClientSoftwareName, inner.ClientSoftwareVersion = "", ""
	return &inner, body, nil
}

// readPrincipal parses a principal as Kafka's default principal builder writes it: a version, then
// DefaultPrincipalData.
func readPrincipal(b []byte) (principal string, usedToken, ok bool) {
	d := wire.NewDecoder(b)
	if version := d.Int16(); version != 0 {
		return "", false, false
	}
	const compact = true // strings have the encoding of flexible versions
	kind, name := d.String(compact), d.String(compact)
	usedToken = d.Bool() // the client authenticated with a delegation token
	d.SkipTags()
	return kind + ":" + name, usedToken, !d.Failed()
}

// responseHeader appends a response header to b.
func responseHeader(b []byte, ctx *rpc.Context) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(ctx.CorrelationID))
	if protocol.ResponseHeaderVersion(ctx.APIKey, ctx.APIVersion) >= 1 {
		b = append(b, 0) // no tagged fields
	}
	return b
}
