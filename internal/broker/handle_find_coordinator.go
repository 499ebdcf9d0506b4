package broker

import (
	"github.com/ottla-io/ottla/internal/broker/routing"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// The key types of FindCoordinator.
const (
	coordinatorGroup       int8 = 0
	coordinatorTransaction int8 = 1
	coordinatorShare       int8 = 2
)

// FindCoordinator handles API key 10, versions 0–6. v1 adds key types, v4 batches of keys
// (KIP-699), and v6 share coordinators. The coordinator of a key is the leader of the key's
// partition in the coordinator's internal topic, which is created on first use.
//
// Errors by key: COORDINATOR_NOT_AVAILABLE while that partition has no leader, and INVALID_REQUEST
// for an unknown key type or a share key before v6.
func (b *Broker) FindCoordinator(
	ctx *rpc.Context, req *protocol.FindCoordinatorRequest, respond func(*protocol.FindCoordinatorResponse),
) {
	resp := protocol.NewFindCoordinatorResponse()
	if ctx.APIVersion < 4 {
		n, err := b.lookupCoordinator(ctx, req.KeyType, req.Key)
		resp.NodeId, resp.Host, resp.Port = n.ID, n.Host, n.Port
		if err != nil {
			resp.ErrorCode = err.Code
		}
		message := coordinatorMessage(err)
		resp.ErrorMessage = &message
		respond(resp)
		return
	}
	for _, key := range req.CoordinatorKeys {
		c := protocol.NewFindCoordinatorResponseCoordinator()
		n, err := b.lookupCoordinator(ctx, req.KeyType, key)
		c.Key, c.NodeId, c.Host, c.Port = key, n.ID, n.Host, n.Port
		if err != nil {
			c.ErrorCode = err.Code
			if req.KeyType > coordinatorShare {
				c.ErrorMessage = new(coordinatorMessage(err))
			}
		}
		resp.Coordinators = append(resp.Coordinators, c)
	}
	respond(resp)
}

// coordinatorMessage returns the error message for err. Up to v3, the response has a message even
// if err is nil.
func coordinatorMessage(err *kerr.Error) string {
	switch err {
	case nil:
		return "NONE"
	case kerr.GroupAuthorizationFailed:
		return "the client lacks the Describe permission on the group"
	case kerr.TransactionalIdAuthorizationFailed:
		return "the client lacks the Describe permission on the transactional id"
	case kerr.CoordinatorNotAvailable:
		return "the coordinator's partition has no reachable leader yet; retry"
	}
	return "the key type is not supported in this request version; use 0 for a group or 1 for a transactional id"
}

var noNode = routing.Node{ID: -1, Port: -1}

// lookupCoordinator returns the broker that coordinates a key. If the coordinator's internal topic
// does not exist, lookupCoordinator requests its creation and fails with a retriable error.
func (b *Broker) lookupCoordinator(ctx *rpc.Context, keyType int8, key string) (routing.Node, *kerr.Error) {
	topicName := group.OffsetsTopic
	switch keyType {
	case coordinatorGroup:
		if !ctx.Authorize(acl.Describe, acl.ResourceGroup, key) {
			return noNode, kerr.GroupAuthorizationFailed
		}
	case coordinatorTransaction:
		if !ctx.Authorize(acl.Describe, acl.ResourceTransactionalID, key) {
			return noNode, kerr.TransactionalIdAuthorizationFailed
		}
		topicName = txn.StateTopic
	case coordinatorShare:
		if ctx.APIVersion >= 6 && !ctx.AuthorizeCluster(acl.ClusterAction) {
			return noNode, kerr.ClusterAuthorizationFailed
		}
		parsed, ok := share.ParseKey(key)
		if !ok || ctx.APIVersion < 6 {
			return noNode, kerr.InvalidRequest
		}
		topicName, key = share.StateTopic, parsed.String()
	default:
		return noNode, kerr.InvalidRequest
	}
	img := b.Image()
	topic := img.Topics.ByName(topicName)
	if topic == nil {
		b.autoCreator.Create(nil, topicName)
		return noNode, kerr.CoordinatorNotAvailable
	}
	p := topic.Partition(group.PartitionFor(key, int32(len(topic.Partitions))))
	if p == nil || p.Leader == image.NoLeader {
		return noNode, kerr.CoordinatorNotAvailable
	}
	n, ok := routing.NodeOf(img.Cluster.Broker(p.Leader), ctx.Listener)
	if !ok || n.Fenced {
		return noNode, kerr.CoordinatorNotAvailable
	}
	return n, nil
}
