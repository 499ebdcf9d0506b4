package broker

import (
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// ToController hands a request on to the controller. It returns false for an API that controllers do not serve.
type ToController = func(*rpc.Context, protocol.Request, func(protocol.Response)) bool

// Forward sends a client's request to the active controller, in the client's version, and relays
// the response (KIP-590; Kafka's ForwardingManager). It is the handler of the APIs that only the
// controller can serve. If no controller responds in time, the outcome is unknown and the client
// gets REQUEST_TIMED_OUT.
func (b *Broker) Forward(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) {
	switch {
	case b.deletesNodeLogin(req):
		b.authorizeHere(ctx, req, respond, b.forwardWithoutNodeLogin)
	case b.lifecycle.ControllerLacksAuthorizer():
		// The controller would let anybody delete topics, although this broker's file names an authorizer.
		b.authorizeHere(ctx, req, respond, b.forward)
	default:
		b.forward(ctx, req, respond)
	}
}

// authorizeHere applies the controller's checks with this broker's authorizer, and passes what they allow to next.
func (b *Broker) authorizeHere(
	ctx *rpc.Context, req protocol.Request, respond func(protocol.Response),
	next func(*rpc.Context, protocol.Request, func(protocol.Response)),
) {
	checkAndForward := b.withAuthorization(func(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) bool {
		next(ctx, req, respond)
		return true
	})
	isServed := checkAndForward(ctx, req, respond)
	if !isServed {
		respond(ErrorResponse(req, kerr.UnsupportedVersion))
	}
}

func (b *Broker) forward(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) {
	b.controller.Forward(ctx, req, func(resp protocol.Response, highWatermark int64, err error) {
		switch {
		case errors.Is(err, rpc.ErrUnsupportedVersion), errors.Is(err, kerr.UnsupportedVersion):
			resp = ErrorResponse(req, kerr.UnsupportedVersion)
		case errors.Is(err, channel.ErrEnvelope):
			b.env.Logger().Warn("The controller rejected a forwarded request; check that this broker has ClusterAction there",
				"api", protocol.Lookup(req.APIKey()).Name, "principal", ctx.Principal, "error", err)
			resp = ErrorResponse(req, kerr.UnknownServerError)
		case err != nil:
			resp = ErrorResponse(req, kerr.RequestTimedOut)
		case !channel.AsksForChange(req):
		case highWatermark >= 0 || channel.MayHaveChanged(resp):
			b.relayWhenApplied(highWatermark, func() { respond(resp) })
			return
		}
		respond(resp)
	})
}

// relayWhenApplied calls relay once the broker has applied all that the controller had committed
// when it responded, or after maxMetadataWait. The client's next request thus sees its change.
//
// Under an Ottla controller, a refused change waits too: after TOPIC_ALREADY_EXISTS, a client expects to find
// the topic. Kafka's controllers report no highWatermark, and can take half a second to pass it on. There, only
// an accepted change waits, and only if DescribeQuorum tells for what.
func (b *Broker) relayWhenApplied(highWatermark int64, relay func()) {
	held := b.heldResponses.hold(maxMetadataWait, relay)
	if highWatermark >= 0 {
		b.heldResponses.releaseAt(held, highWatermark)
		return
	}
	b.MetadataHighWatermark(func(highWatermark int64, err error) {
		if err != nil {
			highWatermark = 0
		}
		b.heldResponses.releaseAt(held, highWatermark)
	})
}

// whenMetadataIsCurrent calls done once the broker has applied all that the controller has committed so far, or else after
// patience. It waits that long also if the controller refuses to tell.
func (b *Broker) whenMetadataIsCurrent(patience time.Duration, done func()) {
	held := b.heldResponses.hold(patience, done)
	b.MetadataHighWatermark(func(highWatermark int64, err error) {
		if err == nil {
			b.heldResponses.releaseAt(held, highWatermark)
		}
	})
}
