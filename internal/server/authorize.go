package server

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/authz"
	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// authorizeAndHandle runs the authorization check of a request's API, and then the handler on the
// permitted parts of the request.
func (conn *connection) authorizeAndHandle(x exchange) {
	c, a := x.base(), conn.server.opts.Authorizer
	if a == nil || c.api.check == authz.Public {
		x.handle()
		return
	}
	switch {
	case !a.Ready(c.ctx.Principal): // clients retry after a disconnect, but not after a denial
		conn.drop("the ACLs are not loaded yet", fmt.Errorf("%s is not in super.users", c.ctx.Principal))
		c.finish(callSilent)
	case c.api.check.Waived():
		x.handle()
	default:
		a.Serve(c.api.check, &c.ctx, x.request().(protocol.Request), x.handleChecked, c.respondWith)
	}
}

func (x *call) respondWith(resp protocol.Response) {
	if resp == nil {
		x.complete(callSilent, nil)
	} else {
		x.complete(callResponded, resp)
	}
}

func (x *typedCall[T, Q, P, PQ, PP]) handleChecked(req protocol.Request, respond func(protocol.Response)) {
	x.h.fn(x.target, &x.ctx, req.(PQ), func(p *P) {
		if p == nil {
			respond(nil)
		} else {
			respond(PP(p))
		}
	})
}

func (x *genericCall[T]) handleChecked(req protocol.Request, respond func(protocol.Response)) {
	x.h.fn(x.target, &x.ctx, req, respond)
}

// handleChecked bypasses the check's respond function, because records are sent from files. A check
// of Fetch can therefore reject a request, but cannot edit its response.
func (x *fetchCall[T]) handleChecked(req protocol.Request, _ func(protocol.Response)) {
	x.h.fn(x.target, &x.ctx, req.(*protocol.FetchRequest), x.respond)
}

// ToController hands a request to the controller in this process. It returns false if the
// controller has no handler for it.
type ToController = func(*rpc.Context, protocol.Request, func(protocol.Response)) bool

// Checked applies the authorization checks of the controller listener to the two paths that bypass
// it: envelopes, and the broker of a combined node. That broker's own requests are not checked.
func Checked(send ToController) ToController {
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
			respond(broker.ErrorResponse(req, kerr.NotController)) // the broker retries
		} else if served {
			handle := func(req protocol.Request, respond func(protocol.Response)) { served = send(ctx, req, respond) }
			a.Serve(check, ctx, req, handle, respond)
		}
		return served
	}
}
