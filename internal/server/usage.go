package server

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/server/authz"
)

// UsageHandler serves Usage, an API of Ottla's own with which a broker tells the active controller
// how full its disks are. It must not block.
type UsageHandler func(*protocol.UsageRequest) *protocol.UsageResponse

// api returns the entry for Usage in a controller listener's table of APIs.
func (handler UsageHandler) api() *api {
	h := newTyped(UsageHandler.usage)
	return &api{
		key: protocol.KeyUsage, name: protocol.Lookup(protocol.KeyUsage).Name, check: authz.InHandler,
		newCall: func() exchange { return h.newCall(handler) },
	}
}

// usage fails with CLUSTER_AUTHORIZATION_FAILED if the client lacks the ClusterAction permission.
func (handler UsageHandler) usage(ctx *rpc.Context, req *protocol.UsageRequest, respond func(*protocol.UsageResponse)) {
	if !ctx.AuthorizeCluster(acl.ClusterAction) {
		respond(&protocol.UsageResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code})
		return
	}
	report := *req // the handler keeps it
	respond(handler(&report))
}
