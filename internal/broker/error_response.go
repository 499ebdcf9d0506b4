package broker

import (
	"slices"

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
	}
	return securityErrorResponse(req, code)
}

// securityErrorResponse is the part of ErrorResponse's switch that covers SCRAM credentials,
// delegation tokens, quotas and ACLs. For any other request it returns an empty response.
func securityErrorResponse(req protocol.Request, code int16) protocol.Response {
	switch req := req.(type) {
	case *protocol.AlterUserScramCredentialsRequest:
		resp := protocol.NewAlterUserScramCredentialsResponse()
		var users []string
		for _, d := range req.Deletions {
			users = append(users, d.Name)
		}
		for _, u := range req.Upsertions {
			users = append(users, u.Name)
		}
		slices.Sort(users)
		for _, u := range slices.Compact(users) {
			resp.Results = append(resp.Results,
				protocol.AlterUserScramCredentialsResponseAlterUserScramCredentialsResult{User: u, ErrorCode: code})
		}
		return resp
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
