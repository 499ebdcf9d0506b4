package broker

import (
	"errors"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Forward sends a client's request to the active controller, in the client's version, and relays
// the response (KIP-590; Kafka's ForwardingManager). It is the handler of the APIs that only the
// controller can serve. If no controller responds in time, the outcome is unknown and the client
// gets REQUEST_TIMED_OUT.
func (b *Broker) Forward(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) {
	b.controller.Send(ctx, req, ctx.APIVersion, func(resp protocol.Response, err error) {
		switch {
		case errors.Is(err, rpc.ErrUnsupportedVersion), errors.Is(err, kerr.UnsupportedVersion):
			resp = ErrorResponse(req, kerr.UnsupportedVersion)
		case errors.Is(err, channel.ErrEnvelope):
			b.env.Logger().Warn("The controller rejected a forwarded request; check that this broker has ClusterAction there",
				"api", protocol.Lookup(req.APIKey()).Name, "principal", ctx.Principal, "error", err)
			resp = ErrorResponse(req, kerr.UnknownServerError)
		case err != nil:
			resp = ErrorResponse(req, kerr.RequestTimedOut)
		}
		respond(resp)
	})
}
