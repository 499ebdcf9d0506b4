package broker

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/broker/routing"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// The endpoint types of DescribeCluster.
const (
	endpointBroker     int8 = 1
	endpointController int8 = 2
)

// DescribeCluster handles API key 60 on a broker, versions 0–2 (KIP-700). v1 adds endpoint types
// (KIP-919), and v2 can include fenced brokers. The response lists the brokers that have the
// listener on which the request arrived.
//
// Errors: UNSUPPORTED_ENDPOINT_TYPE, and MISMATCHED_ENDPOINT_TYPE for a request for controllers.
func (b *Broker) DescribeCluster(
	ctx *rpc.Context, req *protocol.DescribeClusterRequest, respond func(*protocol.DescribeClusterResponse),
) {
	resp := protocol.NewDescribeClusterResponse()
	switch req.EndpointType {
	case endpointBroker:
	case endpointController:
		respond(describeClusterError(resp, kerr.MismatchedEndpointType,
			"this address is a broker listener; connect to a controller listener, or use it as a bootstrap server"))
		return
	default:
		respond(describeClusterError(resp, kerr.UnsupportedEndpointType,
			fmt.Sprintf("endpoint type %d is unknown; use 1 for brokers or 2 for controllers", req.EndpointType)))
		return
	}
	img := b.Image()
	for broker := range img.Cluster.Brokers() {
		n, ok := routing.NodeOf(broker, ctx.Listener)
		if !ok || n.Fenced && !(ctx.APIVersion >= 2 && req.IncludeFencedBrokers) {
			continue
		}
		resp.Brokers = append(resp.Brokers, protocol.DescribeClusterResponseDescribeClusterBroker{
			BrokerId: n.ID, Host: n.Host, Port: n.Port, Rack: n.Rack, IsFenced: n.Fenced,
		})
	}
	// Clients cannot reach the real controller, so the response names a random broker, which
	// forwards their requests.
	id := b.randomUnfencedBroker(img)
	isChosen := func(n protocol.DescribeClusterResponseDescribeClusterBroker) bool { return n.BrokerId == id }
	if slices.ContainsFunc(resp.Brokers, isChosen) {
		resp.ControllerId = id
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = ctx.AuthorizedOperations(acl.ResourceCluster, acl.ClusterName)
	}
	resp.ClusterId, resp.EndpointType = b.clusterID, endpointBroker
	resp.ConfirmMinISRExcludesAdding(req)
	respond(resp)
}

func describeClusterError(
	resp *protocol.DescribeClusterResponse, e *kerr.Error, message string,
) *protocol.DescribeClusterResponse {
	resp.ErrorCode, resp.ErrorMessage = e.Code, &message
	return resp
}
