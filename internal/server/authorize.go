package server

import (
	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/server/authz"
)

func (x *call) respondWith(resp protocol.Response) {
	if resp == nil {
		x.complete(callSilent, nil)
	} else {
		x.complete(callResponded, resp)
	}
}

// handleAuthorized implements exchange.
func (x *typedCall[T, Q, P, PQ, PP]) handleAuthorized(req protocol.Request, respond func(protocol.Response)) {
	x.h.fn(x.target, &x.ctx, req.(PQ), func(p *P) {
		if p == nil {
			respond(nil)
		} else {
			respond(PP(p))
		}
	})
}

func (x *genericCall[T]) handleAuthorized(req protocol.Request, respond func(protocol.Response)) {
	x.h.fn(x.target, &x.ctx, req, respond)
}

// handleAuthorized implements exchange. It responds directly and ignores the respond function of
// the authorization check, which cannot carry records that are sent from files. A check of Fetch
// can therefore reject a request, but cannot edit its response.
func (x *fetchCall[T]) handleAuthorized(req protocol.Request, _ func(protocol.Response)) {
	x.h.fn(x.target, &x.ctx, req.(*protocol.FetchRequest), x.respond)
}

// ToController hands a request to a controller. It returns false if the controller has no handler for it.
type ToController = broker.ToController

// WithAuthorization wraps send with the authorization checks of the controller listener. Two paths
// reach the controller without passing through that listener's dispatch table: requests inside an
// Envelope, and requests that the broker of a combined node forwards within the process. The
// requests that this broker makes for itself have no Authorizer in their context, and are not
// checked. A broker also runs these checks in place of a controller that has no authorizer.
func WithAuthorization(send ToController) ToController {
	checks := map[int16]*authz.Check{}
	for _, r := range apis {
		if r.kind == OnController {
			checks[r.key] = r.check
		}
	}
	return func(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) bool {
		if ctx.Authorizer == nil {
			return send(ctx, req, respond)
		}
		a := ctx.Authorizer.(*authz.Authorizer)
		check, served := checks[req.APIKey()]
		if served && !a.Ready(ctx.Principal) {
			// The ACLs are not loaded yet. NOT_CONTROLLER makes the broker retry.
			respond(broker.ErrorResponse(req, kerr.NotController))
		} else if served {
			handle := func(req protocol.Request, respond func(protocol.Response)) { served = send(ctx, req, respond) }
			a.Serve(check, ctx, req, handle, respond)
		}
		return served
	}
}
