package broker

import (
	"github.com/ottla-io/ottla/internal/controller/credentials"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// ErrorResponse returns a response that fails every item of a forwarded request with e. It sets no
// error messages.
func ErrorResponse(req protocol.Request, e *kerr.Error) protocol.Response {
	code := e.Code
	switch req := req.(type) {
	case *protocol.CreateTopicsRequest:
		resp := protocol.NewCreateTopicsResponse()
		for _, t := range req.Topics {
			r := protocol.NewCreateTopicsResponseCreatableTopicResult()
			r.Name, r.ErrorCode = t.Name, code
			resp.Topics = append(resp.Topics, r)
		}
		return resp
	case *protocol.DeleteTopicsRequest:
		resp := protocol.NewDeleteTopicsResponse()
		for _, name := range req.TopicNames {
			resp.Responses = append(resp.Responses,
				protocol.DeleteTopicsResponseDeletableTopicResult{Name: &name, ErrorCode: code})
		}
		for _, t := range req.Topics {
			resp.Responses = append(resp.Responses,
				protocol.DeleteTopicsResponseDeletableTopicResult{Name: t.Name, TopicId: t.TopicId, ErrorCode: code})
		}
		return resp
	case *protocol.CreatePartitionsRequest:
		resp := protocol.NewCreatePartitionsResponse()
		for _, t := range req.Topics {
			resp.Results = append(resp.Results,
				protocol.CreatePartitionsResponseCreatePartitionsTopicResult{Name: t.Name, ErrorCode: code})
		}
		return resp
	case *protocol.IncrementalAlterConfigsRequest:
		resp := protocol.NewIncrementalAlterConfigsResponse()
		for _, r := range req.Resources {
			resp.Responses = append(resp.Responses, protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code,
			})
		}
		return resp
	case *protocol.AlterConfigsRequest:
		resp := protocol.NewAlterConfigsResponse()
		for _, r := range req.Resources {
			resp.Responses = append(resp.Responses, protocol.AlterConfigsResponseAlterConfigsResourceResponse{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code,
			})
		}
		return resp
	case *protocol.ElectLeadersRequest:
		resp := protocol.NewElectLeadersResponse()
		resp.ErrorCode = code
		for _, t := range req.TopicPartitions {
			r := protocol.ElectLeadersResponseReplicaElectionResult{Topic: t.Topic}
			for _, p := range t.Partitions {
				r.PartitionResult = append(r.PartitionResult,
					protocol.ElectLeadersResponsePartitionResult{PartitionId: p, ErrorCode: code})
			}
			resp.ReplicaElectionResults = append(resp.ReplicaElectionResults, r)
		}
		return resp
	case *protocol.UpdateFeaturesRequest:
		resp := protocol.NewUpdateFeaturesResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.AlterPartitionReassignmentsRequest:
		resp := protocol.NewAlterPartitionReassignmentsResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.ListPartitionReassignmentsRequest:
		resp := protocol.NewListPartitionReassignmentsResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.UnregisterBrokerRequest:
		resp := protocol.NewUnregisterBrokerResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.UnregisterControllerRequest:
		resp := protocol.NewUnregisterControllerResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.DescribeQuorumRequest:
		resp := protocol.NewDescribeQuorumResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.AddRaftVoterRequest:
		resp := protocol.NewAddRaftVoterResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.RemoveRaftVoterRequest:
		resp := protocol.NewRemoveRaftVoterResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.AlterUserScramCredentialsRequest:
		return credentials.ScramErrorResponse(req, e)
	case *protocol.AlterClientQuotasRequest:
		resp := protocol.NewAlterClientQuotasResponse()
		for _, e := range req.Entries {
			r := protocol.AlterClientQuotasResponseEntryData{ErrorCode: code}
			for _, p := range e.Entity {
				r.Entity = append(r.Entity, protocol.AlterClientQuotasResponseEntityData(p))
			}
			resp.Entries = append(resp.Entries, r)
		}
		return resp
	case *protocol.CreateAclsRequest:
		resp := protocol.NewCreateAclsResponse()
		for range req.Creations {
			resp.Results = append(resp.Results, protocol.CreateAclsResponseAclCreationResult{ErrorCode: code})
		}
		return resp
	case *protocol.DeleteAclsRequest:
		resp := protocol.NewDeleteAclsResponse()
		for range req.Filters {
			resp.FilterResults = append(resp.FilterResults, protocol.DeleteAclsResponseDeleteAclsFilterResult{ErrorCode: code})
		}
		return resp
	case *protocol.CreateDelegationTokenRequest:
		resp := protocol.NewCreateDelegationTokenResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.RenewDelegationTokenRequest:
		resp := protocol.NewRenewDelegationTokenResponse()
		resp.ErrorCode = code
		return resp
	case *protocol.ExpireDelegationTokenRequest:
		resp := protocol.NewExpireDelegationTokenResponse()
		resp.ErrorCode = code
		return resp
	}
	return protocol.NewResponse(req.APIKey())
}
