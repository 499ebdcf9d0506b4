package server

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// MirrorHandler serves Mirror, an API of Ottla's own. It must not block, and calls respond once.
type MirrorHandler func(ctx *rpc.Context, req *protocol.MirrorRequest, respond func(*protocol.MirrorResponse))

// addMirrorAPI adds Mirror to the table of a kind of listener, if the node has that role.
func addMirrorAPI(table map[int16]*api, t *Targets, kind Kind) {
	handler := t.Mirrors
	if kind == OnController {
		if handler = nil; t.Controller != nil {
			handler = t.Controller.Mirror
		}
	}
	if handler == nil {
		return
	}
	table[protocol.KeyMirror] = ownAPI(protocol.KeyMirror, handler, MirrorHandler.mirror)
}

// mirror fails with CLUSTER_AUTHORIZATION_FAILED if the client lacks the permission of the operation.
func (handler MirrorHandler) mirror(ctx *rpc.Context, req *protocol.MirrorRequest, respond func(*protocol.MirrorResponse)) {
	operation, name := acl.ClusterAction, "ClusterAction"
	switch req.Op {
	case protocol.MirrorDescribe:
		operation, name = acl.Describe, "Describe"
	case protocol.MirrorCreate, protocol.MirrorAlter, protocol.MirrorPause, protocol.MirrorResume, protocol.MirrorDelete, protocol.MirrorPromote,
		protocol.MirrorApplyRetention, protocol.MirrorPlan: // a plan shows the source's users and ACLs
		operation, name = acl.Alter, "Alter"
	case protocol.MirrorStatus, protocol.MirrorCopyGroups, protocol.MirrorWrite:
	}
	if !ctx.AuthorizeCluster(operation) {
		message := ctx.Principal + " lacks the permission " + name + " on the cluster"
		respond(&protocol.MirrorResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code, Body: []byte(message)})
		return
	}
	handler(ctx, req, respond)
}
