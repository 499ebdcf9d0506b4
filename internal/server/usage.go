package server

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// UsageHandler serves Usage, an API of Ottla's own with which a broker tells the active controller
// how full its disks are. It must not block.
type UsageHandler func(*protocol.UsageRequest) *protocol.UsageResponse

// usage fails with CLUSTER_AUTHORIZATION_FAILED if the client lacks the ClusterAction permission.
func (handler UsageHandler) usage(ctx *rpc.Context, req *protocol.UsageRequest, respond func(*protocol.UsageResponse)) {
	if !ctx.AuthorizeCluster(acl.ClusterAction) {
		respond(&protocol.UsageResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code})
		return
	}
	report := *req // the handler keeps it
	respond(handler(&report))
}
