package channel

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/rpc"
)

// ErrEnvelope marks a forwarding failure that a retry cannot fix.
var ErrEnvelope = errors.New("the request cannot be forwarded")

// errUnreadable ends a request that the controller may have carried out.
var errUnreadable = errors.New("the controller's response cannot be decoded")

// send sends a request to a remote controller. A client's request travels in an Envelope, which
// tells the controller the client's principal (KIP-590).
func (m *Manager) send(r *request, onResponse func(resp protocol.Response, highWatermark int64, err error)) {
	timeout := m.Timeout // which closes the connection; expire ends the request itself
	if m.AttemptTimeout > 0 {
		timeout = min(r.deadline-m.env.Monotonic(), m.AttemptTimeout)
	}
	if !r.forwarded {
		m.client.Send(r.req, r.version, timeout, func(resp protocol.Response, err error) { onResponse(resp, -1, err) })
		return
	}
	// The request is encoded now, and not when the connection is ready. It points into the server's
	// read buffer, which the server reuses once the request has timed out.
	envelope, err := wrap(&r.ctx, r.req)
	if err != nil {
		m.finish(r, nil, err)
		return
	}
	sentCtx := r.ctx
	build := func(v rpc.Versions) (protocol.Request, error) { return downgrade(envelope, &sentCtx, v) }
	m.client.SendBuilt(build, 0, timeout, func(resp protocol.Response, err error) {
		highWatermark := int64(-1)
		if err == nil {
			outer := resp.(*protocol.EnvelopeResponse)
			highWatermark = outer.HighWatermark()
			resp, err = unwrap(sentCtx.APIKey, sentCtx.APIVersion, outer)
		}
		if features, ok := resp.(*protocol.UpdateFeaturesResponse); ok && r.version >= 2 {
			liftFeatureError(features)
		}
		onResponse(resp, highWatermark, err)
	})
}

// downgrade encodes the request in an envelope again if the controller does not support the
// client's version of it, and stores the lower version in ctx.APIVersion. It fails with
// rpc.ErrUnsupportedVersion if the request uses a field that the lower version lacks.
func downgrade(envelope *protocol.EnvelopeRequest, ctx *rpc.Context, supported rpc.Versions) (*protocol.EnvelopeRequest, error) {
	version, err := supported.Pick(ctx.APIKey, ctx.APIVersion)
	if err != nil || version == ctx.APIVersion {
		return envelope, err
	}
	d, req := wire.NewDecoder(envelope.RequestData), protocol.NewRequest(ctx.APIKey)
	if err = protocol.NewRequestHeader().Decode(d, protocol.RequestHeaderVersion(ctx.APIKey, ctx.APIVersion)); err == nil {
		err = req.Decode(d, ctx.APIVersion)
	}
	if err == nil {
		ctx.APIVersion = version
		envelope, err = wrap(ctx, req)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrUnsupportedVersion, err)
	}
	return envelope, nil
}

// liftFeatureError moves the first per-feature error of an UpdateFeatures response to the top
// level. An older controller reports errors per feature, but version 2 of the response has only the
// top-level error.
func liftFeatureError(resp *protocol.UpdateFeaturesResponse) {
	for _, result := range resp.Results {
		if resp.ErrorCode == kerr.None {
			resp.ErrorCode, resp.ErrorMessage = result.ErrorCode, result.ErrorMessage
		}
	}
	resp.Results = nil
}

// wrap puts a client's request into an envelope, as Kafka's brokers do.
func wrap(ctx *rpc.Context, req protocol.Request) (*protocol.EnvelopeRequest, error) {
	h := protocol.NewRequestHeader()
	h.RequestApiKey, h.RequestApiVersion, h.CorrelationId = ctx.APIKey, ctx.APIVersion, ctx.CorrelationID
	h.ClientId = &ctx.ClientID
	b, err := h.Encode(nil, protocol.RequestHeaderVersion(ctx.APIKey, ctx.APIVersion))
	if err == nil {
		b, err = req.Encode(b, ctx.APIVersion)
	}
	if err != nil {
		return nil, fmt.Errorf("encode request with API key %d, version %d, for forwarding: %w", ctx.APIKey, ctx.APIVersion, err)
	}
	envelope := protocol.NewEnvelopeRequest()
	envelope.RequestData, envelope.RequestPrincipal, envelope.ClientHostAddress = b, principalBytes(ctx), ctx.HostBytes()
	return envelope, nil
}

// principalBytes serializes a principal as Kafka's default principal builder does: a version, then
// DefaultPrincipalData.
func principalBytes(ctx *rpc.Context) []byte {
	kind, name, _ := strings.Cut(ctx.Principal, ":")
	e := wire.NewEncoder(nil)
	const compact = true // strings have the encoding of flexible versions
	e.Int16(0)           // version
	e.String(kind, compact)
	e.String(name, compact)
	e.Bool(ctx.TokenAuthenticated)
	e.Uvarint(0)                                // no tagged fields
	b, _ := e.Result("DefaultPrincipalData", 0) // these fields always encode
	return b
}

// unwrap decodes the response in an envelope. An error code on the envelope itself means that the
// controller did not process the request.
func unwrap(key, version int16, envelope *protocol.EnvelopeResponse) (protocol.Response, error) {
	if err := kerr.FromCode(envelope.ErrorCode); err != nil {
		if !kerr.Retriable(err) {
			err = fmt.Errorf("%w: %w", ErrEnvelope, err)
		}
		return nil, fmt.Errorf("the controller rejected the envelope: %w", err)
	}
	d := wire.NewDecoder(envelope.ResponseData)
	h := protocol.NewResponseHeader()
	if err := h.Decode(d, protocol.ResponseHeaderVersion(key, version)); err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	resp := protocol.NewResponse(key)
	if err := resp.Decode(d, version); err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return resp, nil
}
