package broker

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/rpc"
)

// errEnvelope marks a failure of forwarding that a retry cannot fix.
var errEnvelope = errors.New("the request cannot be forwarded")

// send sends a request to a controller elsewhere: a client's in an envelope, so that the controller knows who asks (KIP-590).
func (c *ControllerChannel) send(r *errand, answer func(protocol.Response, error)) {
	left := r.deadline - c.env.Monotonic()
	if c.AttemptTimeout > 0 {
		left = min(left, c.AttemptTimeout)
	}
	if !r.client {
		c.client.Send(r.req, r.version, left, answer)
		return
	}
	// The request is encoded here, on the queue: it aliases the client's frame, which the server
	// reuses once the request has timed out.
	envelope, err := wrap(&r.ctx, r.req)
	if err != nil {
		c.finish(r, nil, err)
		return
	}
	sent := r.ctx
	c.client.SendBuilt(func(v rpc.Versions) (protocol.Request, error) { return downgrade(envelope, &sent, v) }, 0, left, func(resp protocol.Response, err error) {
		if err == nil {
			resp, err = unwrap(sent.APIKey, sent.APIVersion, resp.(*protocol.EnvelopeResponse))
		}
		if features, ok := resp.(*protocol.UpdateFeaturesResponse); ok && r.version >= 2 {
			liftFeatureError(features)
		}
		answer(resp, err)
	})
}

// downgrade rewrites the request in an envelope for a controller that is older than the client, and
// records the version in ctx. A request that uses a newer field fails with rpc.ErrUnsupportedVersion.
func downgrade(envelope *protocol.EnvelopeRequest, ctx *rpc.Context, served rpc.Versions) (*protocol.EnvelopeRequest, error) {
	version, err := served.Pick(ctx.APIKey, ctx.APIVersion)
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

// liftFeatureError moves an older controller's per-feature error to the top level, the only place
// where a client of version 2 sees it.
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
		return nil, fmt.Errorf("put request %d of version %d into an envelope: %w", ctx.APIKey, ctx.APIVersion, err)
	}
	envelope := protocol.NewEnvelopeRequest()
	envelope.RequestData, envelope.RequestPrincipal, envelope.ClientHostAddress = b, principalBytes(ctx), ctx.HostBytes()
	return envelope, nil
}

// principalBytes is a principal as Kafka's default builder writes it: a version, and DefaultPrincipalData in it.
func principalBytes(ctx *rpc.Context) []byte {
	kind, name, _ := strings.Cut(ctx.Principal, ":")
	e := wire.NewEncoder(nil)
	e.Int16(0)
	e.String(kind, true)
	e.String(name, true)
	e.Bool(ctx.TokenAuthenticated)
	e.Uvarint(0)
	b, _ := e.Result("DefaultPrincipalData", 0) // there is nothing in it that could fail
	return b
}

// unwrap takes an answer out of its envelope. An envelope that was refused is an error: the request was not carried out there.
func unwrap(key, version int16, envelope *protocol.EnvelopeResponse) (protocol.Response, error) {
	if err := kerr.FromCode(envelope.ErrorCode); err != nil {
		if !kerr.Retriable(err) {
			err = fmt.Errorf("%w: %w", errEnvelope, err)
		}
		return nil, fmt.Errorf("the controller refused an envelope: %w", err)
	}
	d := wire.NewDecoder(envelope.ResponseData)
	h := protocol.NewResponseHeader()
	if err := h.Decode(d, protocol.ResponseHeaderVersion(key, version)); err != nil {
		return nil, fmt.Errorf("answer in an envelope: %w", err)
	}
	resp := protocol.NewResponse(key)
	if err := resp.Decode(d, version); err != nil {
		return nil, fmt.Errorf("answer in an envelope: %w", err)
	}
	return resp, nil
}
