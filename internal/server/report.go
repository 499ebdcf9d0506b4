package server

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/server/authz"
)

// ReportHandler serves Report, an API of Ottla's own with which a broker tells the controllers about
// a fault. It must not block.
type ReportHandler func(*protocol.ReportRequest) *protocol.ReportResponse

// api returns the entry for Report in a controller listener's table of APIs. Report has no row in
// dispatch.go, which lists only Kafka's APIs.
func (handler ReportHandler) api() *api {
	h := newTyped(ReportHandler.report)
	return &api{
		key: protocol.KeyReport, name: protocol.Lookup(protocol.KeyReport).Name, check: authz.InHandler,
		newCall: func() exchange { return h.newCall(handler) },
	}
}

// report fails with CLUSTER_AUTHORIZATION_FAILED if the client lacks the ClusterAction permission.
func (handler ReportHandler) report(ctx *rpc.Context, req *protocol.ReportRequest, respond func(*protocol.ReportResponse)) {
	if !ctx.AuthorizeCluster(acl.ClusterAction) {
		respond(&protocol.ReportResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code})
		return
	}
	respond(handler(req))
}
