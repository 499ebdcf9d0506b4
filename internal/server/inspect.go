package server

import (
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Inspector serves Inspect, an API of Ottla's own with which the console of another node queries
// this node's state. It must not block, and calls respond once.
type Inspector func(query []byte, respond func(result []byte))

// OnInspect sets the handler of protocol.KeyInspect on all listeners.
func (s *Server) OnInspect(fn Inspector) { s.inspection.handler.Store(&fn) }

type inspection struct{ handler atomic.Pointer[Inspector] }

// inspect handles an Inspect request. It fails with CLUSTER_AUTHORIZATION_FAILED if the client
// lacks the ClusterAction permission, and with UNSUPPORTED_VERSION if OnInspect has not been
// called.
func (i *inspection) inspect(ctx *rpc.Context, req *protocol.InspectRequest, respond func(*protocol.InspectResponse)) {
	resp := new(protocol.InspectResponse)
	switch handler := i.handler.Load(); {
	case !ctx.AuthorizeCluster(acl.ClusterAction):
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		respond(resp)
	case handler == nil:
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		respond(resp)
	default:
		(*handler)(req.Query, func(result []byte) {
			resp.ResponseData = result
			respond(resp)
		})
	}
}
