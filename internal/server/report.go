package server

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// ReportHandler serves Report, an API of Ottla's own with which a broker tells the controllers about
// a fault. It must not block.
type ReportHandler func(*protocol.ReportRequest) *protocol.ReportResponse

// report fails with CLUSTER_AUTHORIZATION_FAILED if the client lacks the ClusterAction permission.
func (handler ReportHandler) report(ctx *rpc.Context, req *protocol.ReportRequest, respond func(*protocol.ReportResponse)) {
	if !ctx.AuthorizeCluster(acl.ClusterAction) {
		respond(&protocol.ReportResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code})
		return
	}
	respond(handler(req))
}
