package channel

import (
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Quorum serves the requests that raft handles instead of the controller. *raft.Quorum implements
// it.
type Quorum interface {
	DescribeQuorum(ctx *rpc.Context, req *protocol.DescribeQuorumRequest, respond func(*protocol.DescribeQuorumResponse))
	AddRaftVoter(ctx *rpc.Context, req *protocol.AddRaftVoterRequest, respond func(*protocol.AddRaftVoterResponse))
	RemoveRaftVoter(ctx *rpc.Context, req *protocol.RemoveRaftVoterRequest, respond func(*protocol.RemoveRaftVoterResponse))
}

// LocalController returns the function for Options.Local on a node that is itself a controller. The
// function passes a request directly to its handler in c or q, and returns false if the API has no
// such handler.
func LocalController(c *controller.Controller, q Quorum) func(*rpc.Context, protocol.Request, func(protocol.Response)) bool {
	return func(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) bool {
		switch req := req.(type) {
		case *protocol.CreateTopicsRequest:
			c.CreateTopics(ctx, req, func(r *protocol.CreateTopicsResponse) { respond(r) })
		case *protocol.DeleteTopicsRequest:
			c.DeleteTopics(ctx, req, func(r *protocol.DeleteTopicsResponse) { respond(r) })
		case *protocol.CreatePartitionsRequest:
			c.CreatePartitions(ctx, req, func(r *protocol.CreatePartitionsResponse) { respond(r) })
		case *protocol.IncrementalAlterConfigsRequest:
			c.IncrementalAlterConfigs(ctx, req, func(r *protocol.IncrementalAlterConfigsResponse) { respond(r) })
		case *protocol.AlterConfigsRequest:
			c.AlterConfigs(ctx, req, func(r *protocol.AlterConfigsResponse) { respond(r) })
		case *protocol.ElectLeadersRequest:
			c.ElectLeaders(ctx, req, func(r *protocol.ElectLeadersResponse) { respond(r) })
		case *protocol.UpdateFeaturesRequest:
			c.UpdateFeatures(ctx, req, func(r *protocol.UpdateFeaturesResponse) { respond(r) })
		case *protocol.AlterPartitionReassignmentsRequest:
			c.AlterPartitionReassignments(ctx, req, func(r *protocol.AlterPartitionReassignmentsResponse) { respond(r) })
		case *protocol.ListPartitionReassignmentsRequest:
			c.ListPartitionReassignments(ctx, req, func(r *protocol.ListPartitionReassignmentsResponse) { respond(r) })
		case *protocol.UnregisterBrokerRequest:
			c.UnregisterBroker(ctx, req, func(r *protocol.UnregisterBrokerResponse) { respond(r) })
		case *protocol.UnregisterControllerRequest:
			c.UnregisterController(ctx, req, func(r *protocol.UnregisterControllerResponse) { respond(r) })
		case *protocol.DescribeQuorumRequest:
			q.DescribeQuorum(ctx, req, func(r *protocol.DescribeQuorumResponse) { respond(r) })
		case *protocol.AddRaftVoterRequest:
			q.AddRaftVoter(ctx, req, func(r *protocol.AddRaftVoterResponse) { respond(r) })
		case *protocol.RemoveRaftVoterRequest:
			q.RemoveRaftVoter(ctx, req, func(r *protocol.RemoveRaftVoterResponse) { respond(r) })
		case *protocol.BrokerRegistrationRequest:
			c.BrokerRegistration(ctx, req, func(r *protocol.BrokerRegistrationResponse) { respond(r) })
		case *protocol.BrokerHeartbeatRequest:
			c.BrokerHeartbeat(ctx, req, func(r *protocol.BrokerHeartbeatResponse) { respond(r) })
		case *protocol.ControllerRegistrationRequest:
			c.ControllerRegistration(ctx, req, func(r *protocol.ControllerRegistrationResponse) { respond(r) })
		case *protocol.AllocateProducerIdsRequest:
			c.AllocateProducerIds(ctx, req, func(r *protocol.AllocateProducerIdsResponse) { respond(r) })
		case *protocol.AlterPartitionRequest:
			c.AlterPartition(ctx, req, func(r *protocol.AlterPartitionResponse) { respond(r) })
		case *protocol.AssignReplicasToDirsRequest:
			c.AssignReplicasToDirs(ctx, req, func(r *protocol.AssignReplicasToDirsResponse) { respond(r) })
		case *protocol.MirrorRequest:
			c.Mirror(ctx, req, func(r *protocol.MirrorResponse) { respond(r) })
		case *protocol.AlterUserScramCredentialsRequest:
			c.AlterUserScramCredentials(ctx, req, func(r *protocol.AlterUserScramCredentialsResponse) { respond(r) })
		case *protocol.AlterClientQuotasRequest:
			c.AlterClientQuotas(ctx, req, func(r *protocol.AlterClientQuotasResponse) { respond(r) })
		case *protocol.CreateAclsRequest:
			c.CreateAcls(ctx, req, func(r *protocol.CreateAclsResponse) { respond(r) })
		case *protocol.DeleteAclsRequest:
			c.DeleteAcls(ctx, req, func(r *protocol.DeleteAclsResponse) { respond(r) })
		case *protocol.CreateDelegationTokenRequest:
			c.CreateDelegationToken(ctx, req, func(r *protocol.CreateDelegationTokenResponse) { respond(r) })
		case *protocol.RenewDelegationTokenRequest:
			c.RenewDelegationToken(ctx, req, func(r *protocol.RenewDelegationTokenResponse) { respond(r) })
		case *protocol.ExpireDelegationTokenRequest:
			c.ExpireDelegationToken(ctx, req, func(r *protocol.ExpireDelegationTokenResponse) { respond(r) })
		default:
			return false
		}
		return true
	}
}
